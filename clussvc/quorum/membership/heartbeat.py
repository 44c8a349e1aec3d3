"""Heartbeats, leases and failure detection (rules R2 and R3): the arithmetic that prevents split brain.

The C extension (``clussvc/system/native``) sends, receives and timestamps heartbeats, and stays on time while the
interpreter is busy. This module interprets them.

**Lease renewal.** Every heartbeat acknowledges the last sequence number received from each peer. A node's lease from a
peer runs for ``lease_ms`` from the moment it *sent* the acknowledged heartbeat, on its own clock. No network delay can
make the lease last longer than the peer assumes.

**Silence** is time without a heartbeat from a node. Every heartbeat reports how long other nodes have been silent at
the sender. The receiver converts that into an interval on its own clock in which the sender certainly received nothing.
The interval starts no later than the arrival time minus the reported silence. It lasts at least until the receiver sent
the newest heartbeat that the report acknowledges, because the report was written after that heartbeat arrived. This
makes reports from different times comparable. A node may be declared down once it has been silent at a majority of the
voters *simultaneously* for a lease plus the release budget. Silences that do not overlap prove nothing: the node may
have kept its majority through one voter and then through another.

Proof: let M be such a majority and [s, e] the common silence. Every lease that a member of M gave the node ends before
s + lease, because the acknowledged heartbeat was sent before s. Any majority of the node's own shares a voter with M,
so by s + lease the node knows that it has lost quorum, and by s + lease + budget <= e it has terminated all resources.
A lost lease ends the incarnation, so no late message revives it. The argument depends only on the rates of the clocks.

A node may *withhold* its acknowledgements from a peer that is being excluded. Such heartbeats give the peer no lease,
so they do not end its silence either, and the proof is the same as if they were lost.

Three rules limit where a silence can start:

* Not before the reporter's current process started, nor before it began tracking the node. A restarted reporter may
  have given leases before the restart, and a node that was dropped from tracking may still hold one.
* Not before the deciding node has read the admission of the current incarnation from the log. An older silence proves
  nothing about the new incarnation's leases: a node that was silent, returned and was admitted could otherwise be
  declared down for its earlier absence while it runs resources.
* Not before the deciding node has read the last change of a vote. The node may have acted under the voters of two
  changes ago until then, and their majorities need not overlap with today's.

With a quorum disk, only the owner grants leases, through heartbeats with the ``grants`` flag, and only the owner's
silences count; see :mod:`clussvc.quorum.membership.failure_quorum`. Both kinds of lease are always tracked, so neither
starts empty when the quorum changes. :mod:`clussvc.quorum.lease` selects the one that applies.

This failure detector uses fixed timeouts and direct heartbeats between all nodes, not gossip or phi accrual. In a
network partition, a side without quorum loses its lease before the other side declares it down.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Set
from dataclasses import dataclass, replace
from enum import IntFlag
from heapq import heappush, heappushpop
from typing import NamedTuple

from clussvc.model.hot_values import hot_value
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MIN
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault, NodePhase

OTHER_NODES = NodeId(0)
"""The node of the last report in a short heartbeat. That report is a summary: every node without a report of its own
has been silent for at most its ``silent_ms``. It is never evidence of a silence (docs/decisions/heartbeats.md).
"""


REPORT_MODULUS = 2**32
"""A report has only the low 32 bits of a boot number and of a sequence number (docs/decisions/counters.md)."""
_REPORTED_WILL = REPORT_MODULUS - 1
_SILENT_MS_MAX = 2**32 - 1
"""A longer silence is reported as this one."""


class PeerReport(NamedTuple):
    """A heartbeat's report on one other node. A tuple for speed, since a heartbeat may have one for every node."""

    node: NodeId
    boot: int
    seq: int
    """The low bits of the newest sequence number received from that boot; 0 if there is none."""
    silent_ms: int
    """Time since that heartbeat, or since the reporter began tracking the node."""


class NoteFlag(IntFlag):
    """What a heartbeat's sender states about a peer. The values are sent as they are."""

    WITHHELD = 1
    """The sender does not acknowledge the peer's heartbeats, so its report on the peer shows a silence."""
    EXCLUDED = 2
    """The sender coordinates, and asks all nodes to withhold their acknowledgements from this incarnation."""
    ENDED = 4
    """The sender has read in the log that this incarnation has ended."""
    HEARTBEATS_IN = 8
    """The peer's heartbeats do not reach the sender."""
    HEARTBEATS_OUT = 16
    CONNECTION_IN = 32
    """The peer's TCP connection to the sender fails."""
    CONNECTION_OUT = 64
    RELEASED = 128
    """The peer says that it runs nothing. This is for the status of nodes that do not hear it, and proves nothing."""


class PeerNote(NamedTuple):
    """A heartbeat's note on one other node. A healthy cluster sends none."""

    node: NodeId
    flags: int
    incarnation: int


NOTES_MAX = 32
LEVEL_IN_FLAGS_MAX = 3
"""The highest level that fits into the flags of a heartbeat; see ``heartbeat_core.h``."""


@hot_value
class Heartbeat:
    """One heartbeat datagram, sent to all peers and authenticated by the C extension."""

    sender: NodeId
    boot: int
    seq: int
    incarnation: int
    phase: NodePhase
    attempt: int
    """Number of this boot's open admission request; 0 if there is none."""
    index: int
    """The log index that the sender has applied."""
    voters_version: int
    reports: tuple[PeerReport, ...]
    grants: bool = False
    """Whether the sender owned the quorum disk when it sent this. With a quorum disk, no other node grants leases."""
    healthy: bool = False
    """Whether the sender's log has a leader and its disk is writable; see :mod:`clussvc.quorum.membership.node_health`.
    """
    fault: HealthFault = HealthFault.NONE
    level: int = 0
    """The highest functional level that the sender's release supports; see :mod:`clussvc.model.levels`.

    Release 0.5.0 announces ``LEVEL_IN_FLAGS_MAX`` until it has heard all its peers. A last will announces 0.
    """
    notes: tuple[PeerNote, ...] = ()

    def may_support(self, level: int) -> bool:
        """Return False if the heartbeat proves that the sender's release does not support this functional level."""
        if self.level >= level:
            return True
        is_understated = self.level == LEVEL_IN_FLAGS_MAX and not all(report.seq for report in self.reports)
        return is_understated and level <= LEVEL_MIN

    def receives(self, node: NodeId, within_ms: int) -> bool:
        """Return whether the sender reports a heartbeat from ``node`` that is at most this old."""
        for report in self.reports:
            if report.node in (node, OTHER_NODES):
                return report.seq > 0 and report.silent_ms <= within_ms
        return False


@hot_value
class ReceivedHeartbeat:
    """A peer's heartbeat with its timestamps, in milliseconds of this node's boot-time clock."""

    heartbeat: Heartbeat
    received_ms: int
    acknowledged_ms: int | None
    """When this node sent the newest heartbeat that the peer acknowledges; None if unknown."""
    withheld: bool = False
    """Whether this node will never acknowledge it."""


def remembered_later_boot(received: ReceivedHeartbeat, node: NodeId, *, boot: int, seq: int, quiet_ms: int) -> int:
    """Return a later boot of ``node`` that the sender remembers, or 0 if there is none.

    ``boot`` and ``seq`` identify the node's newest heartbeat. If a peer remembers a later one, either the node was
    reverted to an earlier state or a clone of the machine is running. To rule out a clone, the later boot counts only
    after it has been silent at the sender for ``quiet_ms``.
    """
    if received.acknowledged_ms is not None:
        return 0
    report = next((report for report in received.heartbeat.reports if report.node == node), None)
    if report is None or not report.seq or report.silent_ms < quiet_ms:
        return 0
    # Boot numbers jump by any amount while they follow the clock, which they do only below the modulus.
    remembered = report.boot if boot < REPORT_MODULUS else _nearest(report.boot, boot)
    is_later = remembered > boot or (remembered == boot and _reports_later_seq(report, seq))
    return remembered if is_later else 0


def _reports_later_seq(report: PeerReport, seq: int) -> bool:
    """Return whether a report is certainly about a later heartbeat of the same boot than number ``seq``."""
    if report.seq > seq or report.seq == _REPORTED_WILL:
        return True
    # A capped silence may have lasted for any number of heartbeats. A shorter one is far from half the modulus.
    return report.silent_ms < _SILENT_MS_MAX and _nearest(report.seq, seq) > seq


def _nearest(low_bits: int, known: int) -> int:
    """Return the number with these low bits that is closest to ``known``."""
    half = REPORT_MODULUS // 2
    return known + (low_bits - known + half) % REPORT_MODULUS - half


@dataclass(slots=True)
class _Peer:
    """State of one peer. ``quiet_from_ms`` is the start of its current silence."""

    quiet_from_ms: int
    unacknowledged_from_ms: int
    """The start of the silence that counts for rule R3, which withheld heartbeats do not end."""
    ever_received: bool = False
    boot: int = 0
    boot_from_ms: int = 0
    """When the first heartbeat of this boot arrived."""
    seq: int = 0
    lease_until_ms: int = -1
    granted_until_ms: int = -1
    """Expiry of the lease that the peer granted as owner of the quorum disk."""
    last: Heartbeat | None = None
    silences: dict[NodeId, tuple[int, int]] | None = None
    """For each third node, the interval on our clock in which this peer certainly received nothing from it."""


class HeartbeatTable:
    """Table of everything that one node knows from heartbeats. Times are milliseconds of its boot-time clock."""

    def __init__(self, *, node: NodeId, timing: Timing) -> None:
        self._node = node
        self._last_grant_ms = -1
        self._votes_changed_ms = 0
        self._timing = timing
        self._peers: dict[NodeId, _Peer] = {}
        self._admitted: dict[NodeId, tuple[int, int]] = {}
        """The incarnation of each node, and when this node read it from the log."""
        self._majority_until_ms: dict[frozenset[NodeId], int] = {}
        """Cached quorum expiry for each voter set. It is cleared whenever a lease changes or a peer is removed."""

    def set_timing(self, timing: Timing) -> None:
        """Switch to another timing profile. Existing leases keep their expiry times."""
        self._timing = timing

    def set_peers(self, peers: Collection[NodeId], now_ms: int) -> None:
        """Track exactly these peers. Nothing is assumed about a new peer's past."""
        for node in [node for node in self._peers if node not in peers]:
            del self._peers[node]
            self._majority_until_ms.clear()
        for node in [node for node in self._admitted if node not in peers]:
            del self._admitted[node]
        added = [node for node in peers if node not in self._peers]
        for peer in self._peers.values() if added else ():
            if peer.last is not None:
                # An earlier summary does not cover the new peers.
                reports = tuple(each for each in peer.last.reports if each.node != OTHER_NODES)
                peer.last = replace(peer.last, reports=reports)
        for node in added:
            self._peers[node] = _Peer(quiet_from_ms=now_ms, unacknowledged_from_ms=now_ms)

    def resume(self, leases_until_ms: Mapping[NodeId, int]) -> None:
        """Restore the leases of the previous process after an in-place restart."""
        for node, until_ms in leases_until_ms.items():
            self._peers[node].lease_until_ms = until_ms
        self._majority_until_ms.clear()

    def record_incarnation(self, node: NodeId, incarnation: int, now_ms: int) -> None:
        """Record a node's incarnation from the log. Earlier silence does not count against a new incarnation."""
        if self._admitted.get(node, (-1, 0))[0] != incarnation:
            self._admitted[node] = incarnation, now_ms

    def record_vote_change(self, now_ms: int) -> None:
        """Record that a node has gained or lost its vote. Earlier silence counts against no node."""
        self._votes_changed_ms = now_ms

    # --- receiving ----------------------------------------------------------------------------------------------------

    def record(self, received: ReceivedHeartbeat) -> bool:
        """Record a heartbeat. Return False if it was ignored because its sender is unknown or it is out of date."""
        heartbeat = received.heartbeat
        peer = self._peers.get(heartbeat.sender)
        if peer is None or (heartbeat.boot, heartbeat.seq) <= (peer.boot, peer.seq):
            return False
        if heartbeat.phase is NodePhase.STOPPED:
            # A last will is not a sign of life: it neither ends a silence nor gives a lease.
            peer.boot, peer.seq, peer.last = heartbeat.boot, heartbeat.seq, heartbeat
            return True
        if heartbeat.boot != peer.boot:
            peer.boot_from_ms = received.received_ms
        peer.boot, peer.seq = heartbeat.boot, heartbeat.seq
        peer.ever_received = True
        if received.received_ms > peer.quiet_from_ms:
            peer.quiet_from_ms = received.received_ms
        if not received.withheld:
            peer.unacknowledged_from_ms = peer.quiet_from_ms
        peer.last = heartbeat
        self._extend_lease(peer, received)
        self._record_silences(peer, received)
        return True

    def _extend_lease(self, peer: _Peer, received: ReceivedHeartbeat) -> None:
        """Extend the lease from a peer, and its grant if it owns the quorum disk."""
        if received.heartbeat.grants:
            self._last_grant_ms = max(self._last_grant_ms, received.received_ms)
        if received.acknowledged_ms is None:
            return
        until_ms = received.acknowledged_ms + self._timing.lease_ms
        peer.lease_until_ms = max(peer.lease_until_ms, until_ms)
        self._majority_until_ms.clear()
        if received.heartbeat.grants:
            peer.granted_until_ms = max(peer.granted_until_ms, until_ms)

    def _record_silences(self, peer: _Peer, received: ReceivedHeartbeat) -> None:
        if received.acknowledged_ms is None:
            # Without an acknowledgement the report could be arbitrarily old.
            peer.silences = None
            return
        received_ms, end_ms = received.received_ms, received.acknowledged_ms
        peer.silences = silences = {}
        for node, _, _, silent_ms in received.heartbeat.reports:
            if received_ms - silent_ms < end_ms and node != OTHER_NODES:
                silences[node] = received_ms - silent_ms, end_ms

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def peers(self) -> Set[NodeId]:
        """The tracked nodes."""
        return self._peers.keys()

    def unheard_ms(self, node: NodeId, now_ms: int) -> int:
        """Return the time since a peer's last heartbeat, or since tracking began. Return 0 for an unknown node."""
        peer = self._peers.get(node)
        return now_ms - peer.quiet_from_ms if peer else 0

    def unheard(self, least_ms: int, now_ms: int) -> list[NodeId]:
        """Return the peers from which this node has received no heartbeat for ``least_ms``."""
        return [node for node, peer in self._peers.items() if now_ms - peer.quiet_from_ms >= least_ms]

    def recent(self, within_ms: int, now_ms: int) -> dict[NodeId, Heartbeat]:
        """Return the newest heartbeat of each running peer that has been silent for at most this long."""
        return {
            node: peer.last
            for node, peer in self._peers.items()
            if peer.last is not None and now_ms - peer.quiet_from_ms <= within_ms
            if peer.last.phase is not NodePhase.STOPPED
        }

    def is_missing(self, node: NodeId, now_ms: int) -> bool:
        """Return whether a peer has been silent for twice the detection time, and no reachable peer hears it either.

        This is for display. Unlike a common silence, it proves nothing about the peer's lease.
        """
        limit_ms = self._timing.down_after_ms()
        if self.unheard_ms(node, now_ms) <= 2 * limit_ms:
            return False
        recent = (peer.last for peer in self._peers.values() if now_ms - peer.quiet_from_ms <= limit_ms)
        return not any(each is not None and each.receives(node, limit_ms) for each in recent)

    def last(self, node: NodeId) -> Heartbeat | None:
        """Return the newest heartbeat of a peer."""
        peer = self._peers.get(node)
        return peer.last if peer else None

    def silent_ms(self, node: NodeId, now_ms: int) -> int | None:
        """Return how long a peer has been silent, or None if this process has never received its heartbeat."""
        peer = self._peers.get(node)
        return now_ms - peer.quiet_from_ms if peer and peer.ever_received else None

    def quiet_from_ms(self, node: NodeId) -> int | None:
        """Return when a peer's current silence began, or None if this process has never received its heartbeat."""
        peer = self._peers.get(node)
        return peer.quiet_from_ms if peer and peer.ever_received else None

    def boot_received_ms(self, node: NodeId, now_ms: int) -> int | None:
        """Return the time since the first heartbeat of a peer's current boot, or None if there has been no
        heartbeat.
        """
        peer = self._peers.get(node)
        return now_ms - peer.boot_from_ms if peer and peer.ever_received else None

    def lease_until_ms(self, node: NodeId) -> int:
        """Return the expiry of the lease from a peer, or -1 if there never was one."""
        peer = self._peers.get(node)
        return peer.lease_until_ms if peer else -1

    def quorum_until_ms(self, voters: frozenset[NodeId], now_ms: int) -> int:
        """Return until when this node has quorum without further heartbeats. A time up to ``now_ms`` means no quorum.

        A sole voter gets one lease at a time, so that the deadman timers of its monitors still work.
        """
        until_ms = self._majority_until_ms.get(voters)
        if until_ms is not None:
            return until_ms
        if not voters:
            return -1
        votes = len(voters) // 2 + (self._node not in voters)
        if votes == 0:
            return now_ms + self._timing.lease_ms
        ends = sorted([peer.lease_until_ms for node, peer in self._peers.items() if node in voters])
        until_ms = self._majority_until_ms[voters] = ends[-votes] if len(ends) >= votes else -1
        return until_ms

    def granted_by_ms(self, node: NodeId) -> int:
        """Return the expiry of the lease that a peer granted as quorum disk owner, or -1 if there never was one."""
        peer = self._peers.get(node)
        return peer.granted_until_ms if peer else -1

    def granted_until_ms(self) -> int:
        """Return the latest expiry of any lease granted by a quorum disk owner, or -1 if there is none."""
        return max((peer.granted_until_ms for peer in self._peers.values()), default=-1)

    @property
    def last_grant_ms(self) -> int:
        """When the last heartbeat of a quorum disk owner arrived; -1 if none has."""
        return self._last_grant_ms

    def forget_grants(self) -> None:
        """Discard all leases granted by quorum disk owners."""
        for peer in self._peers.values():
            peer.granted_until_ms = -1

    def votes_held(self, voters: frozenset[NodeId], now_ms: int) -> int:
        """Return the number of voters whose leases are valid, including this node's own vote."""
        return sum(1 for voter in voters if voter == self._node or self.lease_until_ms(voter) > now_ms)

    def suspects(self, least_ms: int, now_ms: int) -> set[NodeId]:
        """Return the nodes that have been silent for ``least_ms`` here or at any peer.

        No other node can have a common silence of that length.
        """
        found = set()
        for node, peer in self._peers.items():
            if now_ms - peer.unacknowledged_from_ms >= least_ms:
                found.add(node)
            for other, (start, end) in peer.silences.items() if peer.silences else ():
                if end - start >= least_ms:
                    found.add(other)
        return found

    def common_silence_ms(
        self,
        node: NodeId,
        voters: frozenset[NodeId],
        now_ms: int,
        *,
        newborn_grace_ms: int,
        blocking: bool = False,
    ) -> int:
        """Return how long ``node`` has been silent at a majority of the voters simultaneously, or 0.

        With ``blocking``, just enough voters count that the rest are not a majority, which suffices to end the node's
        quorum. Only silence since the node's current incarnation was read from the log counts. If this process has
        never received the node's heartbeat, its silence starts ``newborn_grace_ms`` later, to give nodes time to appear
        when the whole cluster starts.
        """
        needed = len(voters) // 2 + 1
        needed = len(voters) - needed + 1 if blocking else needed
        since_ms = max(self._admitted.get(node, (0, 0))[1], self._votes_changed_ms)
        intervals = [
            (max(start, since_ms), end)
            for start, end in self._silence_intervals(node, voters, now_ms, newborn_grace_ms)
            if end > since_ms
        ]
        best = 0
        latest_ends: list[int] = []
        """A heap of the ``needed`` latest ends among the intervals that have begun."""
        for start, end in sorted(intervals):
            (heappush if len(latest_ends) < needed else heappushpop)(latest_ends, end)
            if len(latest_ends) == needed:
                best = max(best, latest_ends[0] - start)
        return best

    def _silence_intervals(
        self, node: NodeId, voters: frozenset[NodeId], now_ms: int, newborn_grace_ms: int
    ) -> Iterable[tuple[int, int]]:
        for voter in voters:
            if voter == node:
                continue
            if voter == self._node:
                peer = self._peers.get(node)
                if peer is not None:
                    yield peer.unacknowledged_from_ms + (0 if peer.ever_received else newborn_grace_ms), now_ms
                continue
            reporter = self._peers.get(voter)
            if reporter and reporter.silences and node in reporter.silences:
                yield reporter.silences[node]
