"""Reads facts about resources and their groups out of events, such as those of a creation, move or deletion.

As in :mod:`clussvc.model.sentences.events`, a writer must keep the words that are matched here.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.records import Record

CREATED: Final = "resource.created"
MOVED: Final = "resource.moved"
DELETED: Final = "resource.deleted"
DELETED_FROM: Final = " was deleted from group "
UNWANTED: Final = ", although some should be offline"


def group_left(record: Record) -> str:
    """Return the group from which a resource was deleted or moved."""
    if record.name == MOVED:
        return _move(record)[0]
    return _unsigned(record).partition(DELETED_FROM)[2]


def group_joined(record: Record) -> str:
    """Return the group in which a resource was created, or to which it was moved."""
    if record.name == MOVED:
        return _move(record)[1]
    return _unsigned(record).partition(" was created in group ")[2]


def affected_resources(record: Record) -> set[str]:
    """Return the event's resource, and those that moved or were taken offline with it."""
    if record.name == "resource.wanted_offline":
        return {record.object, *_dependents(record)}
    return {record.object, *(_move(record)[2] if record.name == MOVED else ())}


def is_online_unwanted(record: Record) -> bool:
    """Return whether a group came online only because its owner had not yet acted on a request to stop."""
    return UNWANTED in record.because


def excepted_instances(record: Record) -> list[str]:
    """Return the suffixes, such as ``#2``, of the instances that a request to start has left out."""
    match = re.search(r" come online on \d+ nodes, except for (#\d+(?:, #\d+)*)", record.message)
    return match[1].split(", ") if match else []


def _dependents(record: Record) -> list[str]:
    if record.changes:
        return [change.object for change in record.changes]
    # No values are recorded for an instance.
    match = re.search(r"its dependents \((.*)\)$", _unsigned(record))
    return match[1].split(", ") if match else []


def _move(record: Record) -> tuple[str, str, list[str]]:
    changes = [change for change in record.changes if change.name == "Group"]
    if changes:
        return str(changes[0].old), str(changes[0].new), [change.object for change in changes]
    match = re.fullmatch("Moved from group (.*?) to group (.*?): (.*)", _unsigned(record))
    return (match[1], match[2], match[3].split(", ")) if match else ("", "", [])


def _unsigned(record: Record) -> str:
    """Return the message without its author, their reason and the full stop."""
    author = record.author.who or record.author.why
    text = record.message.removesuffix(".")
    return re.split(rf" \({re.escape(author)}(?:\)$|: | undid change )", text)[0] if author else text
