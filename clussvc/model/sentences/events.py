"""Reads facts out of the sentences of events and log lines.

The event history keeps the events of every release, and they have no fields for these facts. A writer must therefore
keep the words that are matched here.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.outages.network import UNLOCATED
from clussvc.model.outages.node import STOPPED_EARLIER, UNCLEAN_STOPS
from clussvc.model.records import Record
from clussvc.model.voting.missing_votes import QUORUM_LOST, describe_missing_votes

# --- Nodes ------------------------------------------------------------------------------------------------------------

_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]*"
_SILENT: Final = rf"[:;] ({_NAME}(?:, {_NAME})*(?: and {_NAME})?) had not answered for (\d+\.\d) s"
_TIMES: Final = r" \(duration (\d+) ms, uncertainty (\d+) ms\)$"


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


def is_unclean_stop(record: Record) -> bool:
    """Return whether the outage of a node began without a shutdown."""
    return any(stop in record.because for stop in UNCLEAN_STOPS)


def times_of(because: str) -> tuple[int, int] | None:
    """Return the duration and the uncertainty from the reason of an outage event."""
    match = re.search(_TIMES, because)
    return (int(match[1]), int(match[2])) if match else None


def without_times(because: str) -> str:
    """Return the reason of an outage event without its times."""
    return re.sub(_TIMES, "", because)


def began_with_stall(record: Record) -> bool:
    """Return whether a node reports that its outage began with a stall."""
    return record.because.startswith("it was stalled")


def stall_ms(record: Record) -> int:
    """Return the length of the stall in an event about a stall or a suspension, or 0."""
    match = re.search(r" stalled for (\d+) ms|, after a stall of (\d+\.\d+) s,", record.message)
    if match is None:
        return 0
    return int(match[1]) if match[1] else round(1_000 * float(match[2]))


def with_stall_explained(text: str) -> str:
    """Replace the loss of quorum that a stalled node reports, which is only the effect of the stall."""
    stalled = f"it was stalled, and {describe_missing_votes({}, {})}"
    return text.replace(stalled, "it was stalled (paused or overloaded) for so long that its lease expired")


def transient_attributes_in(record: Record) -> list[str]:
    """Return the names in an event about node attributes."""
    return record.message.partition(": ")[2].partition(" (")[0].removesuffix(".").split(", ")


# --- Networks ---------------------------------------------------------------------------------------------------------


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


# --- Groups and resources ---------------------------------------------------------------------------------------------

_NOTICED_AT_ONCE: Final = re.compile(r"ended (with|by)|exited|killed|forced it to fail")
_REPORTED_LATE: Final = re.compile(r"reported (\d+) s later$")


def is_forced_failure(record: Record) -> bool:
    """Return whether an administrator or a stress test caused the failure."""
    return "forced it to fail" in record.because


def is_exit(record: Record) -> bool:
    """Return whether a resource failed because its process exited."""
    return "ended with exit status" in record.message


def without_process_ids(message: str) -> str:
    """Return the message of a failure in a form that is the same for each attempt."""
    return re.sub(r"\bprocess \d+", "process", message)


def is_noticed_at_once(record: Record) -> bool:
    """Return False for a failure that a health check found, some time after it happened."""
    return bool(_NOTICED_AT_ONCE.search(record.message))


def reported_late_ms(record: Record) -> int:
    """Return how much later than the failure its report arrived."""
    match = _REPORTED_LATE.search(record.because)
    return 1_000 * int(match[1]) if match else 0


def suspension_ms(record: Record) -> int | None:
    """Return how long a group was suspended, or None if it was terminated instead."""
    match = re.match(r" was suspended on \S+ for (\d+\.\d+) s", record.message.removeprefix(f"Group {record.object}"))
    return round(1_000 * float(match[1])) if match else None


def former_owner(record: Record) -> str:
    """Return the node that a group has left, from the event ``group.moved``."""
    return record.message.removeprefix(f"Group {record.object} moved from ").partition(" to ")[0]


def is_failover_for(record: Record, resource: str) -> bool:
    """Return whether that resource caused the request for a failover."""
    return f": resource {resource}: " in record.message


def nodes_of_request(record: Record) -> str:
    """Return `` from A to B``, `` to B`` or `` on B`` for a move or a start, or an empty string."""
    pattern = r" (?:is moving( (?:from \S+ )?to [^:]+):|was requested to come online( on [^\s.]+)(?! nodes)\b)"
    match = re.match(pattern, record.message.removeprefix(f"Group {record.object}"))
    return match[1] or match[2] if match else ""


# --- Changes by administrators ----------------------------------------------------------------------------------------


def former_names(record: Record) -> list[str]:
    """Return the name before a rename. An old event, or one without an author, has it only in its message."""
    signature = r"(?: \(.*\))?"
    return re.findall(
        rf"^The {record.kind} (.*?) was renamed to {re.escape(record.object)}{signature}\.$", record.message
    )


def ends_maintenance(record: Record) -> bool:
    """Return whether an event about maintenance mode is its end."""
    return " is no longer in maintenance mode" in record.message


# --- The service log --------------------------------------------------------------------------------------------------

_UNDECIDED: Final = "It is unknown whether"


def is_own_refusal(message: str) -> bool:
    """Return whether a log line is the answer to a change that the service itself proposed."""
    return bool(re.match(rf"{_UNDECIDED}|Node \S+ has no quorum \(", message))


def is_requested_stop(message: str) -> bool:
    """Return whether a log line is about a stop that was asked for."""
    return "asked to stop" in message


def refusal_summary(message: str) -> str:
    """Return a logged refusal without its details and remedies, or an empty string if it has another form."""
    match = re.match(r"(.*? (?:requested|tried to) (?:[^:']|'[^']*')*): (.*?)(?: \(|\. |\.?$)", message)
    if match is None:
        return ""
    if match[2].startswith(_UNDECIDED):
        return f"{match[1]}, and the cluster did not confirm it."
    return f"{match[1]}, which was refused: {match[2]}."
