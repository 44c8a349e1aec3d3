"""NodeCore: all decisions of one node, as a state machine that turns events into actions.

``handle(event, now_ms, wall_ms) -> actions`` drives it. The core has no clock, thread, socket or file. The service
performs the actions in order and feeds the results back as events, and the simulator runs the same code.

This module dispatches events, starts and ends incarnations, and fixes the order in which the parts run:

================  ======================================================================
``context``       shared state and the queue of actions
``quorum``        the quorum lease, the quorum disk and the witness
``tie_fencing``   fencing as the tie-breaker of two nodes
``unfencing``     reconnecting this node through its fabric fence devices
``peers``         peer addresses, networks and interface reports
``resources``     resource monitors, their reports and the owned groups
``serving``       when groups did not serve although their resources ran
``autonomy``      the instances that run without quorum
``health``        node health and link diagnosis
``disks``         full data directories
``links``         partial network faults: handover and exclusion
``heartbeats``    the heartbeat payload and changes of the timing profile
``timing``        measured delays, stall reports and the profile ``auto``
``coordination``  the log leader's regroup, placement and fencing
``commands``      checks of administrators' commands against live state
``shutdown``      the graceful stop of the node, and its part in a shutdown of the cluster
``outage``        when the node stopped serving, and the report of that
================  ======================================================================

The phases of a node are defined in :mod:`clussvc.quorum.membership.admission`. Invariants:

* Resources are started only in MEMBER, under an assignment read from the log, and while the lease is valid. The lease
  is checked against the current time before every event. Autonomous instances are exempt from all three.
* A NodeUp counts only if the lease has had no gap since this node requested it. The node then cannot have been declared
  down in between, so what it reads from the log afterwards is not superseded by a NodeDown that it has yet to read.
* The node requests admission only after every monitor has confirmed that nothing from an earlier incarnation runs.
  Suspended resources do not run, and resume under the same conditions under which others start.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import assert_never

from clussvc.core.actions import Action, FenceSelf, PeerAddress, PrepareLastWill, Propose, Reply, SwitchLog, UseTiming
from clussvc.core.commands import CommandChecks
from clussvc.core.context import NodeContext
from clussvc.core.coordination import CoordinatorRole
from clussvc.core.disks import disks_view, refusal_for_space
from clussvc.core.events import (
    CommandArrived,
    Committed,
    ConfigInstalled,
    Event,
    FenceFinished,
    FromLog,
    HealthProbed,
    HeartbeatsReceived,
    InterfacesChanged,
    LeadershipChanged,
    MonitorReported,
    PeerMoved,
    PeerOnOldLog,
    ProcessesCounted,
    ProposalFailed,
    ProposalFailure,
    QuorumChangeReceived,
    ResourcesReported,
    SlowDisksChanged,
    StopRequested,
    Tick,
    UnfenceFinished,
    WitnessChecked,
    WitnessPinged,
)
from clussvc.core.health import HealthSupervisor
from clussvc.core.heartbeats import HeartbeatControl
from clussvc.core.outage import OutageTracker
from clussvc.core.peers import PeerNetwork
from clussvc.core.quorum import QuorumState
from clussvc.core.resources import STATE_REPORT, LocalResources
from clussvc.core.shutdown import StopSequence
from clussvc.core.tie_fencing import TieFencing
from clussvc.core.timing import TimingMonitor
from clussvc.core.unfencing import Unfencing
from clussvc.groups.autonomy.permits import PeersConsulted
from clussvc.groups.owner.restart_state import LEASE_LEFT_MS, RestartState, unsupported_reason
from clussvc.groups.resources.monitor_pool import DEFAULT_MONITOR
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.combining import all_of
from clussvc.model.facts.nodes.devices import DiskUnusable
from clussvc.model.facts.nodes.events import NodeJoined, NodeReleasing, NodeStoodDown
from clussvc.model.facts.nodes.phases import AwaitsConfiguration, AwaitsMajority, AwaitsNewLog, AwaitsQuorumDisk
from clussvc.model.facts.nodes.releasing import StopWasRequested
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.outages.node import OpenOutage
from clussvc.model.quorum import Quorum
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase, ResourceState
from clussvc.model.view import LiveView, PeerView
from clussvc.quorum.disk.messages import (
    DiskChecked,
    DiskLeaseRenewed,
    DiskLost,
    DiskPathsChecked,
    DiskRewritten,
    YieldDisk,
)
from clussvc.quorum.membership.heartbeat_sender import returned_after_ms, short_lease_ms
from clussvc.quorum.membership.log_leader import LogLeader
from clussvc.quorum.membership.node_health import NodeProbeResult
from clussvc.quorum.membership.peer_addresses import Endpoint
from clussvc.quorum.switch import log_switch_blocker
from clussvc.quorum.witness import WitnessAnswered
from clussvc.state.proposals import Decided, Dropped, ProposalResult
from clussvc.state.recent_requests import recent_refusal
from clussvc.state.updates import CreateCluster

_ROUTINE_EVENTS = Tick, HeartbeatsReceived
"""The events that need no handler. An idle node gets no others."""
_LEASED_PHASES = NodePhase.MEMBER, NodePhase.ASKING, NodePhase.STOPPING


def _only_commands(actions: Iterable[Action]) -> bool:
    return all(isinstance(action, Propose | Reply) for action in actions)


class NodeCore:
    """The decisions of one node.

    * ``boot`` increases with every start of the service on this machine.
    * ``quorum`` is the quorum whose replicated log this node uses. None means a majority.
    * ``found`` is the first update of a new cluster, proposed while the log is empty. Its request id becomes the
      cluster id.
    * ``leftovers`` names the monitors of a previous service process that may have left resources running.
    * ``still_running`` holds the resources whose processes were found running, each with its monitor.
    * ``probe`` is the initial result of probing the node's disk.
    * ``endpoint`` is this node's endpoint from its configuration file, which the core records in the log.
    * ``outage`` is the one that began with the end of the previous service process, if its start is known.
    * ``lost_log`` is whether the node has lost its Raft log and waits for a new one. The core only reports that.
    """

    def __init__(
        self,
        *,
        node: NodeId,
        boot: int,
        timing: Timing,
        peers: Mapping[NodeId, PeerAddress],
        index: int,
        config: Config | None,
        now_ms: int,
        quorum: Quorum | None = None,
        found: tuple[RequestId, CreateCluster] | None = None,
        leftovers: Collection[str] = (DEFAULT_MONITOR,),
        still_running: Mapping[ResourceId, str] | None = None,
        probe: NodeProbeResult | None = None,
        endpoint: Endpoint | None = None,
        outage: OpenOutage | None = None,
        lost_log: bool = False,
    ) -> None:
        context = self._context = NodeContext(
            node=node, boot=boot, timing=timing, index=index, config=config, leftovers=bool(leftovers), now_ms=now_ms
        )
        self._quorum = QuorumState(context, quorum or Quorum())
        self._network = PeerNetwork(context, peers, endpoint)
        self._resources = LocalResources(context, leftovers)
        self._resources.found_running(still_running or {}, outage.began_ms if outage else 0)
        self._health = HealthSupervisor(context, self._quorum, self._network, probe)
        self._health.lost_log = lost_log
        self._heartbeats = HeartbeatControl(context, self._quorum, self._health)
        self._timing = TimingMonitor(context, self._quorum, self._resources.unsuspendable)
        self._tie = TieFencing(context, self._quorum, self._health)
        self._coordinator = CoordinatorRole(
            context, self._quorum, self._health, self._heartbeats, self._tie.breaker, found
        )
        self._unfencing = Unfencing(context, self._resources)
        self._checks = CommandChecks(context, self._health, self._heartbeats)
        self._stop = StopSequence(context, self._quorum, self._resources)
        self._outages = OutageTracker(context, outage)

    # --- the interface ----------------------------------------------------------------------------------------------

    def handle(
        self, event: Event, *, now_ms: int, wall_ms: int, more: bool = False, tick_follows: bool = False
    ) -> tuple[Action, ...]:
        """Handle one event and return the actions to perform.

        ``now_ms`` is the node's boot-time clock and must never decrease. ``wall_ms`` is only for display and histories.

        ``more`` promises that another event follows at once. Planning and all actions are then left to that call.
        ``tick_follows`` promises a Tick within milliseconds. If the event only proposes or answers commands, planning
        is left to that Tick.
        """
        context, admission = self._context, self._context.admission
        assert now_ms >= context.now_ms, (now_ms, context.now_ms)
        paused_ms = now_ms - context.now_ms
        context.now_ms, context.wall_ms = now_ms, wall_ms
        if paused_ms > context.timing.release_budget_ms:
            # The process was paused, and the monitors' replies may be queued behind this event. They have their own
            # deadman timers, so it is safe to handle those replies before self-fencing.
            admission.paused(now_ms + context.timing.release_budget_ms)
        if admission.phase is NodePhase.STOPPED:
            return ()
        late_ms = now_ms - self._heartbeats.sender.next_ms
        if late_ms > 0:
            self._timing.measure_tick(self._heartbeats.sender.next_ms)
            if self._outages.interruptions.has_served and admission.phase is NodePhase.MEMBER:
                self._resources.serving.woke_up(
                    self._resources.groups, ran_ms=now_ms - paused_ms, due_ms=now_ms - late_ms, now_ms=now_ms
                )
        if isinstance(event, HeartbeatsReceived):
            self._receive_heartbeats(event)
        self._check_lease(now_ms)
        self._check_deadmen()
        if not isinstance(event, _ROUTINE_EVENTS):
            self._dispatch(event)
        if self._quorum.lease.try_settle(context.table, context.timing, now_ms, active=admission.active):
            # The node has just stopped relying on the leases of the former majority, so it may have no quorum left.
            self._check_lease(now_ms)
        self._resources.update_monitors()
        if reason := self._health.evaluate(self._resources):
            self._release(reason)
        self._check_membership()
        if late_ms > 0:
            self._outages.interruptions.woke_up(min(late_ms, paused_ms))
        if more and admission.phase is NodePhase.MEMBER:
            return ()
        if not (tick_follows and admission.phase is NodePhase.MEMBER and _only_commands(context.actions)):
            self._advance()
        actions, context.actions = context.actions, []
        return tuple(actions)

    @property
    def has_fence_deadline(self) -> bool:
        """Whether the node is stopping its resources, and self-fences if that takes too long."""
        return self._context.admission.has_fence_deadline

    def discount_pause(self, paused_ms: int) -> None:
        """Leave a measured pause of the machine out of that time. Call this before the first event after the pause."""
        self._context.admission.discount_pause(paused_ms)

    @property
    def deadline_ms(self) -> int:
        """The latest time for the next Tick."""
        context, phase, sender = self._context, self._context.admission.phase, self._heartbeats.sender
        earliest_ms, member = sender.next_ms, phase is NodePhase.MEMBER
        if phase in _LEASED_PHASES:
            until_ms = self._quorum.until_ms()
            if until_ms > context.now_ms:
                # The tick must come after the lease has expired, not in its last millisecond.
                short_ms = until_ms - short_lease_ms(context.timing)
                earliest_ms = min(earliest_ms, short_ms if short_ms > context.now_ms else until_ms + 1)
        times = (
            context.admission.until_ms,
            # Ignore the retry deadline outside MEMBER: nothing would clear it, and the loop would spin.
            self._resources.groups.next_ms if member or self._runs_alone else None,
            self._resources.next_ms if member else None,
            self._quorum.seek_at_ms,
            self._resources.suspended.next_ms,
            None if member else self._stop.deadline_ms,
            sender.next_probe_ms,
            self._quorum.witness.next_ms,
            self._tie.breaker.next_ms,
            context.proposals.next_ms,
        )
        for at_ms in times:
            if at_ms is not None and at_ms < earliest_ms:
                earliest_ms = at_ms
        return earliest_ms

    @property
    def config(self) -> Config | None:
        """The newest configuration read from the replicated log."""
        return self._context.config

    @property
    def index(self) -> int:
        """The log index of the configuration."""
        return self._context.index

    @property
    def holds_nothing(self) -> bool:
        """Whether every monitor has confirmed that no resource is left on this node."""
        return self._resources.holds_nothing and not self._resources.runs_autonomously

    @property
    def _runs_alone(self) -> bool:
        return bool(self._resources.autonomy.held) and not self._context.admission.active

    @property
    def phase(self) -> NodePhase:
        """This node's phase as it sees itself."""
        return self._context.admission.phase

    @property
    def outage(self) -> OpenOutage | None:
        """This node's current outage. May be read from any thread."""
        return self._outages.current

    @property
    def is_coordinator(self) -> bool:
        """Whether this node is the leader of the replicated log."""
        return self._context.leader.node == self._context.node

    @property
    def has_open_commands(self) -> bool:
        """Whether a command has been proposed and not answered yet."""
        return bool(self._context.proposals.commands)

    @property
    def quorum_until_ms(self) -> int:
        """Until when this node has quorum without further heartbeats."""
        return self._quorum.until_ms()

    def view(self, now_ms: int) -> LiveView:
        """Return this node's live state, which is not part of the configuration."""
        context, quorum, config = self._context, self._quorum, self._context.config
        until_ms, outage = quorum.until_ms(now_ms), self._outages.current
        return LiveView(
            node=context.node,
            phase=context.phase,
            incarnation=context.admission.incarnation,
            holds_quorum=until_ms > now_ms,
            quorum_lease_ms=max(0, until_ms - now_ms),
            votes_held=quorum.votes_held(now_ms),
            votes_needed=quorum.votes_needed,
            coordinator=context.leader.node,
            index=context.index,
            leaderless=self._health.own.is_leaderless(context.timing, now_ms),
            peers={
                peer: PeerView(
                    silent_ms=context.table.silent_ms(peer, now_ms),
                    lease_ms=max(0, quorum.lease_from_ms(peer) - now_ms),
                    problem=self._health.diagnosis.problems.get(peer, ""),
                    released=self._outages.has_released(peer, now_ms)
                    or self._health.links.matrix.is_reported_released(peer),
                    cleaning_up=self._outages.is_cleaning_up(peer, now_ms),
                    missing=context.table.is_missing(peer, now_ms),
                    tcp_only=peer in self._health.diagnosis.tcp_only,
                    has_former_lease=self._heartbeats.has_former_lease(peer),
                )
                for peer in self._network.peers
            },
            links=self._health.link_faults,
            clones=self._health.own.probe.clones,
            heard=self._health.heard,
            running=self._health.links.matrix.alive,
            resources=self._resources.groups.views(now_ms),
            suspended=self._resources.suspended.views(now_ms),
            held=self._resources.autonomy.views(self._resources.groups),
            witness_problem=quorum.witness_problem,
            witness_tie=quorum.witness_tie(now_ms),
            disk_problem=quorum.access.disk_problem,
            trials=self._coordinator.uptime.uptimes(config, now_ms, context.table) if config is not None else {},
            disks=disks_view(context, self._health.fault, self._health.own.probe.unwritable),
            worst_stall_ms=self._timing.stalls.worst_ms,
            stalls=self._timing.stalls.count,
            outage_ms=now_ms - outage.began_ms if outage else None,
            outage_because=outage.because if outage else "",
            unreported=self._unreported_states(now_ms),
            network_fault=self._network.fault,
            unfence_failure=self._unfencing.failure,
            tie=self._tie.breaker.describe(now_ms),
            catching_up=self._health.describe_catching_up(),
            note=self._describe_phase(),
        )

    def _unreported_states(self, now_ms: int) -> dict[ResourceId, ResourceState]:
        context, config = self._context, self._context.config
        # A group that has stopped for a move reports no states, only its release.
        cannot_commit = self._tie.breaker.in_tie or self._health.own.is_leaderless(context.timing, now_ms)
        if config is None or not (cannot_commit or self._resources.is_report_overdue(now_ms)):
            return {}
        own = (each for group in config.groups_owned_by(context.node) for each in config.resources_of(group.id))
        states, online = ((each, self._resources.groups.state_of(each.id)) for each in own), ResourceState.ONLINE
        return {each.id: state for each, state in states if (state is online) != (each.state is online)}

    def _describe_phase(self) -> str:
        """Describe why the node is in its phase and what it is waiting for."""
        context, access = self._context, self._quorum.access
        problems = self._health.diagnosis.summary() if context.phase is not NodePhase.MEMBER else ""
        if context.phase is NodePhase.ASKING and access.disk_problem:
            problems = all_of(problems, DiskUnusable(node=context.name, problem=access.disk_problem))
        problems = self._tie.breaker.describe(context.now_ms) or problems
        monitors = self._resources.monitors.unready(context.config)
        wait = self._health.describe_catching_up() or context.admission.describe_wait(monitors, self._lease_obstacle)
        wait = self._resources.monitors.start_failure(context.now_ms) or wait
        fault = self._network.fault if context.phase is NodePhase.ASKING else ""
        return all_of(fault, context.admission.note, wait, problems)

    def _lease_obstacle(self) -> Fact:
        if self._health.lost_log:
            return AwaitsNewLog()
        if self._context.config is None:
            return AwaitsConfiguration()
        return AwaitsMajority() if self._quorum.disk is None else AwaitsQuorumDisk()

    # --- in-place restart (docs/decisions/membership.md) --------------------------------------------------------------

    def restart_state(self, now_ms: int) -> RestartState | str:
        """Return the state from which a new core can replace this one, or the reason why that is not possible now.

        Once it has returned a state, this core must get no more events. Repeated calls extend the leases to their
        maximum.
        """
        context, config, resources = self._context, self._context.config, self._resources
        groups, monitors = resources.groups.export_state(), resources.monitors.save()
        if config is None or context.phase is not NodePhase.MEMBER or context.admission.stop_wanted:
            return "it is not a member, or is stopping"
        version = self._heartbeats.announced_version
        unsettled = log_switch_blocker(
            config, context.table, node=context.node, announced_version=version, to_majority=False, now_ms=now_ms
        )
        if reason := unsupported_reason(config) or unsettled or self._health.diagnosis.summary():
            return reason
        if resources.held_back:
            return "it has not been unfenced yet"
        # Whatever resources report is proposed while handling the same event, so these conditions cover it too.
        is_clean = all(monitor.ready and not monitor.undoing for monitor in monitors.states)
        has_news = resources.report_due or resources.serving.queue.has_news
        if groups is None or not is_clean or not context.proposals.idle or has_news:
            return "it has operations in progress"
        until_ms = min(self._quorum.until_ms(), *(each.fed_until_ms for each in monitors.states))
        if not self._heartbeats.sender.refresh_leases(context.timing, now_ms) or until_ms < now_ms + LEASE_LEFT_MS:
            return "its lease is too short"
        return RestartState(
            index=context.index,
            incarnation=context.admission.incarnation,
            questions=context.admission.request_count,
            proposals=context.proposals.counter,
            leases_until_ms={peer: context.table.lease_until_ms(peer) for peer in self._network.peers},
            monitors=monitors,
            resources=groups,
            serving_problems=resources.serving.export_state(),
        )

    def resume(self, state: RestartState) -> None:
        """Continue from the state of the previous core of the same boot. Call this before the first event."""
        context = self._context
        assert state.index == context.index, (state.index, context.index)
        context.table.resume(state.leases_until_ms)
        self._resources.monitors.resume(state.monitors)
        context.admission.request_count, context.proposals.counter = state.questions, state.proposals
        context.admission.cleaned()
        self._enter_membership(state.incarnation)
        self._resources.groups.import_state(state.resources)
        self._resources.serving.import_state(state.serving_problems, self._resources.groups)

    # --- events -----------------------------------------------------------------------------------------------------

    def _dispatch(self, event: Event) -> None:
        match event:
            case Tick() | HeartbeatsReceived():
                pass
            case Committed():
                self._committed(event)
            case ConfigInstalled() | QuorumChangeReceived():
                self._installed(event)
            case PeerOnOldLog():
                self._network.send_quorum_change(event.node, self._quorum.settings.generation)
            case FromLog():
                if event.generation == self._quorum.settings.generation:
                    self._dispatch(event.event)
            case LeadershipChanged():
                leader = self._context.leader
                leader.node, leader.here, leader.members = event.leader, event.is_leader, event.members
                if not leader.here:
                    self._health.links.step_down()
                self._coordinator.replan()
            case SlowDisksChanged():
                self._context.leader.slow_disks = event.sync_ms
            case ProposalFailed():
                self._proposal_failed(event)
            case MonitorReported():
                if reason := self._resources.handle_report(event):
                    self._release(reason, suspend=True)
            case ResourcesReported():
                self._resources.handle_resource_reports(event)
            case CommandArrived():
                self._command_arrived(event)
            case FenceFinished():
                self._coordinator.fence_finished(event)
                self._tie.fence_finished(event)
            case UnfenceFinished():
                self._unfencing.finished(event)
            case InterfacesChanged():
                self._network.interfaces_changed(event)
            case HealthProbed():
                self._health.own.probe = event.probe
            case ProcessesCounted():
                self._timing.measure_processes(event.count)
            case PeerMoved():
                self._network.peer_moved(event)
            case PeersConsulted():
                self._resources.peers_consulted(event)
            case WitnessAnswered():
                self._quorum.witness_answered(event)
            case WitnessChecked():
                self._timing.measure_witness(event.response_ms, event.decision_ms)
                self._quorum.witness_checked(event.problem)
                self._resources.serving.isolation.checked(event)
            case WitnessPinged():
                self._resources.serving.isolation.pinged(event)
            case StopRequested():
                self._stop.request()
            case DiskLeaseRenewed() | DiskLost() | YieldDisk():
                self._disk_ownership_changed(event)
            case DiskChecked() | DiskPathsChecked() | DiskRewritten():
                self._quorum.disk_checked(event)
            case _:
                assert_never(event)

    def _receive_heartbeats(self, event: HeartbeatsReceived) -> None:
        """Apply each heartbeat as of its arrival time, since it may have been queued."""
        context, disk = self._context, self._quorum.disk
        # Without a quorum disk, heartbeats only extend the lease. One that is valid now had no gap in between.
        unbroken = disk is None and self._quorum.until_ms() > context.now_ms
        table, adapting, returned_ms = context.table, self._timing.adapting, returned_after_ms(context.timing)
        pauses, silences = self._resources.serving.pauses, self._resources.serving.silences
        for received in event.heartbeats:
            assert received.received_ms <= context.now_ms, (received, context.now_ms)
            pauses.heartbeat_received(received.received_ms)
            silences.heartbeat_received(received)
            if not unbroken:
                self._check_lease(received.received_ms)
            silent_ms = table.silent_ms(received.heartbeat.sender, received.received_ms)
            if adapting:
                self._timing.measure_heartbeat(received, silent_ms)
            if disk is not None:
                disk.record_heartbeat(received)
            if received.heartbeat.notes:
                self._health.links.read_notes(received.heartbeat)
            late = table.record(received) and silent_ms is not None and silent_ms > returned_ms
            if late and received.heartbeat.phase is not NodePhase.STOPPED:
                self._heartbeats.sender.peer_returned()
                self._resources.network_healed |= (silent_ms or 0) > context.timing.lease_ms

    def _disk_ownership_changed(self, event: DiskLeaseRenewed | DiskLost | YieldDisk) -> None:
        if self._quorum.disk is None:
            return
        if isinstance(event, DiskLeaseRenewed):
            self._timing.measure_quorum_disk(event.renewal_ms)
        if self._quorum.ownership_changed(event):
            self._coordinator.replan()
        # An owner that yields or has lost the disk has no quorum from this moment on.
        self._check_lease(self._context.now_ms)

    # --- the replicated log -----------------------------------------------------------------------------------------

    def _committed(self, event: Committed) -> None:
        context = self._context
        self._health.entry_read(event.index)
        if event.index > context.index:
            context.index = event.index
            self._apply_config(event.config)
        self._conclude(context.proposals.answered(event.proposal.request, event.refusal, context.now_ms))

    def _installed(self, event: ConfigInstalled | QuorumChangeReceived) -> None:
        context, config, generation = self._context, event.config, self._quorum.settings.generation
        if isinstance(event, ConfigInstalled):
            self._health.entry_read(event.index)
        if event.index <= context.index:
            return
        if isinstance(event, QuorumChangeReceived) and config.quorum.generation <= generation:
            # The leader may have joined after this node last read the log, so only its address is missing.
            same_log = config.quorum.generation == generation
            if same_log and context.phase is NodePhase.ASKING and context.leader.node is None:
                self._network.update_peers(config)
            return
        context.index = event.index
        self._apply_config(config, event.initial_snapshot if isinstance(event, QuorumChangeReceived) else b"")
        if generation != self._quorum.settings.generation:
            context.proposals.log_replaced_unread()
        for request in (*context.proposals.commands, *self._resources.open_requests):
            if request in config.recent:
                self._conclude(context.proposals.answered(request, recent_refusal(config, request), context.now_ms))
        context.proposals.clear_own()

    def _apply_config(self, config: Config, initial_snapshot: bytes = b"") -> None:
        context = self._context
        before, announced_version = context.config, self._heartbeats.announced_version
        if config.quorum.generation > self._quorum.settings.generation:
            self._switch_log(config, initial_snapshot)
        context.config = config
        if before is None or before.nodes is not config.nodes:
            # A tie-breaker's decision is no new set of voters: it counted beside the old one, which all nodes used.
            if before is not None and config.voters != context.voters and not before.witness_open:
                context.table.record_vote_change(context.now_ms)
            context.voters = config.voters
        if config.timing is not context.timing and config.timing != context.timing:
            self._heartbeats.timing_changes(context.timing, config.timing, announced_version)
            context.timing = config.timing
            context.table.set_timing(config.timing)
            self._quorum.timing_changed()
            self._timing.timing_changed()
            context.actions.append(UseTiming(timing=config.timing))
        self._quorum.apply_settings(config.quorum)
        self._network.apply_config(before, config)
        self._coordinator.apply_config(config)
        self._resources.apply_config(config)

    def _switch_log(self, config: Config, initial_snapshot: bytes) -> None:
        """Leave the current log for that of the new quorum (docs/decisions/change-of-quorum.md)."""
        context = self._context
        self._quorum.switch(config)
        self._health.lost_log = False
        # An admission request made under the old quorum must not be granted under the new one.
        context.admission.cancel_request()
        context.leader = LogLeader()
        self._coordinator.replan()
        context.actions.append(
            SwitchLog(quorum=config.quorum, index=context.index, config=config, initial_snapshot=initial_snapshot)
        )
        context.proposals.log_replaced(context.now_ms)
        self._resources.report_due = True

    def _proposal_failed(self, event: ProposalFailed) -> None:
        context, proposals = self._context, self._context.proposals
        if event.fate is ProposalFailure.UNENCODABLE:
            self._conclude(proposals.unencodable(event.request, event.detail, context.now_ms))
            return
        certain = event.fate is ProposalFailure.NOT_APPLIED
        self._conclude(
            proposals.failed(event.request, event.detail, certain=certain, node=context.name, now_ms=context.now_ms)
        )

    def _conclude(self, results: Iterable[ProposalResult]) -> None:
        """Pass the results of proposals and commands to the parts that are waiting for them."""
        context = self._context
        for result in results:
            match result:
                case Decided():
                    self._resources.request_decided(result.request, result.refusal)
                    if result.purpose == "addresses" and result.refusal is not None and context.config is not None:
                        self._network.addresses_refused(context.config, result.refusal)
                    self._resources.report_due |= result.purpose == STATE_REPORT
                case Dropped():
                    self._coordinator.replan()
                    self._resources.report_due |= result.purpose == STATE_REPORT
                case Reply() | Propose():
                    context.actions.append(result)
                case _:
                    assert_never(result)

    def _command_arrived(self, event: CommandArrived) -> None:
        context = self._context
        refusal = self._checks.refusal(event.update)
        if refusal is None and self._tie.holds_confirmation(event):
            return
        refusal = refusal or refusal_for_space(context, self._health.fault, event)
        if refusal is None and self._tie.breaker.in_tie:
            refusal = reports.tie_not_broken(context.name, self._tie.breaker.describe(context.now_ms))
        if refusal is None and not context.admission.active:
            detail = f"{self._describe_phase()}; {self._inactive_reason()}"
            refusal = reports.no_quorum(context.name, detail, self._quorum.witness_tie(context.now_ms))
        if refusal is not None:
            context.actions.append(Reply(request=event.request, refusal=refusal))
            return
        context.actions.append(
            context.proposals.command(
                event.request,
                event.update,
                author=event.author,
                now_ms=context.now_ms,
                wall_ms=context.wall_ms,
                timeout_ms=context.timing.waits.commit_ms,
            )
        )

    def _inactive_reason(self) -> str:
        held, needed = self._quorum.votes_held(self._context.now_ms), self._quorum.votes_needed
        if held >= needed:
            return "it has not joined yet"
        if self._quorum.disk is not None:
            return "it neither owns the quorum disk nor reaches its owner"
        return f"it has {held} of {needed} votes needed"

    # --- incarnations (rules R2 and R4 in docs/safety.md) -------------------------------------------------------------

    def _check_lease(self, at_ms: int) -> None:
        """Handle quorum loss: release all resources if the lease known so far had expired by ``at_ms``."""
        if self._quorum.until_ms(at_ms) > at_ms:
            return
        if self._context.admission.active:
            self._release(self._quorum.loss_reason(was_stalled=self._timing.stalled_from_ms is not None), suspend=True)
        else:
            # An admission request made before the gap must not be granted after it.
            self._context.admission.cancel_request()

    def _check_deadmen(self) -> None:
        if self._context.admission.active and (reason := self._resources.deadman_expiry_reason()):
            self._release(reason, suspend=True)

    def _check_membership(self) -> None:
        """Start or end an incarnation according to this node's entry in the configuration."""
        context, member = self._context, self._context.member
        if context.config is None:
            return
        if reason := context.admission.membership_end_reason(member):
            self._release(reason, suspend=member is not None)
        elif reason := self._health.links.membership_end_reason(context.config):
            self._resources.declared_down()
            self._release(reason, suspend=True)
        elif (
            context.admission.open_request
            and member is not None
            and self._resources.monitors.clean
            and context.admission.is_granted(member, context.boot)
        ):
            self._enter_membership(member.incarnation)
            self._unfencing.admitted(context.config)

    def _enter_membership(self, incarnation: int) -> None:
        context = self._context
        assert context.config is not None
        assert self._resources.monitors.clean
        context.admission.admitted(incarnation)
        self._outages.admitted(context.config)
        self._health.own.admitted()
        self._resources.begin_incarnation(context.config)
        self._network.admitted()
        context.actions.append(PrepareLastWill(incarnation=incarnation))
        context.log("node.admitted", NodeJoined(node=context.name), 1062)

    def _release(self, reason: str, *, suspend: bool = False, planned: bool = False) -> None:
        """End this incarnation and terminate all resources. The node then requests admission again, or stops.

        With ``suspend``, the groups are suspended instead where that is possible. With ``planned``, they have stopped.
        """
        context = self._context
        suspend = suspend and not context.admission.stop_wanted
        keeps_some = bool(self._resources.autonomy.held)
        if planned:
            context.log("node.releasing", NodeStoodDown(node=context.name, because=reason, keeps_some=keeps_some), 0)
        else:
            message = NodeReleasing(node=context.name, because=reason, may_suspend=suspend, keeps_some=keeps_some)
            context.log("node.releasing", message, 1177, Severity.WARNING)
        lease_until_ms = self._resources.lease_until_ms
        self._outages.begin(reason, self._timing.stalled_from_ms, planned=planned, lease_until_ms=lease_until_ms)
        context.admission.released(reason, context.now_ms + context.timing.release_budget_ms)
        self._resources.end_incarnation(reason, suspend=suspend, stalled_from_ms=self._timing.stalled_from_ms)
        self._conclude(context.proposals.released(reason))
        self._resources.drop_sync_set_requests()

    def _advance_phase(self) -> None:
        """Finish or time out the clean-up after an incarnation, and request admission when the node is ready."""
        context, admission, monitors = self._context, self._context.admission, self._resources.monitors
        if context.config is not None and self._runs_alone:
            self._resources.step_groups(context.config)
        clean = monitors.clean
        if not clean and (overdue := admission.overdue(context.now_ms)) and monitors.may_act:
            # A monitor that is still starting runs nothing, however long that takes, so it is no reason to self-fence.
            context.actions.append(FenceSelf(reason=overdue))
        runs_nothing = clean or bool(monitors.start_failure(context.now_ms))
        if runs_nothing and admission.cleaning_up:
            if admission.stop_wanted:
                self._stop.finish_without_membership()
                return
            admission.cleaned()
            if self._health.own.withdrawn:
                # Heartbeats can state that this node runs nothing only from now on, so restart the delay before they
                # are suppressed.
                self._health.own.mark_withdrawn(context.now_ms)
        elif not runs_nothing and admission.phase is NodePhase.ASKING:
            admission.unclean()
        if clean and admission.phase is NodePhase.ASKING and not admission.open_request:
            ready = context.member is not None and self._health.may_request_admission
            ready = ready and not self._stop.defers_admission
            if ready and self._quorum.until_ms() > context.now_ms:
                admission.request_admission()

    # --- work after every event -------------------------------------------------------------------------------------

    def _advance(self) -> None:
        """Let every part act on the current state. This order is the order of the resulting actions."""
        context, quorum, network, resources = self._context, self._quorum, self._network, self._resources
        admission = context.admission
        network.publish_peers()
        resources.start_monitors()
        if overdue := context.proposals.overdue(context.now_ms):
            self._conclude(overdue)
        if admission.phase is NodePhase.MEMBER and (reason := self._stop.stand_down()):
            self._release(reason, planned=True)
        elif self._stop.abandons_admission:
            self._release(StopWasRequested())
        if not admission.active:
            self._advance_phase()
        self._stop.step()
        member = admission.phase is NodePhase.MEMBER
        if not member:
            self._outages.step()
            if admission.phase is NodePhase.STOPPED:
                return
        is_writable, links = not self._health.own.probe.unwritable, self._health.links
        if quorum.disk is not None:
            client_networks = network.client_networks_working if is_writable else 0
            quorum.manage_disk(
                holds_nothing=resources.holds_nothing, client_networks=client_networks, links=links.matrix
            )
        has_lost_clients = context.config is not None and context.config.witness_open and network.has_lost_clients
        quorum.manage_witness(
            goes_last=has_lost_clients or self._health.own.withdrawn, is_writable=is_writable, stranded=links.stranded
        )
        if (confirmation := self._tie.step(has_lost_clients=has_lost_clients)) is not None:
            self._command_arrived(confirmation)
        self._heartbeats.check_timing_trial()
        self._timing.step()
        if self._health.diagnosis.due(context.now_ms):
            network.send_member_lists()
            self._health.diagnose()
        self._health.propose_withdrawal(resources.monitors.start_failure(context.now_ms))
        until_ms = quorum.until_ms()
        if admission.active:
            resources.extend_leases(until_ms)
        if resources.network_healed:
            resources.notify_network_healed()
        if resources.suspended:
            resources.step_suspensions()
        if member:
            assert context.config is not None
            self._outages.report(context.config)
            self._unfencing.step(context.config)
            resources.step(context.config)
            network.report_addresses(context.config)
            network.report_interfaces(context.config)
            quorum.report_access(context.config)
            self._outages.interruptions.report(context.config)
        self._coordinator.step(until_ms)
        self._heartbeats.send(until_ms)
