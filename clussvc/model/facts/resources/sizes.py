"""Keeps the texts of resources within the bounds of the Raft log, without losing their facts."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any, Final

from clussvc.model.facts.fact import Fact, fact_to_plain
from clussvc.model.user_input.phrases import shortened

FIELD_LENGTH_MIN: Final = 40
"""A field is never cut to less than this, so names stay whole."""


def fitted(text: str, limit: int, cut: Callable[[str, int], str] = shortened) -> str:
    """Return a text of at most ``limit`` characters. In a fact, the longest fields are cut."""
    while isinstance(text, Fact) and len(text) > limit:
        longest = max(_strings(text), key=len, default="")
        shorter = cut(longest, max(len(longest) - (len(text) - limit), FIELD_LENGTH_MIN))
        changed = _replaced(text, longest, shorter)
        if len(changed) >= len(text):
            return text.with_text(cut(str(text), limit))
        text = changed
    return text if len(text) <= limit else cut(text, limit)


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, Fact):
        value = tuple(value.fields.values())
    if isinstance(value, tuple):
        for item in value:
            yield from _strings(item)
    elif isinstance(value, str):
        yield value


def _replaced(value: Any, old: str, new: str) -> Any:
    if isinstance(value, Fact):
        return value.with_fields(**{name: _replaced(item, old, new) for name, item in value.fields.items()})
    if isinstance(value, tuple):
        return tuple(_replaced(item, old, new) for item in value)
    return new if value == old else value


def stored_bytes(text: str) -> int:
    """Return about how much of a log entry the text takes, with its fact."""
    fact = json.dumps(fact_to_plain(text), ensure_ascii=False) if isinstance(text, Fact) else ""
    return len((text + fact).encode(errors="replace"))
