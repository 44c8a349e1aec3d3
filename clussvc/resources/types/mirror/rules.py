"""The decisions of a mirrored disk: who may mount it, who connects, and when writes continue without the peer.

DRBD acknowledges a write when both disks have it, and *holds* all writes when it loses an up-to-date peer. The Raft log
records the *in-sync set*: the nodes that may mount the disk. The rules here keep one invariant:

    A node in the set has every acknowledged write, or else its own disk shows that it does not.

The owner therefore removes the peer from the set before it releases held writes, and adds it only while DRBD would hold
them again. A node outside the set connects only to a running owner, and is the one that is overwritten,
unless a forced promotion has left it with writes that only it has.
docs/decisions/disks.md has the argument.

This module is pure. The caller reads DRBD's state, performs the one step that it gets, and reads the state again.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final


class Disk(Enum):
    """The state of one disk, as DRBD reports it."""

    UP_TO_DATE = auto()
    CONSISTENT = auto()
    """Intact, but not compared with the peer since it was attached."""
    OUTDATED = auto()
    """Intact, and known to lack writes."""
    INCONSISTENT = auto()
    """Blank, or partly resynchronised."""
    MISSING = auto()
    """Failed or detached."""
    UNKNOWN = auto()


class Link(Enum):
    """The state of the replication link."""

    OFF = auto()
    """DRBD does not connect until it is told to."""
    CONNECTING = auto()
    CONNECTED = auto()


class Trust(Enum):
    """What a node has recorded about its disk, outside that disk."""

    TRUSTED = auto()
    FAILED = auto()
    """It had an I/O error, so the peer may have acknowledged writes alone."""
    REPLACED = auto()
    """It is not the disk that was last in sync on this node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DrbdState:
    """DRBD's state on one node."""

    disk: Disk
    link: Link = Link.OFF
    primary: bool = False
    held: bool = False
    """Writes wait, because an up-to-date peer was lost."""
    peer_disk: Disk = Disk.UNKNOWN
    peer_primary: bool = False
    resyncing: bool = False
    verifying: bool = False
    size_bytes: int = 0
    out_of_sync_bytes: int = 0
    local_requests: int = 0
    """Requests that the local disk has not completed."""

    @property
    def mirrored(self) -> bool:
        """Whether both disks are up to date and get every write."""
        both = self.disk is self.peer_disk is Disk.UP_TO_DATE
        return both and self.link is Link.CONNECTED and not self.resyncing


class Step(Enum):
    """One action."""

    READ_SET = auto()
    """Start a new term, which voids all proposals with an unknown outcome, and read the set."""
    ADD_PEER = auto()
    REMOVE_PEER = auto()
    RESUME = auto()
    """Release held writes."""
    CONNECT = auto()
    CONNECT_AS_TARGET = auto()
    """Connect, and give up whatever this disk has that the peer's has not."""
    OUTDATE = auto()
    """Mark the local disk as lacking writes."""
    DISCONNECT = auto()
    DEMOTE = auto()
    FAIL = auto()
    """The local disk is lost."""
    KEEP = auto()
    """Leave the mirror, because a resynchronisation would destroy the only copy of acknowledged writes."""


def owner_step(state: DrbdState, *, peer_in_set: bool | None, peer_available: bool, mounted: bool) -> Step | None:
    """Return the owner's next step, or None. ``peer_in_set`` is None while the outcome of a proposal is unknown.

    ``peer_available`` means that the cluster has the peer's node up and its replica running. Until the file system has
    been ``mounted``, it is not proven that this disk is fit to overwrite the other.
    """
    if state.disk is not Disk.UP_TO_DATE:
        return Step.FAIL
    # Without a link, nothing but the steps below can release held writes.
    lost = state.link is Link.CONNECTING and (state.held or peer_in_set is not False)
    if lost or (state.link is not Link.OFF and not peer_available):
        return Step.DISCONNECT
    if peer_in_set is None:
        return Step.READ_SET
    if peer_in_set:
        return None if state.mirrored else Step.REMOVE_PEER
    if state.link is Link.OFF:
        return Step.RESUME if state.held else Step.CONNECT if peer_available and mounted else None
    if state.mirrored and not state.verifying:
        # DRBD copies blocks that it knows to differ only when it connects.
        return Step.DISCONNECT if state.out_of_sync_bytes else Step.ADD_PEER
    return None


def demotion_step(state: DrbdState) -> Step:
    """Return the next step of a primary that has unmounted the disk. Two secondaries must not find each other."""
    return Step.DISCONNECT if state.link is Link.CONNECTING else Step.DEMOTE


def standby_step(
    state: DrbdState, *, node: str, in_sync: frozenset[str], owner: str, wrote_alone: bool = False
) -> Step | None:
    """Return the next step of a node that does not own the disk, or None. ``owner`` is the node that has it mounted.

    ``wrote_alone`` means that the node was alone in the set, and has not been mirrored since. Only a forced promotion
    can remove such a node from the set.
    """
    if state.disk is Disk.MISSING:
        return Step.FAIL
    if state.primary:
        return demotion_step(state)
    if not in_sync:
        # The log cannot tell which disk is newer, so DRBD compares them.
        return Step.CONNECT if state.link is Link.OFF else None
    if node not in in_sync and owner not in ("", node):
        if wrote_alone and state.link is not Link.CONNECTED:
            return Step.KEEP
        if state.link is not Link.OFF:
            return None
        # A proposal to add this node may be under way, and DRBD completes held writes if a consistent peer connects.
        return Step.OUTDATE if state.disk is Disk.CONSISTENT else Step.CONNECT_AS_TARGET
    # A resynchronisation would make this disk unusable for a while, and its direction would not be the log's decision.
    return Step.DISCONNECT if state.link is Link.CONNECTING else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Promote:
    """Make this node DRBD's primary."""

    alone: bool
    """First disconnect, and make this node the only one in the set."""
    force: bool = False
    """Declare the disk up to date."""
    skip_sync: bool = False
    """First declare both disks equal, so that nothing is copied."""


@dataclass(frozen=True, slots=True)
class Wait:
    """The decision needs the other node."""

    reason: str


@dataclass(frozen=True, slots=True)
class Refuse:
    """This node must not mount the disk. The reason follows "the disk of NODE"."""

    reason: str


BOTH_BLANK: Final = Refuse("is blank, and so is the other one")


def disk_problem(disk: Disk, trust: Trust, *, only_member: bool) -> str:
    """Return why the disk of a node in the set may lack writes, as words that follow "the disk of NODE", or ""."""
    if disk is Disk.MISSING:
        return "has failed"
    if disk is Disk.OUTDATED:
        return "is outdated"
    if disk not in (Disk.UP_TO_DATE, Disk.CONSISTENT):
        return "is blank or only partly synchronised"
    if trust is Trust.REPLACED:
        return "is not the one that was in sync"
    # Without a peer, a write that the disk failed was not acknowledged.
    return "had an I/O error and may lack writes" if trust is Trust.FAILED and not only_member else ""


def promotion(
    state: DrbdState,
    *,
    node: str,
    in_sync: frozenset[str],
    trust: Trust,
    forced: bool,
    is_new: bool,
    starts_zeroed: bool = False,
) -> Promote | Wait | Refuse:
    """Decide whether the node that owns the group may mount the disk.

    ``forced`` means that an administrator has chosen the node in the set. ``is_new`` means that the mirror has never
    had a file system. ``starts_zeroed`` means that both disks read as zeros until DRBD writes to them.
    """
    if not in_sync:
        return _first_promotion(state, is_new=is_new, starts_zeroed=starts_zeroed)
    if node not in in_sync:
        return Refuse("is out of sync")
    if forced and state.disk is not Disk.MISSING:
        return Promote(alone=True, force=state.disk not in (Disk.UP_TO_DATE, Disk.CONSISTENT))
    if problem := disk_problem(state.disk, trust, only_member=len(in_sync) == 1):
        return Refuse(problem)
    return Promote(alone=not state.mirrored or state.peer_primary)


def _first_promotion(state: DrbdState, *, is_new: bool, starts_zeroed: bool) -> Promote | Wait | Refuse:
    """Decide without a set: for a new mirror, in a rebuilt cluster, and after forced quorum."""
    if state.link is not Link.CONNECTED or state.peer_primary or state.peer_disk in (Disk.MISSING, Disk.UNKNOWN):
        return Wait("the two disks must be compared first, and they are not connected")
    if state.disk is Disk.UP_TO_DATE:
        return Promote(alone=False)
    if state.disk is state.peer_disk is Disk.INCONSISTENT:
        skip_sync = starts_zeroed and not state.resyncing
        return Promote(alone=False, force=True, skip_sync=skip_sync) if is_new else BOTH_BLANK
    return Wait("the other disk is newer, and is being copied to this one")
