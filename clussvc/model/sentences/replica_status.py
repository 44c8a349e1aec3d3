"""Reads facts out of a replica's status text, for which the stored ``ReplicaStatus`` has no fields.

Nodes of other releases write and read these phrases too, so they cannot be reworded.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.resources.durability import DELAYED, REMARK_PREFIX
from clussvc.model.resources.replicas import NOT_CAUGHT_UP, NOT_STREAMING, PROGRESS_MARK

IS_PRIMARY: Final = "is the primary"
IN_SYNC: Final = "is in sync"
RESTART_PENDING: Final = "a restart is pending to apply "
CANNOT_LOWER: Final = "a switchover cannot lower "

_SETTINGS: Final = r"([\w.]+(, [\w.]+)*)"


def durability_remark(status: str) -> str | None:
    """Return the ``Durability.remark`` in a primary's status, or None if the status is not that of a primary."""
    if not status.startswith(IS_PRIMARY):
        return None
    return "".join(part for part in status.split("; ") if part.startswith(REMARK_PREFIX))


def is_mirror_in_sync(status: str) -> bool:
    """Return whether the owner of a mirrored disk reports its peer as in sync."""
    return status.startswith(IN_SYNC)


def is_disconnected(status: str) -> bool:
    """Return whether the primary reports that the replica does not stream."""
    return status.startswith(NOT_STREAMING)


def has_not_caught_up(status: str) -> bool:
    """Return whether the status is the one that ``apply`` stores until a new primary reports the replica."""
    return status.startswith(NOT_CAUGHT_UP)


def shows_progress(status: str) -> bool:
    """Return whether the status has the percentage of a resynchronisation or verification."""
    return PROGRESS_MARK in status


def settings_pending_restart(status: str) -> str:
    """Return the settings that a PostgreSQL primary could not reload, or an empty string."""
    match = re.search(RESTART_PENDING + _SETTINGS, status)
    return match[1] if match else ""


def lowered_settings(status: str) -> str:
    """Return the pending settings that a switchover cannot apply, or an empty string."""
    match = re.search(CANNOT_LOWER + _SETTINGS, status)
    return match[1] if match else ""


def is_delayed(exclusion: str) -> bool:
    """Return whether a replica is excluded from the synchronous set because it replays with a delay."""
    return exclusion.startswith(DELAYED)
