"""Values for replicated services with a replica on each node and one primary
(docs/decisions/primary-election.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.facts.fact import Fact, Text

PROMOTION_SCORE_MAX: Final = 2**63 - 1
STATUS_TEXT_MAX: Final = 400
REPEATABLE_BACKUP_OPTIONS: Final = ("exclude", "annotation", "db-include", "db-exclude", "repo1-storage-tag")
"""The options of pgBackRest that may have several values."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaStatus:
    """The last known status of the replica on one node."""

    node: str
    fitness: int
    """The promotion score. Among the eligible replicas, one with the highest score is promoted."""
    until_ms: int = 0
    """The replica has everything written up to this time on the primary's wall clock, and ``fitness`` is that position
    in bytes. 0 if both are unknown.
    """
    words: Text = ""
    """The status as text for the administrator."""


def is_recorded_as(reported: ReplicaStatus, stored: ReplicaStatus) -> bool:
    """Return whether the stored status has the reported values. Its wording may be that of another release."""
    same_figures = replace(reported, words="") == replace(stored, words="")
    return same_figures and _has_same_values(reported.words, stored.words)


def _has_same_values(first: object, second: object) -> bool:
    if isinstance(first, Fact) and isinstance(second, Fact):
        others = second.fields
        same_fields = (_has_same_values(value, others.get(name)) for name, value in first.fields.items())
        return first.code == second.code and all(same_fields)
    if isinstance(first, tuple) and isinstance(second, tuple):
        return len(first) == len(second) and all(map(_has_same_values, first, second, strict=True))
    return first == second


@dataclass(frozen=True, slots=True, kw_only=True)
class Primary:
    """The current primary, as announced to the replicas."""

    node: str
    address: str
    """The first address of that node."""
    term: int


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorView:
    """What the Raft log says about a mirrored disk, as announced to its replicas. Nodes are given by name."""

    in_sync: tuple[str, ...]
    owner: str
    """The node on which the disk is online, or an empty string."""
    available: tuple[str, ...]
    """The nodes that are up and run their replica."""
    size_bytes: int
    signature: str = ""
    """The UUID of the mirror's file system, if it has one yet."""
    has_default_timeout: bool = False
    """Whether nobody has set the replica's ``PeerTimeout``. The monitor gets the declared default like a set value."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WalPosition:
    """A position in the write-ahead log (WAL) of a replicated database."""

    system: str
    """The identifier of the database system."""
    timeline: int
    offset: int
    """In bytes from the start of the WAL."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WalHistory:
    """The recorded WAL position and timelines of a replicated database."""

    position: WalPosition | None = None
    """The position that every in-sync node has reached. A replica is promoted only if its WAL contains this
    position.
    """
    allotted: int = 0
    """The highest timeline that was reserved for a promotion."""
    started: int = 0
    """The highest timeline on which a primary reported a position."""
    awaited: tuple[str, ...] = ()
    """After a start with force quorum: the names of the nodes that must report the end of their WAL before the next
    promotion.
    """
    forced_start: int = 0
    """Identifies the last start with force quorum. It is reset to 0 when an administrator chooses the primary."""
    read_quorum: int = 1
    """How many in-sync nodes a promotion must compare. With quorum commit it is above 1, and only one of any that many
    nodes is sure to have ``position``.
    """
    forced: bool = False
    """An administrator has chosen the node in the set, which has not been promoted yet."""


def describe_position(position: Mapping[str, int]) -> str:
    """Describe a recorded position, as status rows have it."""
    high, low = divmod(position["offset"], 1 << 32)
    return f"timeline {position['timeline']}, WAL position {high:X}/{low:X}"
