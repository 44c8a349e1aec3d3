"""Reads facts out of the texts that nodes report about resources, witnesses and themselves.

These texts are stored or sent without fields, and nodes of other releases write and read them too.
"""

from __future__ import annotations

from typing import Final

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


def is_credential_rejected(trouble: str) -> bool:
    """Return whether a node cannot use the witness because of the credential."""
    return CREDENTIAL_REJECTED in trouble


def is_link_recovery(message: str) -> bool:
    """Return whether an event about a link fault reports its end."""
    return message.startswith(LINK_RECOVERED)


def is_step_of(group: str, step: str) -> bool:
    """Return whether a step of a simulation, which is a reworded event, is about that group."""
    return step.startswith(f"Group {group} would ")
