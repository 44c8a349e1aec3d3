"""Timing measurements in the core: stall reports, and this node's part in the timing profile ``auto``.

The decisions are made in :mod:`clussvc.quorum.membership.adaptive`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.core.actions import UseTiming
from clussvc.core.context import NodeContext
from clussvc.core.quorum import QuorumState
from clussvc.groups.owner.exposure import UnsuspendableGroups, is_standby, slow_group_without_wait
from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.timing import LateHeartbeat, SlowRoundTrip, StalledFor
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.objects.nodes import Node
from clussvc.model.settings import AUTO_START_MS, auto_timing, base_timing
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.adaptive.delays import Delay
from clussvc.quorum.membership.adaptive.meter import DelayMeter
from clussvc.quorum.membership.adaptive.stalls import StallLog, describe_stall
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat
from clussvc.quorum.membership.round_trips import round_trip_ms
from clussvc.state.nodes.lease_policy import (
    HARMLESS_MS,
    STEPS_MS,
    LeaseNeed,
    limited,
    need_for_processes,
    need_for_quorum_disk,
    need_for_slow_disk,
    need_for_trial_decision,
    need_for_witness,
    wanted_lease,
)
from clussvc.state.updates import ReportLeaseNeed, ReportStall

REVIEW_MS: Final = 250
"""How often the need is compared with the configuration while no new delay is measured."""

LOG_STUCK_MS: Final = 1_000
"""How long a longer lease may take to be committed before this node lengthens its own Raft timeouts."""

RELEASE_REPORT_MS: Final = 1_000
"""How long after a delay and the release budget a monitor may still report that it could not suspend a group."""

DISK_PROBE_MS: Final = 6_000
"""How long the health probe may take to replace a sync time that includes a stall."""


class TimingMonitor:
    """Measures this node's delays and reports them through the replicated log."""

    def __init__(self, context: NodeContext, quorum: QuorumState, unsuspendable: UnsuspendableGroups) -> None:
        self._context = context
        self._quorum = quorum
        self._unsuspendable = unsuspendable
        self._threat: Delay | None = None
        """The longest delay that has just used up a part of this node's own lease."""
        self._pause: Delay | None = None
        """The latest pause of this node or of its network."""
        self.stalls = StallLog()
        self._meter: DelayMeter | None = None
        """None unless the profile is ``auto`` and this node knows its entry in the configuration."""
        self._was_member = False
        """Start-up keeps the service busy, so stalls count only from the first admission."""
        self._late: tuple[int, int] = 0, 0
        """When the latest delayed tick was due, and when the core got to it."""
        self._review_ms = 0
        self._stable: tuple[object, int] = None, 0
        """The timing and the nodes that are up, and since when they have been the same."""
        self._witness_ms = 0
        """The duration of the previous check of the witness."""
        self._paused_trial_ms = 0
        """The duration of a trial decision that included a pause. Checks repeat it until the next trial."""
        self._short_from_ms: int | None = None
        self._raft_lease_ms = 0
        """The lease whose Raft timeouts this node uses ahead of the log; 0 if it uses the configured ones."""

    @property
    def adapting(self) -> bool:
        """Whether heartbeats are to be measured."""
        return self._meter is not None

    @property
    def stalled_from_ms(self) -> int | None:
        """When the stall began from which this node has just woken up; None if it has not."""
        (due_ms, woken_ms), timing = self._late, self._context.timing
        is_stall = woken_ms - due_ms >= base_timing(timing.profile).lease_ms // 2
        return due_ms if is_stall and self._context.now_ms - woken_ms <= timing.heartbeat_interval_ms else None

    # --- measuring ----------------------------------------------------------------------------------------------------

    def measure_tick(self, due_ms: int) -> None:
        """Measure how late the core is for the heartbeat renewal that was due at ``due_ms``."""
        context = self._context
        late_ms = context.now_ms - due_ms
        # Several events may be handled before the heartbeat is renewed.
        if late_ms > 0 and self._was_member and due_ms != self._late[0]:
            self._late = due_ms, context.now_ms
            self.stalls.record(late_ms, context.timing, context.now_ms)
            if self._meter is not None and late_ms > HARMLESS_MS:
                stall = Delay(length_ms=late_ms, ended_ms=context.now_ms, because=StalledFor(stall_ms=late_ms))
                self._record(self._meter, stall, node=context.node)

    def measure_heartbeat(self, received: ReceivedHeartbeat, silent_ms: int | None) -> None:
        """Measure the gap before a heartbeat and its round-trip time. Call this before the table records it."""
        if self._meter is None or silent_ms is None:
            return
        context, heartbeat = self._context, received.heartbeat
        late_ms = silent_ms - context.timing.heartbeat_interval_ms
        unanswered_ms = 0 if received.acknowledged_ms is None else received.received_ms - received.acknowledged_ms
        trip_ms = round_trip_ms(received, context.node) or 0 if unanswered_ms > HARMLESS_MS else 0
        if trip_ms <= HARMLESS_MS:
            self._meter.fast_round_trip(heartbeat.sender)
            if late_ms <= HARMLESS_MS:
                return
        last, config = context.table.last(heartbeat.sender), context.config
        assert config is not None
        # A node that has restarted, is starting or has withdrawn is silent for reasons of its own.
        if last is None or last.boot != heartbeat.boot or last.seq >= heartbeat.seq:
            return
        if last.phase in (NodePhase.STARTING, NodePhase.STOPPED) or last.fault is not HealthFault.NONE:
            return
        if heartbeat.phase is NodePhase.STOPPED or not last.incarnation:
            return
        peer = config.node_name(heartbeat.sender)
        if trip_ms > HARMLESS_MS:
            assert received.acknowledged_ms is not None
            because: Fact = SlowRoundTrip(peer=peer, trip_ms=trip_ms)
            # Date it by its start, so that a repeated acknowledgement is no second round trip.
            trip = Delay(length_ms=trip_ms, ended_ms=received.acknowledged_ms + trip_ms, because=because)
            self._meter.slow_round_trip(heartbeat.sender, trip)
            self._review_ms = 0
        # A peer with an older version may still send at the rate of a slower timing.
        if late_ms > HARMLESS_MS and last.voters_version >= config.timing_version:
            because = LateHeartbeat(peer=peer, late_ms=late_ms)
            gap = Delay(length_ms=late_ms, ended_ms=received.received_ms, because=because)
            self._record(self._meter, gap, node=context.node if self._is_own(gap) else heartbeat.sender)

    def _is_own(self, gap: Delay) -> bool:
        """Return whether this node's lease went without renewal while a peer was silent."""
        if self._pause is not None and abs(gap.began_ms - self._pause.began_ms) < self._pause.length_ms:
            # The first peer that returned may already have renewed it.
            return True
        until_ms = self._quorum.until_ms(gap.ended_ms)
        lease_ms = base_timing(self._context.timing.profile).lease_ms
        return until_ms <= gap.ended_ms or until_ms - lease_ms <= gap.began_ms

    def _record(self, meter: DelayMeter, delay: Delay, *, node: NodeId) -> None:
        """Record a delay that has used up a part of the lease of ``node``."""
        context, config = self._context, self._context.config
        assert config is not None
        self._review_ms = 0
        if not delay.is_pause or not is_standby(config, node):
            meter.delayed(delay)
        if node != context.node:
            return
        if delay.is_pause:
            self._pause = delay
        if meter.is_relevant(delay) and (self._threat is None or delay.length_ms > self._threat.length_ms):
            self._threat = delay

    def _was_paused_within(self, period_ms: int) -> bool:
        return self._pause is not None and self._context.now_ms - self._pause.ended_ms <= period_ms

    def measure_witness(self, response_ms: int, decision_ms: int) -> None:
        """Measure a check of the witness. The faster of two counts, since some checks also connect or write."""
        if not self._was_paused_within(response_ms):
            self._require(need_for_witness(min(response_ms, self._witness_ms)), beyond_ms=STEPS_MS[0])
            self._witness_ms = response_ms
        if self._was_paused_within(decision_ms):
            self._paused_trial_ms = decision_ms
        if decision_ms != self._paused_trial_ms:
            self._require(need_for_trial_decision(decision_ms), beyond_ms=STEPS_MS[0])

    def measure_processes(self, count: int) -> None:
        """Record how many processes a release would have to suspend or kill."""
        self._require(need_for_processes(count), beyond_ms=STEPS_MS[0])

    def measure_quorum_disk(self, renewal_ms: int) -> None:
        """Measure a renewal of the disk lease, unless that lease is fixed and so does not follow the profile."""
        config = self._context.config
        if config is not None and not config.quorum.hold_ms and not self._was_paused_within(renewal_ms):
            # A cluster with a quorum disk never uses less than the starting lease anyway.
            self._require(need_for_quorum_disk(renewal_ms), beyond_ms=AUTO_START_MS)

    def _require(self, need: LeaseNeed, *, beyond_ms: int) -> None:
        if self._meter is not None and need.lease_ms > beyond_ms:
            self._meter.require(need, self._context.now_ms)

    # --- reporting ----------------------------------------------------------------------------------------------------

    def timing_changed(self) -> None:
        """Adopt the context's new timing, whose Raft timeouts replace any that this node chose itself."""
        self._raft_lease_ms, self._short_from_ms, self._review_ms = 0, None, 0
        if not self._context.timing.adaptive:
            self._meter = None
            self._threat = None

    def step(self) -> None:
        """Propose the reports that are due."""
        context, config = self._context, self._context.config
        self._was_member = self._was_member or context.phase is NodePhase.MEMBER
        if context.now_ms < self._review_ms or config is None or (member := context.member) is None:
            return
        self._review_ms = context.now_ms + REVIEW_MS
        self._report_stall(config)
        if not config.timing.adaptive:
            return
        meter = self._meter_for(config, member)
        current_ms = base_timing(config.timing.profile).lease_ms
        self._review_threat(config, meter)
        sync_ms = context.leader.slow_disks.get(context.node)
        if sync_ms and not self._was_paused_within(DISK_PROBE_MS):
            meter.require(need_for_slow_disk(sync_ms), context.now_ms)
        need = meter.need(context.now_ms)
        allowed_ms = limited(config, need).lease_ms
        self._keep_log_working(allowed_ms if allowed_ms > current_ms else 0)
        self._report_need(config, member, need, current_ms)

    def _review_threat(self, config: Config, meter: DelayMeter) -> None:
        """Let the latest delay count if this node has, or turns out to have had, a group that a pause restarts."""
        context, threat = self._context, self._threat
        if threat is None:
            return
        group = self._unsuspendable.find(config, since_ms=threat.began_ms, now_ms=context.now_ms)
        if group is not None:
            meter.threatened(group.name, threat)
        elif former := slow_group_without_wait(config):
            meter.threatened(former.name, threat, awaits_upgrade=True)
        if context.now_ms > threat.ended_ms + context.timing.release_budget_ms + RELEASE_REPORT_MS:
            self._threat = None

    def _meter_for(self, config: Config, member: Node) -> DelayMeter:
        quiet_ms = 1_000 * config.timing_quiet_period_s
        if self._meter is None:
            self._meter = DelayMeter(quiet_ms=quiet_ms)
            known = LeaseNeed(lease_ms=member.needed_lease_ms or AUTO_START_MS, because=member.needed_lease_because)
            # The time before now has not been measured.
            self._meter.require(known, self._context.now_ms)
        self._meter.quiet_ms, self._meter.minimum_ms = quiet_ms, config.minimum_lease_ms
        return self._meter

    def _report_stall(self, config: Config) -> None:
        """Report the pending stall until the log has it. The fixed request id makes a repetition harmless."""
        context, stall = self._context, self.stalls.pending
        if stall is None:
            return
        request = RequestId(f"n{context.node}-{context.boot}-stall-{stall.at_ms}")
        if request in config.recent:
            self.stalls.pending = None
        elif context.phase is NodePhase.MEMBER:
            update = ReportStall(node=context.node, message=describe_stall(context.name, stall))
            context.propose("stall", update, request=request)

    def _keep_log_working(self, needed_ms: int) -> None:
        """Use the Raft timeouts of a needed lease that the log fails to commit. ``needed_ms`` is 0 if there is none.

        A round trip that is too long for the lease also prevents elections. The lease itself is never lengthened here.
        """
        context = self._context
        if not needed_ms:
            self._short_from_ms = None
        elif self._short_from_ms is None:
            self._short_from_ms = context.now_ms
        stuck = self._short_from_ms is not None and context.now_ms - self._short_from_ms >= LOG_STUCK_MS
        lease_ms = needed_ms if stuck else 0
        if lease_ms != self._raft_lease_ms:
            self._raft_lease_ms = lease_ms
            raft = auto_timing(lease_ms) if lease_ms else context.timing
            timing = replace(
                context.timing, raft_heartbeat_ms=raft.raft_heartbeat_ms, raft_election_ms=raft.raft_election_ms
            )
            context.actions.append(UseTiming(timing=timing))

    def _report_need(self, config: Config, member: Node, need: LeaseNeed, current_ms: int) -> None:
        """Report a changed need. The coordinator also reports when the configuration calls for another lease."""
        context = self._context
        state = config.timing, [node.id for node in config.nodes.values() if node.up]
        if state != self._stable[0]:
            self._stable = state, context.now_ms
        due, shorten = need.lease_ms != (member.needed_lease_ms or AUTO_START_MS), False
        if context.leader.here and context.phase is NodePhase.MEMBER:
            wanted_ms = wanted_lease(config).lease_ms
            quiet = context.now_ms - self._stable[1] >= 1_000 * config.timing_quiet_period_s
            shorten = quiet and wanted_ms < current_ms
            due = due or shorten or wanted_ms > current_ms
        if due and (context.phase is NodePhase.MEMBER or need.lease_ms > current_ms):
            update = ReportLeaseNeed(
                node=context.node,
                lease_ms=need.lease_ms,
                because=need.because,
                shorten_at_version=config.voters_version if shorten else 0,
            )
            context.propose("lease need", update)
