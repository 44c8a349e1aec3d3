"""Splits a list of changes into steps that each fit into one entry of the Raft log."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.admin.wire import CHANGES_MAX
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned
from clussvc.system.codec import PROPOSAL_BYTES_MAX

STEP_BYTES_MAX: Final = PROPOSAL_BYTES_MAX * 3 // 4
"""Size limit of one step. The rest of the log entry is left for the ids and field names that each change adds."""
CHANGE_BYTES_MAX: Final = STEP_BYTES_MAX // 3
"""Size limit for the properties that one change sets.

The rest of a step is left for their old values (the preconditions) and one further property.
"""
_ITEM_BYTES: Final = 5
"""The most that MessagePack adds to a value."""


def steps_of(changes: Sequence[Change]) -> Iterator[list[Change]]:
    """Yield the changes in order, in as few steps as their number and size allow.

    A resource moves into a new group in a later step, because that group must get its owner first.
    """
    created: list[str] = []
    step: list[Change] = []
    step_bytes = 0
    for change in changes:
        change_bytes = size_of(change[2:])
        too_early = change.is_a(api.resource.move) and change.argument("group") in created
        if step and (too_early or len(step) == CHANGES_MAX or step_bytes + change_bytes > STEP_BYTES_MAX):
            yield step
            step, step_bytes, created = [], 0, []
        if change.is_a(api.group.create) and change.args[1:]:
            created.append(change.argument("name"))
        step.append(change)
        step_bytes += change_bytes
    if step:
        yield step


def property_batches(sizes: Mapping[str, int]) -> list[list[str]]:
    """Group property names into one list per change. There is always at least one list.

    Small properties come first, so that the first change has those that a type checks together.
    """
    if sum(sizes.values()) <= CHANGE_BYTES_MAX:
        return [list(sizes)]
    found: list[list[str]] = [[]]
    used_bytes = 0
    for name in sorted(sizes, key=sizes.__getitem__):
        if found[-1] and used_bytes + sizes[name] > CHANGE_BYTES_MAX:
            found.append([])
            used_bytes = 0
        found[-1].append(name)
        used_bytes += sizes[name]
    return found


def size_of(value: Any) -> int:
    """Return an upper estimate of the bytes that a plain value takes in the Raft log."""
    if isinstance(value, str):
        return len(value.encode(errors="replace")) + _ITEM_BYTES
    if isinstance(value, Assigned):  # It carries its value both as text and as parts. Only one is stored.
        return size_of(value.name) + max(size_of(value.text), size_of(value.parts))
    if isinstance(value, Mapping):
        return sum(map(size_of, value.values())) + _ITEM_BYTES
    return sum(map(size_of, value)) + _ITEM_BYTES if isinstance(value, (list, tuple)) else _ITEM_BYTES
