"""The size limits of a request, which both the client and the service check.

A request is handled in the process that renews the lease. Python code lets the other threads run, but a single call
into C does not: a regular expression, ``str()`` of a list, or freeing a value. These limits bound every such call.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.messages import Message

REQUEST_BYTES_MAX: Final = 96 << 20
"""Limit on a request as JSON. This and the counts below leave room for the export of the largest supported cluster."""

_WITH_LONG_TEXT: Final = "Insight.without_secrets"
"""The request whose text may fill a message, because its handler works on it in parts."""
_WAITS: Final = frozenset({"wait_ms", "wait_s"})
_OTHER_REQUESTS: Final = ("changes", "creation", "start")
"""The arguments that hold requests, each of which is checked when it is handled."""
_SPLIT: Final = "split the document or the changes into several"
_NUMBER_CHARACTERS: Final = 8
_CONTAINERS: Final = (dict, list, tuple)


@dataclass(slots=True, kw_only=True)
class Size:
    """The size of a JSON value, or the limits on it."""

    characters: int = 0
    """Of all keys and values together."""
    values: int = 0
    keys: int = 0
    containers: int = 0
    depth: int = 0
    items: int = 0
    """Of the longest list or mapping."""
    text: int = 0
    """The length of the longest text."""
    key: int = 0
    """The length of the longest key, or of the longest text under the key ``name``."""


_EXCESSES: Final = {
    "characters": ("more than {limit:,} characters", _SPLIT),
    "values": ("more than {limit:,} values", _SPLIT),
    "keys": ("more than {limit:,} keys", _SPLIT),
    "containers": ("more than {limit:,} lists and mappings", _SPLIT),
    "depth": ("more than {limit:,} levels of nesting", "check its structure"),
    "items": ("a list or mapping with more than {limit:,} items", _SPLIT),
    "text": ("a text of more than {limit:,} characters", "shorten the text, or keep it in a file on the nodes"),
    "key": ("a name of more than {limit:,} characters", "use a shorter name"),
}
"""The problem and the remedy for each field of Size."""

REQUEST: Final = Size(
    characters=REQUEST_BYTES_MAX,
    values=1_250_000,
    keys=495_000,
    containers=285_000,
    depth=64,
    items=65_536,
    text=320 << 10,
    key=4_096,
)
"""The limits of a request. The longest property has 288 KiB, and the longest key is the path of a file."""
PART: Final = replace(REQUEST, characters=2 << 20, values=150_000)
"""The limits of one value in a document, and of the arguments that are neither documents nor other requests."""
POLL: Final = replace(PART, values=16_384)
"""The limits of a long poll, which keeps its arguments while it waits. It can name every group and resource."""
_LONG_TEXT: Final = replace(PART, characters=4 << 20, text=4 << 20)


def too_large(subject: str, field: str, limit: int) -> ClusterError:
    """Return the error for an input that exceeds the limit on one field of Size."""
    problem, remedy = _EXCESSES[field]
    message = Message(
        "{subject} is too large, with {problem}; {remedy}.",
        subject=subject,
        problem=problem.format(limit=limit),
        remedy=remedy,
        limit=limit,
    )
    return ClusterError("too-large", message)


def too_many_bytes() -> ClusterError:
    """Return the error for a request that exceeds REQUEST_BYTES_MAX."""
    limit = f"{REQUEST_BYTES_MAX >> 20} MiB"
    return ClusterError("too-large", f"The request is too large, with more than {limit} as JSON; {_SPLIT}.")


def check_request(method: str, args: object, kwargs: object) -> None:
    """Raise ClusterError(``too-large``) if a call of a method such as ``Group.move`` is too large as a whole."""
    require_size("The request", (args, kwargs), _LONG_TEXT if method == _WITH_LONG_TEXT else REQUEST)


def check_arguments(method: str, arguments: Mapping[str, Any]) -> None:
    """Raise ClusterError(``too-large``) if a part of a call is too large. ``arguments`` are JSON values by name."""
    rest = {name: value for name, value in arguments.items() if name not in _OTHER_REQUESTS}
    if isinstance(rest.get("source"), dict):
        rest["source"] = dict(rest["source"])
        rest["document"] = rest["source"].pop("document", None)
    if isinstance(rest.get("document"), dict):
        check_document(rest.pop("document"))
    limits = _LONG_TEXT if method == _WITH_LONG_TEXT else POLL if is_long_poll(arguments) else PART
    require_size(f"An argument of {method}", rest, limits)


def is_long_poll(parameters: Iterable[str]) -> bool:
    """Return whether a request with these parameters waits for news."""
    return not _WAITS.isdisjoint(parameters)


def check_document(document: Mapping[str, Any]) -> None:
    """Raise ClusterError(``too-large``) if a document has too many groups, or a value too large for any property."""
    from clussvc.model.settings import GROUPS_MAX

    for section, objects in document.items():
        if section.casefold() == "groups" and isinstance(objects, dict) and len(objects) > GROUPS_MAX:
            message = f"the document has {len(objects):,} groups, and a cluster at most {GROUPS_MAX:,}; remove some."
            raise ClusterError("too-large", message)
        is_one_object = section.casefold() == "cluster" or not isinstance(objects, dict)
        for name, entry in ({section: objects} if is_one_object else objects).items():
            for key, value in _properties(name, entry):
                if isinstance(value, _CONTAINERS) and value:
                    require_size(f"the value of {key[:80]!r}", value, PART)


def _properties(name: str, entry: object) -> Iterator[tuple[str, object]]:
    """Yield the values in the entry of an object, with those of its resources."""
    if not isinstance(entry, dict):
        yield name, entry
        return
    for key, value in entry.items():
        if isinstance(value, dict) and key.casefold() == "resources":
            for member in value.items():
                yield from _properties(*member)
        elif isinstance(value, dict) and key.casefold() in ("parameters", "attributes"):
            yield from value.items()
        else:
            yield key, value


def require_size(subject: str, value: object, limits: Size = REQUEST) -> None:
    """Raise ClusterError(``too-large``) if the value exceeds a limit."""
    if field := excess(size_of(value, limits), limits):
        raise too_large(subject, field, getattr(limits, field))


def excess(size: Size, limits: Size) -> str:
    """Return the first field that exceeds its limit, or an empty text."""
    return next((field for field in _EXCESSES if getattr(size, field) > getattr(limits, field)), "")


def size_of(value: object, limits: Size = REQUEST) -> Size:
    """Measure a value. Counting stops soon after a limit is exceeded, so the value may even contain itself."""
    size = Size()
    level: list[object] = [(value,)]
    while level and size.depth <= limits.depth:
        inner: list[object] = []
        for container in level:
            _add_items(size, container, inner)
            if size.values > limits.values or size.characters > limits.characters or size.items > limits.items:
                return size
        size.containers += len(inner)
        size.depth += bool(inner)
        level = inner
    return size


def _add_items(size: Size, container: object, inner: list[object]) -> None:
    """Count the items of a list or mapping, and append those to ``inner`` that have items themselves."""
    assert isinstance(container, _CONTAINERS)
    characters, longest = 0, size.text
    if isinstance(container, dict):
        lengths = [len(key) for key in container if isinstance(key, str)]
        characters = sum(lengths)
        size.keys += len(container)
        name = container.get("name")
        size.key = max(size.key, len(name) if isinstance(name, str) else 0, *lengths)
    for item in container.values() if isinstance(container, dict) else container:
        if isinstance(item, str):
            characters += len(item)
            if len(item) > longest:
                longest = len(item)
        elif isinstance(item, _CONTAINERS):
            inner.append(item)
        else:
            characters += _NUMBER_CHARACTERS
    size.characters += characters
    size.text = longest
    size.values += len(container)
    size.items = max(size.items, len(container))
