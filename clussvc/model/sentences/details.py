"""Reads facts out of the texts that nodes report about resources, witnesses and themselves.

These texts are stored or sent without fields, and nodes of other releases write and read them too.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.monitor_messages import RESTART_PENDING_PREFIX
from clussvc.model.resources.failures import (
    CRASH_LOOP,
    FAILS_ALONE,
    NO_INTERFACE_IN_SUBNET,
    NOT_IN_SUBNET,
    RESTART_DUE,
    WAITING_FOR,
)
from clussvc.model.voting.witness_url import CREDENTIAL_REJECTED

HANDED_OVER: Final = "it handed its groups over"
"""The reason of a node that is down after a clean stop."""
STOPPING: Final = "it is stopping"
"""The note of a node that stops for no other reason than a request."""
CLOSED_BY_PEER: Final = "closed the connection"
LINK_RECOVERED: Final = "A link fault has ended"


def is_clean_stop(down_because: str) -> bool:
    """Return whether a node is down because it was stopped."""
    return down_because == HANDED_OVER


def is_closed_by_peer(reason: str) -> bool:
    """Return whether a node is unreachable because it closed an established connection."""
    return CLOSED_BY_PEER in reason


def pending_properties(warning: str) -> list[str]:
    """Return the properties that the warning about a pending restart names."""
    return warning.removeprefix(RESTART_PENDING_PREFIX).split(", ")


def is_crash_loop(detail: str) -> bool:
    """Return whether a resource keeps failing soon after its start."""
    return detail.startswith(CRASH_LOOP)


def without_crash_loop(detail: str) -> str:
    """Return the failure itself, whether or not it is part of a crash loop."""
    return detail.removeprefix(CRASH_LOOP)


def is_restart_due(detail: str) -> bool:
    """Return whether a resource is Online Pending only because of the restart backoff."""
    return detail.startswith(RESTART_DUE)


def reports_waiting(detail: str) -> bool:
    """Return whether a starting resource waits for something, and has not failed."""
    return detail.startswith(WAITING_FOR)


def fails_alone(detail: str) -> bool:
    """Return whether a resource stays failed without affecting its group."""
    return FAILS_ALONE in detail


def is_subnet_missing(problem: str) -> bool:
    """Return whether a failed start or readiness check of an address means that the node lacks its subnet."""
    return NO_INTERFACE_IN_SUBNET in problem or NOT_IN_SUBNET in problem


def is_held(problem: str) -> bool:
    """Return whether a readiness check has found a port or a disk in use."""
    return re.search(r"\bis taken\b|\bin use\b|\balready\b", problem) is not None


def is_credential_rejected(trouble: str) -> bool:
    """Return whether a node cannot use the witness because of the credential."""
    return CREDENTIAL_REJECTED in trouble


def is_link_recovery(message: str) -> bool:
    """Return whether an event about a link fault reports its end."""
    return message.startswith(LINK_RECOVERED)


def is_step_of(group: str, step: str) -> bool:
    """Return whether a step of a simulation, which is a reworded event, is about that group."""
    return step.startswith(f"Group {group} would ")
