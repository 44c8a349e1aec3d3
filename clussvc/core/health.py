"""Node health in the core: withdraws a faulty node, and reports problems with nodes and links.

The rules are in :mod:`clussvc.quorum.membership.node_health` and :mod:`clussvc.quorum.membership.link_diagnosis`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from clussvc.core.context import NodeContext
from clussvc.core.disks import space_shortage
from clussvc.core.links import LinkSupervisor
from clussvc.core.peers import PeerNetwork
from clussvc.core.quorum import QuorumState
from clussvc.core.resources import LocalResources
from clussvc.groups.planning.indispensable import is_indispensable
from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import Withdrew
from clussvc.model.facts.nodes.events import NodeCatchingUp, NodeTrouble
from clussvc.model.facts.nodes.health import Cloned, NeedsUpgrade, SecondMachine, Unhealthy, WasUnhealthy, own_fault
from clussvc.model.facts.nodes.phases import CatchingUp
from clussvc.model.facts.nodes.releasing import Withdrawing
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.reports import Severity
from clussvc.model.states import HealthFault, NodePhase
from clussvc.model.view import Channel, LinkFault
from clussvc.quorum.membership.link_diagnosis import (
    SHOW_AFTER_MS,
    LinkDiagnosis,
    LogLag,
    diagnose_self,
    unhealthy_nodes,
)
from clussvc.quorum.membership.links.description import NodeLabel
from clussvc.quorum.membership.links.history import LinkHistory
from clussvc.quorum.membership.links.matrix import lost_after_ms
from clussvc.quorum.membership.links.working_set import settle_ms
from clussvc.quorum.membership.node_health import (
    LogContact,
    NodeHealth,
    NodeProbeResult,
    SurvivorQuorum,
    report_after_ms,
)
from clussvc.state.updates import NodeDown, ReportNodeFault

EVENTS_MAX = 64
"""The number of events that may wait for the log. Further ones go to the service log."""


class HealthSupervisor:
    """Tracks the health of this node and its view of the other nodes' health."""

    def __init__(
        self, context: NodeContext, quorum: QuorumState, network: PeerNetwork, probe: NodeProbeResult | None
    ) -> None:
        self._context, self._quorum, self._network = context, quorum, network
        self.own = NodeHealth(context.node, probe)
        self.links = LinkSupervisor(context, quorum)
        self.diagnosis = LinkDiagnosis()
        self._outdated_boots: dict[NodeId, int] = {}
        self._silent_until_ms = context.now_ms
        """Until when peers may still report the heartbeats that this node has suppressed as missing."""
        self._history = LinkHistory()
        self._known_clones: set[NodeId] = set()
        self._events: deque[ReportNodeFault] = deque()
        self._request: RequestId | None = None
        """The request id under which the first of those events was proposed."""
        self.lost_log = False
        """Whether this node has lost its Raft log and waits for a new one. Only messages depend on it."""
        self.lag = LogLag()
        self._contact = LogContact(leader=None, is_leader=False, index=context.index)
        self._read_index = context.index
        """The entry that the log has delivered last. During a replay it is older than the stored configuration."""
        self._reading_until_ms = context.now_ms
        self._checks_behind = 0
        """How many diagnoses have found this node catching up since it was last a member."""

    # --- this node --------------------------------------------------------------------------------------------------

    @property
    def fault(self) -> HealthFault:
        """The fault that this node has now."""
        return self.own.fault(self._context.timing, self._context.now_ms)

    def entry_read(self, index: int) -> None:
        """Record that the log has delivered an entry or a snapshot, even one that this node had applied before."""
        context = self._context
        self._read_index = index
        self._reading_until_ms = context.now_ms + report_after_ms(context.timing)
        self.own.entry_read(context.now_ms)

    def describe_catching_up(self) -> str:
        """Describe the progress of a joining node that replays or receives the log, or return an empty string."""
        context = self._context
        if context.phase is not NodePhase.ASKING or self.lost_log or self.fault is not HealthFault.NONE:
            return ""
        is_reading = context.now_ms < self._reading_until_ms
        if not is_reading and context.leader.node is None:
            return ""
        index = self._read_index if is_reading else context.index
        newest = max([context.index, *(heartbeat.index for heartbeat in self.links.matrix.heard.values())])
        return CatchingUp(entry=index, newest=newest) if index < newest else ""

    def _log_catching_up(self) -> None:
        """Log it once, and only if it lasts."""
        context = self._context
        progress = self.describe_catching_up()
        if context.phase is NodePhase.MEMBER:
            self._checks_behind = 0
        elif progress:
            self._checks_behind += 1
            if self._checks_behind == 2:
                context.log("node.catching-up", NodeCatchingUp(node=context.name, progress=progress), 0)

    @property
    def announced_fault(self) -> HealthFault:
        """The fault in this node's heartbeats. A withdrawal is announced until the groups can move.

        Under packet loss a fault comes and goes, and may end before the coordinator has heard of the withdrawal.
        """
        fault, member = self.fault, self._context.member
        if fault is HealthFault.NONE and self.own.withdrawn and member is not None and member.up:
            return fault if self.may_request_admission else self.own.withdrawal_fault
        return fault

    @property
    def healthy(self) -> bool:
        """Whether other nodes may rely on this one to continue without them."""
        return self.own.is_healthy(self._contact)

    @property
    def may_request_admission(self) -> bool:
        """Whether this node is healthy and up to date enough to request admission."""
        if self._context.node in space_shortage(self._context, self.fault):
            return self._contact.leader is not None
        return self.own.may_request_admission(self._contact, self._context.timing, self._context.now_ms)

    @property
    def suppresses_heartbeats(self) -> bool:
        """Whether this node must send no heartbeats now, so that it is declared down."""
        context, quorum = self._context, self._quorum.settings
        if context.phase is not NodePhase.ASKING or not self.own.withdrawn:
            return False
        config = context.config
        if config is None or not (config.witness_open and self.own.probe.unwritable):
            return False  # No tie has to be broken, so the other nodes can exclude this one by themselves.
        stuck = quorum.replicated and self.own.probe.stuck
        if context.leader.here and not stuck:
            return False
        return self.own.suppresses_heartbeats(quorum, context.timing, context.now_ms, config.longest_lease_ms)

    def evaluate(self, resources: LocalResources) -> str:
        """Update this node's health. Return the reason if it must release its resources, otherwise an empty string."""
        context, own, contact = self._context, self.own, self._contact
        leader, is_leader = context.coordinator, context.leader.here
        if contact.index != context.index or contact.leader != leader or contact.is_leader != is_leader:
            contact = self._contact = LogContact(leader=leader, is_leader=is_leader, index=context.index)
        self.links.observe(own.probe.unreachable, urgent=resources.awaits_sync_set)
        own.evaluate(contact, context.table, self._survivor_quorum, context.timing, context.now_ms)
        urgent = resources.awaits_sync_set and self.links.is_outside_every_quorum
        if own.withdrawn or not own.must_withdraw(context.timing, context.now_ms, urgent=urgent):
            return ""
        if context.phase is NodePhase.MEMBER:
            assert context.config is not None
            blocks_log = own.probe.unwritable and context.config.witness_open and len(context.voters) == 2
            if not blocks_log and is_indispensable(
                context.config, context.node, lambda resource: resources.groups.state_of(resource.id)
            ):
                return ""
            own.mark_withdrawn(context.now_ms)
            return Withdrawing(problem=self._describe_fault())
        member = context.member
        recorded_up = member is not None and member.up
        if context.phase is NodePhase.ASKING and (context.admission.has_requested or recorded_up):
            # The log may already have admitted this node and assigned it groups, in entries that it has not read yet.
            own.mark_withdrawn(context.now_ms)
            context.admission.cancel_request()
        return ""

    def _describe_fault(self) -> str:
        if summary := self.diagnosis.summary():
            return summary
        if self.fault is HealthFault.NONE:  # It has ended since the withdrawal.
            return WasUnhealthy()
        return Unhealthy(node=self._context.name, fault=own_fault(self.fault))

    def _survivor_quorum(self) -> SurvivorQuorum:
        config = self._context.config
        # Until a joining node has a configuration, it knows only the peers that it was started with.
        voter_sets = self._quorum.voter_sets if config is not None else (frozenset(self._network.peers),)
        return SurvivorQuorum(
            voter_sets=voter_sets,
            half_suffices=config is not None and config.witness_open,
            owner_suffices=self._quorum.settings.on_disk,
        )

    def propose_withdrawal(self, start_failure: str = "") -> None:
        """Declare this node down if it has withdrawn or its monitor does not start, so that its groups can move."""
        context, config = self._context, self._context.config
        if context.phase is not NodePhase.ASKING or not (self.own.withdrawn or start_failure) or config is None:
            return
        member, leader = context.member, context.leader.node
        if member is not None and member.up and leader is not None and leader not in self.own.probe.unreachable:
            down = NodeDown(
                node=context.node,
                incarnation=member.incarnation,
                voters_version=config.voters_version,
                because=Withdrew(problem=start_failure or self._describe_fault()),
            )
            context.propose("gone", down)

    # --- all nodes --------------------------------------------------------------------------------------------------

    @property
    def link_faults(self) -> tuple[LinkFault, ...]:
        """The link faults to show. Heartbeats that this node does not send are no fault of its links."""
        timing = self._context.timing
        faults = () if self.lost_log else self.links.faults(max(SHOW_AFTER_MS, settle_ms(timing)))
        if self._context.now_ms < self._silent_until_ms:
            unsent = Channel.HEARTBEATS, self._context.node
            faults = tuple(fault for fault in faults if (fault.channel, fault.sender) != unsent)
        # A killed service refuses connections at once, but counts as running until its heartbeats are missed.
        missed_ms = lost_after_ms(timing) + 2 * timing.heartbeat_interval_ms
        return tuple(fault for fault in faults if fault.channel is Channel.HEARTBEATS or fault.duration_ms > missed_ms)

    @property
    def heard(self) -> frozenset[NodeId]:
        """This node and the peers whose heartbeats it receives."""
        return frozenset((self._context.node, *self.links.matrix.heard))

    def unhealthy_nodes(self, config: Config) -> Mapping[NodeId, str]:
        """Return the nodes that must not be given groups, each with the reason."""
        context = self._context
        unhealthy = unhealthy_nodes(
            config, context.node, context.table, self.own.probe, self.lag, self.fault, context.now_ms
        )
        needed = space_shortage(context, self.fault) if unhealthy else ()
        return {node: reason for node, reason in unhealthy.items() if node not in needed}

    def diagnose(self) -> None:
        """Re-evaluate all links, and report each lasting problem once.

        The coordinator reports to the event history where it can. A node that is not a member uses its service log.
        """
        self._log_catching_up()
        if self.suppresses_heartbeats:
            self._silent_until_ms = self._context.now_ms + SHOW_AFTER_MS + settle_ms(self._context.timing)
        context, probe, links = self._context, self.own.probe, self.link_faults
        labels = {peer: NodeLabel(name=each.name, port=each.port) for peer, each in self._network.peers.items()}
        me = context.member
        port = me.port if me else next((each.port for each in labels.values()), 0)
        labels[context.node] = NodeLabel(name=context.name if context.config else "this node", port=port)
        own = diagnose_self(labels[context.node], self.fault, probe, context.leader.node, lost_log=self.lost_log)
        self.diagnosis.evaluate(labels, context.node, own, context.table, probe, context.timing, context.now_ms, links)
        is_member = context.phase is NodePhase.MEMBER
        if is_member and context.coordinator is None:
            return  # The events are left to the next coordinator.
        events = self._history.take_events(labels, links, self.heard, context.now_ms)
        if context.leader.here or not is_member:
            for node, text in (*self.diagnosis.take_unreported(context.now_ms).items(), *events):
                self._report(ReportNodeFault(node=node, because=text))
        self._report_clones(labels)
        self._propose_event()

    def report_outdated(self, config: Config, outdated: Mapping[NodeId, str]) -> None:
        """Record the nodes that are not admitted because of their release, once for each start of their service."""
        for node, reason in outdated.items():
            heartbeat = self._context.table.last(node)
            assert heartbeat is not None
            if self._outdated_boots.get(node) != heartbeat.boot:
                self._outdated_boots[node] = heartbeat.boot
                text = NeedsUpgrade(node=config.node_name(node), because=reason)
                self._report(ReportNodeFault(node=node, because=text))

    def _report_clones(self, labels: Mapping[NodeId, NodeLabel]) -> None:
        """Record each clone once. The first peer does, because a node never receives its own clone's heartbeats."""
        context, clones = self._context, self.own.probe.clones
        for node in sorted(clones.keys() & labels.keys() - self._known_clones):
            if context.node == min(self.heard - {node}, default=node):
                name = labels[node].name
                text = Cloned(node=name, clone=SecondMachine(node=name, mac=clones[node]))
                self._report(ReportNodeFault(node=node, because=text), as_follower=context.phase is NodePhase.MEMBER)
        self._known_clones = set(clones)

    def _report(self, event: ReportNodeFault, *, as_follower: bool = False) -> None:
        context, config = self._context, self._context.config
        is_known = config is not None and event.node in config.nodes
        if (context.leader.here or as_follower) and is_known and len(self._events) < EVENTS_MAX:
            self._events.append(event)
        else:
            context.log("node.trouble", NodeTrouble(because=event.because), 0, Severity.WARNING)

    def _propose_event(self) -> None:
        """Propose the oldest event under one request id until the log has answered."""
        context = self._context
        if context.config is not None and self._request in context.config.recent:
            self._events.popleft()
            self._request = None
        if self._events and context.coordinator is not None and not context.proposals.is_busy("trouble"):
            self._request = context.propose("trouble", self._events[0], request=self._request)
