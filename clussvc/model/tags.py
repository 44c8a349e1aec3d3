"""Explicit tags for the classes that are stored or sent.

The Raft log, the monitor protocol and messages between nodes name a class by its tag, never by its Python name, so a
class can be renamed without changing a format. A released tag never changes. Field names and enum values are part of
the formats too; tests/unit/formats pins them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

_TAGS: Final[dict[type, str]] = {}


def tagged[Class: type](tag: str) -> Callable[[Class], Class]:
    """A class decorator that assigns the tag. It goes above ``@dataclass``, which may replace the class."""

    def assign(cls: Class) -> Class:
        _TAGS[cls] = tag
        return cls

    return assign


def tag_of(cls: type) -> str:
    """The tag of a class that must have one."""
    assert cls in _TAGS, f'{cls.__name__} is stored or sent: put @tagged("{cls.__name__}") above its @dataclass'
    return _TAGS[cls]


def find_tag(cls: type) -> str:
    """The tag of a class, or an empty string if it has none."""
    return _TAGS.get(cls, "")


def is_tag(tag: str) -> bool:
    """Whether some class that has been imported has this tag."""
    return tag in _TAGS.values()
