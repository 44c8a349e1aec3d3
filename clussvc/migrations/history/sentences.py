"""Reads what the replay needs out of the events of release 0.5.0 and earlier."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.records import Record

NODE_OUTAGE: Final = "node.outage"
CLUSTER_OUTAGE: Final = "cluster.outage"
CUT_OFF: Final = "network.cut-off"
RECONNECTED: Final = "network.reconnected"
CREATED: Final = "resource.created"
MOVED: Final = "resource.moved"
DELETED: Final = "resource.deleted"
STATE: Final = "history.state"
"""The owner of one group and the states of its resources, which 0.5.0 recorded from time to time."""
TRIMMED: Final = "history.trimmed"
"""One object had too many events, and those before this cursor were deleted."""

QUORUM_LOST: Final = "quorum was lost"
STOPPED_EARLIER: Final = "; it may have been out of service for longer"
UNLOCATED: Final = (
    "it does not reach the only other node there, and either of them may be at fault",
    "it reaches no other node there, although no ping target is reported as failed",
)
DELETED_FROM: Final = " was deleted from group "
UNWANTED: Final = ", although some should be offline"
UNDO_CAUSE: Final = "undo of change "

_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]*"
_SILENT: Final = rf"[:;] ({_NAME}(?:, {_NAME})*(?: and {_NAME})?) had not answered for (\d+\.\d) s"
_TIMES: Final = r" \(duration (\d+) ms, uncertainty (\d+) ms\)$"
_NOTICED_AT_ONCE: Final = re.compile(r"ended (with|by)|exited|killed|forced it to fail")
_REPORTED_LATE: Final = re.compile(r"reported (\d+) s later$")


def is_quorum_loss(because: str) -> bool:
    """Return whether a node released its groups because it lost quorum."""
    return QUORUM_LOST in because


def silences_in(because: str) -> dict[str, int]:
    """Return the nodes that had stopped answering when quorum was lost, and for how many milliseconds."""
    return {
        name: round(1_000 * float(seconds))
        for names, seconds in re.findall(_SILENT, because.partition(QUORUM_LOST)[2])
        for name in re.split(", | and ", names)
    }


def silence_ms(record: Record) -> int:
    """Return how long a node had been silent when it was declared down, or 0."""
    match = re.search(r"(\d+) ms", record.because) if record.name == "node.down" else None
    return int(match[1]) if match else 0


def is_announced_loss(record: Record) -> bool:
    """Return whether the node itself announced, by last will or heartbeat, that its resources had stopped."""
    announcement = r"exited, and|has stopped all its resources(?!, and)"
    return record.name == "node.down" and bool(re.search(announcement, record.because))


def began_earlier(record: Record) -> bool:
    """Return whether the silence of a node counts from some moment after its loss."""
    return bool(re.search(f"{STOPPED_EARLIER}|its service (was restarted|had not cleaned up)", record.because))


def times_of(because: str) -> tuple[int, int] | None:
    """Return the duration and the uncertainty from the reason of an outage event."""
    match = re.search(_TIMES, because)
    return (int(match[1]), int(match[2])) if match else None


def delay_of(because: str) -> int:
    """Return how long before the event the change happened, or 0 if the reason does not say."""
    match = re.search(r" \(since (\d+) ms\)$", because)
    return int(match[1]) if match else 0


def is_unlocated(record: Record) -> bool:
    """Return whether clients may still have reached a node that is reported as cut off."""
    return record.because.startswith(UNLOCATED)


def is_link_loss(record: Record) -> bool:
    """Return whether a node was cut off by the loss of its link."""
    return "no carrier" in record.because


def is_move_after_network_failure(record: Record) -> bool:
    """Return whether a group is moving because its owner has lost a network."""
    return record.name == "group.moving" and bool(re.match(r"\S+ has lost ", record.because))


def is_noticed_at_once(record: Record) -> bool:
    """Return False for a failure that a health check found, some time after it happened."""
    return bool(_NOTICED_AT_ONCE.search(record.message))


def reported_late_ms(record: Record) -> int:
    """Return how much later than the failure its report arrived."""
    match = _REPORTED_LATE.search(record.because)
    return 1_000 * int(match[1]) if match else 0


def former_owner(record: Record) -> str:
    """Return the node that a group has left, from the event ``group.moved``."""
    return record.message.removeprefix(f"Group {record.object} moved from ").partition(" to ")[0]


def undone_change(record: Record) -> int:
    """Return the number of the change that this event undid, or 0 if it is not part of an undo."""
    match = re.fullmatch(rf"{UNDO_CAUSE}(\d+)", record.because) if record.author.who else None
    return int(match[1]) if match else 0


def former_names(record: Record) -> list[str]:
    """Return the name before a rename. An old event, or one without an author, has it only in its message."""
    signature = r"(?: \(.*\))?"
    return re.findall(
        rf"^The {record.kind} (.*?) was renamed to {re.escape(record.object)}{signature}\.$", record.message
    )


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
