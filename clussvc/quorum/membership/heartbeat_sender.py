"""Heartbeat sender control: what this node's heartbeats contain, and when one must be sent immediately.

The native sender thread keeps sending on its own for one lease. The core renews the payload once per interval, and
immediately when it changes. It also selects which heartbeats wake the core: a coordinator must notice silences, and any
node needs every heartbeat while its own lease is short.

When a node has been silent long enough to be declared down, the coordinator asks the others to send their reports
immediately (a *probe*).

Each node announces the version of the voters and timing that it uses. After a change to a faster timing it keeps
announcing the old version until all longer leases have expired, so that it is not declared down too early (rule R3).
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.hot_values import hot_value
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat import HeartbeatTable, PeerNote

PROBE_AFTER_MS = 2
"""Delay between the silence limit and the probe. Network latency makes the peers' silences start slightly earlier or
later.
"""

FRESH_ROUNDS = 3
"""Number of probe rounds that fully refresh the leases. The first renews this node's lease and the second the peers'
leases. By the third, both renewals have arrived.
"""


@hot_value
class SendHeartbeats:
    """Send heartbeats with this content to every peer on every network until ``until_ms``.

    The sender thread continues on its own until then. A briefly delayed core therefore does not make the node look
    dead, but a core that is stuck for a whole lease does.
    """

    until_ms: int
    grants_until_ms: int
    """Until when the heartbeats grant leases, because this node owns the quorum disk; 0 if it does not."""
    interval_ms: int
    incarnation: int
    phase: NodePhase
    attempt: int
    """Number of this boot's open admission request; 0 if there is none."""
    index: int
    voters_version: int
    healthy: bool = False
    """Whether other nodes may rely on this one to continue without them."""
    fault: HealthFault = HealthFault.NONE
    """This node's health fault."""
    suppressed: bool = False
    """Send nothing although the core is alive: the node has withdrawn and is waiting to be declared down."""
    notes: tuple[PeerNote, ...] = ()
    at_once: bool
    """Send a heartbeat immediately, because something has changed."""
    probe: bool
    """Ask the peers to reply immediately, because their next reports decide whether a silent node is down."""
    watched: tuple[NodeId, ...]
    """The peers whose silence must wake the core once it has lasted ``watch_ms``."""
    watch_ms: int
    """0 means that every heartbeat wakes the core; a negative value means that no silence does."""


@hot_value
class HeartbeatPayload:
    """The heartbeat fields whose changes are sent immediately."""

    phase: NodePhase
    attempt: int
    incarnation: int
    voters_version: int
    grants: bool
    healthy: bool
    fault: HealthFault
    suppressed: bool
    notes: tuple[PeerNote, ...] = ()


class HeartbeatSender:
    """Decides when to update the native sender thread. Times are on the node's own clock."""

    def __init__(self, now_ms: int) -> None:
        self.next_ms = now_ms
        """When the sender thread needs its next update."""
        self.next_probe_ms: int | None = None
        """When a watched silence reaches the time for the next probe."""
        self._last_payload: HeartbeatPayload | None = None
        self._grants_until_ms = 0
        """The disk lease expiry last passed to the sender thread."""
        self._watching: tuple[tuple[NodeId, ...], int] = (), 0
        self._probed_ms = now_ms
        self._peer_returned = False
        self._fresh_until_ms, self._fresh_rounds = now_ms, 0
        self._pinned_interval = 0, now_ms
        self._pinned_version: tuple[int, int] = (0, -1)
        """A version to announce although a later one has been read, and until when."""

    # --- the version of voters and timing ---------------------------------------------------------------------------

    def pin_version(self, version: int, until_ms: int) -> None:
        """Keep announcing ``version`` until ``until_ms``."""
        self._pinned_version = version, max(self._pinned_version[1], until_ms)

    def version(self, config: Config | None, *, settled: bool, now_ms: int) -> int:
        """Return the version to announce. ``settled`` is true if the node relies on the current quorum alone."""
        version, until_ms = self._pinned_version
        if now_ms < until_ms:
            return version
        if config is None:
            return 0
        return config.voters_version if settled else config.settling_version - 1

    # --- the payload --------------------------------------------------------------------------------------------------

    def pin_interval(self, interval_ms: int, until_ms: int, now_ms: int) -> None:
        """Send at least every ``interval_ms`` until ``until_ms``, regardless of the timing profile."""
        if now_ms < self._pinned_interval[1]:
            # Leases from before an earlier change may still be running.
            interval_ms, until_ms = min(interval_ms, self._pinned_interval[0]), max(until_ms, self._pinned_interval[1])
        self._pinned_interval = interval_ms, until_ms

    def refresh_leases(self, timing: Timing, now_ms: int) -> bool:
        """Probe the peers rapidly for a while. Return whether the leases in both directions are now at their
        maximum.
        """
        if now_ms >= self._fresh_until_ms:
            self._fresh_rounds = 0
        self._fresh_until_ms = now_ms + 2 * timing.heartbeat_interval_ms
        return self._fresh_rounds >= FRESH_ROUNDS

    def peer_returned(self) -> None:
        """Note the first heartbeat of a peer after a silence.

        If the lease is short or lost, the next heartbeat is an immediate probe. Both nodes then have their leases
        after one round trip, instead of two intervals.
        """
        self._peer_returned = True

    def next_action(
        self,
        payload: HeartbeatPayload,
        *,
        index: int,
        grants_until_ms: int,
        lease_until_ms: int,
        watched: tuple[NodeId, ...],
        table: HeartbeatTable,
        timing: Timing,
        now_ms: int,
    ) -> SendHeartbeats | None:
        """Return an update for the sender thread if one is due. ``watched`` are the nodes that this one may declare
        down.
        """
        # A process that starts as MEMBER was restarted in place, and has only the rest of a lease.
        resumes = self._last_payload is None and payload.phase is NodePhase.MEMBER
        self.next_probe_ms = None
        probe = (bool(watched) and self._probe(watched, table, timing, now_ms)) or resumes
        if self._peer_returned:
            probe, self._peer_returned = probe or lease_until_ms - now_ms <= short_lease_ms(timing), False
        if self.next_ms <= now_ms < self._fresh_until_ms:
            probe, self._fresh_rounds = True, self._fresh_rounds + 1
        watch_ms = timing.lease_ms if watched else -1
        if payload.phase is not NodePhase.MEMBER or lease_until_ms - now_ms <= short_lease_ms(timing):
            # Every heartbeat matters while joining and when the lease is about to expire. Otherwise the regular ticks
            # are enough.
            watch_ms = 0
        watching = (watched, watch_ms)
        changed = payload != self._last_payload
        # A disk lease can be shorter than the interval, and no heartbeat may be sent in a gap between two of them.
        prolonged = grants_until_ms > self._grants_until_ms and self._grants_until_ms <= self.next_ms
        if not (changed or probe or prolonged or watching != self._watching or now_ms >= self.next_ms):
            return None
        self._last_payload, self._watching, self._grants_until_ms = payload, watching, grants_until_ms
        interval_ms = timing.heartbeat_interval_ms // (10 if now_ms < self._fresh_until_ms else 1)
        if now_ms < self._pinned_interval[1]:
            interval_ms = min(interval_ms, self._pinned_interval[0])
        self.next_ms = now_ms + interval_ms
        return SendHeartbeats(
            until_ms=now_ms + timing.lease_ms,
            grants_until_ms=grants_until_ms,
            interval_ms=interval_ms,
            incarnation=payload.incarnation,
            phase=payload.phase,
            attempt=payload.attempt,
            index=index,
            voters_version=payload.voters_version,
            healthy=payload.healthy,
            fault=payload.fault,
            suppressed=payload.suppressed,
            notes=payload.notes,
            at_once=changed or probe,
            probe=probe,
            watched=watched,
            watch_ms=watch_ms,
        )

    def _probe(self, watched: tuple[NodeId, ...], table: HeartbeatTable, timing: Timing, now_ms: int) -> bool:
        """Return whether to probe the peers, because a watched node has been silent long enough to be declared down.

        The silence may have started slightly later at other nodes, so the probe is repeated at doubling intervals until
        the regular heartbeats take over.
        """
        limit_ms = timing.down_after_ms() + PROBE_AFTER_MS
        due = False
        for node in watched:
            quiet_ms = table.quiet_from_ms(node)
            if quiet_ms is None:
                continue
            step_ms = 0
            while (at_ms := quiet_ms + limit_ms + step_ms) <= now_ms and step_ms < 1_000:
                due = due or at_ms > self._probed_ms
                step_ms = max(PROBE_AFTER_MS, 2 * step_ms)
            if step_ms <= timing.heartbeat_interval_ms and at_ms > now_ms:
                self.next_probe_ms = min(self.next_probe_ms or at_ms, at_ms)
        if due:
            self._probed_ms = now_ms
        return due


def returned_after_ms(timing: Timing) -> int:
    """Return the silence after which a peer's next heartbeat counts as a return. A shorter one costs no lease."""
    return 3 * timing.heartbeat_interval_ms


def short_lease_ms(timing: Timing) -> int:
    """Return the remaining lease time that indicates a delay. A healthy lease is never this short at a tick."""
    return 5 * timing.heartbeat_interval_ms // 2
