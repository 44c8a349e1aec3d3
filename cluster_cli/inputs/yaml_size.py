"""The size of a YAML document with its aliases expanded, counted without expanding them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final

import yaml

from clussvc.api.support.sizes import REQUEST, Size, too_large

SUBJECT: Final = "it"
_SUMS: Final = ("characters", "values", "keys", "containers")


@dataclass(slots=True, kw_only=True)
class _Collection:
    """A list or mapping that has not ended yet."""

    anchor: str | None
    before: Size
    """The size of the document before it."""
    is_mapping: bool
    nodes: int = 0


def check_events(events: Iterable[yaml.Event]) -> None:
    """Raise ClusterError(``too-large``) at the first event with which a document exceeds the limits of a request."""
    total = Size(values=-1)
    anchored: dict[str | None, Size] = {}
    stack: list[_Collection] = []
    for event in events:
        if isinstance(event, yaml.CollectionEndEvent):
            ended = stack.pop()
            if ended.anchor is not None:
                anchored[ended.anchor] = _sum(total, ended.before, -1)
        if not isinstance(event, yaml.NodeEvent):
            continue
        _count_position(total, stack)
        if isinstance(event, yaml.ScalarEvent):
            total.characters += len(event.value)
            if event.anchor is not None:
                anchored[event.anchor] = Size(characters=len(event.value))
        elif isinstance(event, yaml.AliasEvent):
            total = _sum(total, anchored.get(event.anchor, Size()), 1)
        else:
            is_mapping = isinstance(event, yaml.MappingStartEvent)
            before = total if event.anchor is None else replace(total)
            stack.append(_Collection(anchor=event.anchor, before=before, is_mapping=is_mapping))
            total.containers += 1
            total.depth = len(stack)
        for field in (*_SUMS, "depth"):
            if getattr(total, field) > getattr(REQUEST, field):
                raise too_large(SUBJECT, field, getattr(REQUEST, field))


def _count_position(total: Size, stack: list[_Collection]) -> None:
    """Count the next node as a key or as a value."""
    if stack and stack[-1].is_mapping and stack[-1].nodes % 2 == 0:
        total.keys += 1
    else:
        total.values += 1
    if stack:
        stack[-1].nodes += 1


def _sum(size: Size, other: Size, sign: int) -> Size:
    return Size(**{field: getattr(size, field) + sign * getattr(other, field) for field in _SUMS})
