"""Majority arithmetic. As in MSCS Majority Node Set, quorum needs floor(n/2)+1 of the configured voters.

This quorum calculation uses a plain vote count: every voter has the same vote weight.
"""

from __future__ import annotations

from collections.abc import Collection

from clussvc.model.ids import NodeId


def votes_needed(voters: int) -> int:
    """Return the size of a majority of ``voters``, which is at least 1."""
    return voters // 2 + 1


def is_majority(present: Collection[NodeId], voters: Collection[NodeId]) -> bool:
    """Return whether ``present`` includes a majority of the voters. Non-voters do not count."""
    return len(set(present) & set(voters)) >= votes_needed(len(voters))
