"""A replica's replay backlog in its status text. ``ReplicaStatus`` is part of the frozen restart protocol 1."""

from __future__ import annotations

import re


def describe_backlog(backlog_ms: int) -> str:
    """Return the clause for a status. Nodes of other releases read it, so it cannot be reworded."""
    return f"; it needs about {backlog_ms / 1000:.1f} s to replay its backlog"


def backlog_ms_in(status: str) -> int:
    """Return the backlog that a status names, or 0."""
    match = re.search(r"; it needs about ([0-9]{1,12}\.[0-9]) s to replay its backlog", status)
    return round(float(match[1]) * 1_000) if match else 0
