"""Promotion after quorum commit: decides whether a node has every acknowledged commit.

One of any ``read_quorum`` nodes of the synchronous set has them all (:mod:`.durability`). So has every node whose WAL
ends later, compared by timeline and then by offset, because each timeline starts from a node that passed this test.

This module is pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto

from clussvc.state.replication.durability import SyncSet

WalEnd = tuple[int, int]
"""A timeline and an offset."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerReport:
    """The state of the replica on another node."""

    end: WalEnd
    detached: bool
    """Whether it had no connection to an earlier primary, to which it could acknowledge WAL beyond ``end``."""
    can_supply: bool
    """Whether the candidate can catch up from it."""


class Verdict(Enum):
    """What a candidate does next."""

    PROMOTE = auto()
    CATCH_UP = auto()
    WAIT = auto()
    YIELD = auto()
    """Leave the promotion to a node that has later WAL."""


def decide(own: WalEnd, agreed: SyncSet, reports: Mapping[str, PeerReport]) -> tuple[Verdict, str]:
    """Return the verdict, with the other node that it refers to, if any.

    The candidate catches up even if it does not have to, because a replica that is ahead of it would need a rewind.
    """
    counted = {node: each for node, each in reports.items() if node in agreed.nodes and each.detached}
    if 1 + len(counted) < agreed.read_quorum:
        return Verdict.WAIT, ""
    ahead = sorted((each.end, node) for node, each in counted.items() if each.end > own)
    if sources := [node for _, node in ahead if counted[node].can_supply]:
        return Verdict.CATCH_UP, sources[-1]
    if 1 + len(counted) - len(ahead) < agreed.read_quorum:
        return Verdict.YIELD, ahead[-1][1]
    return Verdict.PROMOTE, ""
