"""Device requests, node-to-node messages and actions of the quorum disk log."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, unique
from typing import Protocol

from clussvc.model.ids import NodeId

# --- the device ------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Read:
    """Read sectors. The reply is their content."""

    sector: int
    count: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Write:
    """Write sectors. The reply comes when they are durable."""

    sector: int
    data: bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Register:
    """Register this node's key."""

    key: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Reserve:
    """Take the reservation with this node's key."""

    key: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Preempt:
    """Remove another node's key and its reservation."""

    key: int
    victim: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Release:
    """Release the reservation."""

    key: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Clear:
    """Remove every key and the reservation."""

    key: int


DiskRequest = Read | Write | Register | Reserve | Preempt | Release | Clear


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskFailed(Exception):
    """The reply to a failed device request."""

    code: str
    """A ClusterError code: ``device-lost``, ``reservation-conflict`` or ``device-unsuitable``."""
    detail: str
    replaced: bool = False
    """The name of the disk no longer leads to the file or device that was open."""


class Diverged(Exception):
    """This node has applied entries that the cluster's log does not have. It must stop and discard its state."""


# --- between nodes ---------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnerAnnouncement:
    """The owner announces its epoch and last log index."""

    epoch: int
    index: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Ack:
    """A follower's reply to every message from the owner, with its applied index."""

    epoch: int
    index: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Entries:
    """Committed entries from ``first_index`` on."""

    epoch: int
    first_index: int
    commands: tuple[bytes, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class SnapshotChunk:
    """One of ``total`` chunks of the snapshot at ``index``."""

    epoch: int
    index: int
    number: int
    total: int
    data: bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class Forward:
    """A command forwarded to the owner. ``boot`` and ``request`` identify it, so a late reply matches no
    other command.
    """

    boot: int
    request: int
    command: bytes


@unique
class ProposalResult(Enum):
    """The result of a proposed command."""

    COMMITTED = "committed"
    NOT_APPLIED = "not applied"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class ForwardResult:
    """The result of a forwarded command."""

    boot: int
    request: int
    fate: ProposalResult
    index: int
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class LogMark:
    """The owner's history mark, a hash that identifies its entries up to ``index``; empty if its log is shorter.

    It is sent before new entries, so that the receiver can check that it has the same history.
    """

    epoch: int
    index: int
    mark: str


@dataclass(frozen=True, slots=True, kw_only=True)
class SlotWritten:
    """The counter that the owner has durably written to its slot. A disk that shows a lower one is a stale copy."""

    epoch: int
    counter: int


LogMessage = OwnerAnnouncement | Ack | Entries | SnapshotChunk | Forward | ForwardResult | LogMark | SlotWritten


# --- actions ----------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Perform:
    """Send a request to the device and pass the reply to ``answered``. Only one request is outstanding at a time."""

    request: DiskRequest


@dataclass(frozen=True, slots=True, kw_only=True)
class Send:
    """Send a message to another node. Delivery is not guaranteed."""

    node: NodeId
    message: LogMessage


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskLeaseRenewed:
    """This node owns the disk in ``epoch``, and its disk lease is valid until ``until_ms`` on its own clock."""

    epoch: int
    until_ms: int
    previous_owner: NodeId | None
    """The previous owner; None if there was none."""
    previous_over_ms: int
    """When the previous owner's disk lease expired. It granted nothing after that."""
    renewal_ms: int = 0
    """How long the renewal took; 0 after a takeover."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskLost:
    """This node no longer owns the disk."""

    because: str


@dataclass(frozen=True, slots=True, kw_only=True)
class YieldDisk:
    """This node reaches no clients but another does, so it should stop its resources and then release the disk."""

    to: NodeId


@dataclass(frozen=True, slots=True, kw_only=True)
class OwnerKnown:
    """The disk's owner as far as this node knows; None if it is unknown."""

    node: NodeId | None


@dataclass(frozen=True, slots=True, kw_only=True)
class DeviceProblem:
    """A device error, reported once per change. Empty fields mean that the device works again."""

    code: str
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskChecked:
    """Why this node cannot use the quorum disk; empty if it can."""

    problem: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskPathsChecked:
    """What is wrong with this node's paths to a multipath quorum disk; empty if nothing is."""

    problem: str


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskRewritten:
    """The disk was replaced by a copy or rolled back, and this node, its owner, has written the current state to it."""


DiskEvent = DiskLeaseRenewed | DiskLost | YieldDisk | DiskChecked | DiskPathsChecked | DiskRewritten
"""The actions that are passed on to the node's core."""

DiskAction = Perform | Send | OwnerKnown | DeviceProblem | DiskEvent

CommandCallback = Callable[[ProposalResult, str], None]
"""Callback that is called once with a proposal's result and a description."""


class DiskStateMachine(Protocol):
    """The deterministic state machine that the log drives. See
    :class:`clussvc.consensus.raft.values.StateMachine`.
    """

    @property
    def highest_node(self) -> int:
        """The highest node number ever used, or 0 if unknown. The owner reads that many slots."""

    @property
    def retired(self) -> bool:
        """Whether the last command of this log, a switch to another quorum, has been applied."""

    @property
    def encrypts(self) -> bool:
        """Whether every node can read an encrypted log."""

    @property
    def needs_conversion(self) -> bool:
        """Whether :meth:`snapshot` is converted from an earlier format, so that no node has that state yet."""

    @property
    def mark(self) -> str:
        """The history mark: a short text that identifies the commands applied so far; never empty."""

    def has_applied(self, command: bytes) -> bool:
        """Return whether this is one of the most recently applied commands."""

    def precedes(self, image: bytes) -> bool:
        """Return whether a snapshot includes the newest command applied here.

        This is called only for a snapshot whose index is not far ahead of this state's.
        """

    def apply(self, index: int, command: bytes) -> bytes:
        """Apply command number ``index``."""

    def snapshot(self) -> bytes:
        """Return the whole state after the newest applied command."""

    def snapshot_for_reset(self) -> bytes:
        """Return a snapshot from which the log is recreated, although later commands may be lost."""

    def restore(self, index: int, image: bytes) -> None:
        """Replace the state with a snapshot taken after command number ``index``."""
