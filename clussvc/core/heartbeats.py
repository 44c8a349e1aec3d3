"""Outgoing heartbeats in the core: builds their payload, and handles changes of the timing profile safely."""

from __future__ import annotations

from clussvc.core.actions import UseTiming
from clussvc.core.context import NodeContext
from clussvc.core.health import HealthSupervisor
from clussvc.core.quorum import QuorumState
from clussvc.model.facts.nodes.timing import ProfileTooFast, TimingReverting
from clussvc.model.ids import NodeId
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat_sender import HeartbeatPayload, HeartbeatSender
from clussvc.quorum.membership.regroup import silence_needed_ms
from clussvc.quorum.membership.timing_trial import TimingTrial
from clussvc.state.updates import Batch, ReportNodeFault, SetClusterProperties

WRITE_FAULTS_LEVEL = 5


class HeartbeatControl:
    """Decides what this node announces in its heartbeats, and how often."""

    def __init__(self, context: NodeContext, quorum: QuorumState, health: HealthSupervisor) -> None:
        self._context, self._quorum, self._health = context, quorum, health
        self.sender = HeartbeatSender(context.now_ms)
        self._trial = TimingTrial()
        self._up_peers: tuple[object, tuple[NodeId, ...]] = None, ()
        """The nodes of a configuration, and the peers among them that are up."""

    @property
    def announced_version(self) -> int:
        """The version of the voters and timing that this node announces."""
        context = self._context
        settled = self._quorum.lease.settled(context.now_ms)
        return self.sender.version(context.config, settled=settled, now_ms=context.now_ms)

    def has_former_lease(self, peer: NodeId) -> bool:
        """Return whether a peer that is up must still be silent for longer than the current timing requires."""
        context, config = self._context, self._context.config
        if config is None or not config.timing_version or peer not in config.nodes:
            return False
        member = config.nodes[peer]
        return member.up and silence_needed_ms(config, context.table, member) > config.timing.silence_ms()

    def send(self, lease_until_ms: int) -> None:
        """Renew the heartbeat payload if that is due; see :mod:`clussvc.quorum.membership.heartbeat_sender`."""
        context, health, disk, admission = self._context, self._health, self._quorum.disk, self._context.admission
        grants_until_ms = disk.grants_until_ms if disk is not None else 0
        payload = HeartbeatPayload(
            phase=admission.phase,
            attempt=admission.open_request,
            incarnation=admission.incarnation,
            voters_version=self.announced_version,
            grants=grants_until_ms > 0,
            healthy=health.healthy,
            fault=self._announced_fault(),
            suppressed=not admission.active and health.suppresses_heartbeats,
            notes=health.links.notes,
        )
        watched: tuple[NodeId, ...] = ()
        if context.leader.here and context.config is not None and payload.phase is NodePhase.MEMBER:
            if (nodes := context.config.nodes) is not self._up_peers[0]:
                self._up_peers = nodes, tuple(each.id for each in nodes.values() if each.up and each.id != context.node)
            watched = self._up_peers[1]
        action = self.sender.next_action(
            payload,
            index=context.index,
            grants_until_ms=grants_until_ms,
            lease_until_ms=lease_until_ms,
            watched=watched,
            table=context.table,
            timing=context.timing,
            now_ms=context.now_ms,
        )
        if action is not None:
            context.actions.append(action)

    def _announced_fault(self) -> HealthFault:
        """Return this node's fault. Release 0.5.0 recognises a node that cannot write only by UNWRITABLE."""
        fault, config = self._health.announced_fault, self._context.config
        if fault.is_write_failure and (config is None or config.level < WRITE_FAULTS_LEVEL):
            return HealthFault.UNWRITABLE
        return fault

    def timing_changes(self, old: Timing, new: Timing, announced_version: int) -> None:
        """Keep the leases of the old timing profile safe during a change of profile.

        ``announced_version`` is the version that this node announced before the change.
        """
        now_ms = self._context.now_ms
        if new.faster_than(old):
            # Leases and deadman timers of the slower timing are still running, so do not announce the faster one yet.
            bridge_ms = self._quorum.lease.bridge_until_ms + old.silence_ms() - old.lease_ms
            self.sender.pin_version(announced_version, max(now_ms + old.silence_ms(), bridge_ms))
        if new.heartbeat_interval_ms > old.heartbeat_interval_ms:
            # Short leases, here and on nodes that read the change later, would expire before a slow heartbeat.
            self.sender.pin_interval(old.heartbeat_interval_ms, now_ms + new.lease_ms, now_ms)
        self._trial.timing_changed(old, new, now_ms)

    def check_timing_trial(self) -> None:
        """Revert a timing profile that cannot sustain a lease; see :mod:`clussvc.quorum.membership.timing_trial`."""
        context, trial = self._context, self._trial
        if not trial.running:
            return
        reason = ProfileTooFast(node=context.name, profile=context.timing.profile)
        if trial.observe(context.timing, self._quorum.until_ms(), context.now_ms):
            context.log("timing.reverting", TimingReverting(because=reason), 0, Severity.WARNING)
            context.actions.append(UseTiming(timing=trial.log_timing(context.timing)))
        if previous := trial.timing_to_propose(context.now_ms):
            # The previous timing may have the longer lease and yet the shorter release budget.
            quicker = previous.faster_than(context.timing)
            updates = (
                ReportNodeFault(node=context.node, because=reason),
                SetClusterProperties(common={"TimingProfile": previous.setting}, quicker=quicker or previous.adaptive),
            )
            context.propose("timing", Batch(updates=updates))
