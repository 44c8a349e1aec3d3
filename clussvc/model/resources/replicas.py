"""Values for replicated services with a replica on each node and one primary
(docs/decisions/primary-election.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.facts.fact import Text

PROMOTION_SCORE_MAX: Final = 2**63 - 1
STATUS_TEXT_MAX: Final = 400
REPEATABLE_BACKUP_OPTIONS: Final = ("exclude", "annotation", "db-include", "db-exclude", "repo1-storage-tag")
"""The options of pgBackRest that may have several values."""
NOT_CAUGHT_UP: Final = "has not caught up with the current primary"
"""The status that ``apply`` stores for each replica when a term begins."""
NOT_STREAMING: Final = "is not streaming from the primary"
"""How the status text of a disconnected replica begins."""

PROGRESS_MARK: Final = "% done"
"""It follows the percentage in the status of a replica that is being resynchronised or verified."""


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
