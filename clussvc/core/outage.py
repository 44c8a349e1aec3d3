"""Outage tracking in the core: notes when this node stops serving, and reports the outage once it is a member again."""

from __future__ import annotations

from dataclasses import replace

from clussvc.core.context import NodeContext
from clussvc.core.interruptions import InterruptionReporter
from clussvc.model.config import Config
from clussvc.model.facts.nodes.outages import ServiceStopped, Stalled
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.outages.interruptions import InterruptionKind
from clussvc.model.outages.node import OpenOutage
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import Heartbeat
from clussvc.state.updates import ReportNodeOutage

PURPOSE = "outage"


class OutageTracker:
    """This node's current outage, and the report of the last one until the log has answered it."""

    def __init__(self, context: NodeContext, earlier: OpenOutage | None) -> None:
        """``earlier`` is the outage that began with the end of the previous service process."""
        self._context = context
        self.current = earlier
        self.interruptions = InterruptionReporter(context)
        self._kind = InterruptionKind.CRASH if earlier is not None and earlier.crashed else None
        """What the current outage counts as; None if a planned stop caused it."""
        self._serving: dict[NodeId, int] | None = None
        """The incarnations of the other members when the outage began. After a start, when they were first heard."""
        self._declared_down = False
        self._ended: tuple[OpenOutage, ReportNodeOutage] | None = None
        self._request: RequestId | None = None

    def begin(
        self,
        reason: str,
        stalled_from_ms: int | None = None,
        *,
        planned: bool = False,
        lease_until_ms: int | None = None,
    ) -> None:
        """Note that the node has stopped serving. After a stall it cannot have served since the stall began, or, if
        only its service was stalled, since its lease expired.
        """
        context, config = self._context, self._context.config
        if self.current is not None or config is None or not context.admission.incarnation:
            return
        began_ms = context.now_ms if stalled_from_ms is None else stalled_from_ms
        # The lease may have been granted under a slower timing.
        lease_ms = max(context.timing.lease_ms, (lease_until_ms or began_ms) - began_ms)
        self.current = OpenOutage(
            began_ms=began_ms,
            uncertainty_ms=min(context.now_ms - began_ms, lease_ms),
            because=reason if stalled_from_ms is None else Stalled(effect=reason),
            planned=planned or context.admission.stop_wanted,
        )
        self._serving = {node.id: node.incarnation for node in config.nodes.values() if node.up}
        self._declared_down = False
        self._kind = self._kind_of_loss(config, was_stalled=stalled_from_ms is not None)

    def _kind_of_loss(self, config: Config, *, was_stalled: bool) -> InterruptionKind | None:
        if self._context.admission.stop_wanted:
            return None
        if was_stalled:
            return InterruptionKind.PAUSE
        if any(node.stopping for node in config.nodes.values()):
            return None
        stopped = sum(node.voter and node.stopped for node in config.nodes.values())
        if not config.quorum.on_disk and 2 * stopped >= len(config.voters):
            return None
        return InterruptionKind.LEASE_LOSS

    def step(self) -> None:
        """Watch the other nodes while this one is not a member."""
        context, member = self._context, self._context.member
        if context.phase in (NodePhase.STOPPING, NodePhase.STOPPED):
            self.begin(ServiceStopped())
        self._declared_down |= member is not None and not member.up
        if self._serving is None and context.admission.open_request:
            self._serving = {each.sender: each.incarnation for each in self._members()}

    def _members(self) -> list[Heartbeat]:
        """Return the recent heartbeats of the other nodes that are members."""
        context, table = self._context, self._context.table
        others = (each for each in (context.config.nodes if context.config else ()) if each != context.node)
        silences = {each: table.silent_ms(each, context.now_ms) for each in others}
        recent = (table.last(each) for each, ms in silences.items() if ms is not None and ms <= context.timing.lease_ms)
        return [each for each in recent if each is not None and each.phase in (NodePhase.MEMBER, NodePhase.STOPPING)]

    def has_released(self, peer: NodeId, now_ms: int) -> bool:
        """Return whether a recent heartbeat says that the peer is not a member, and so runs no groups."""
        return self._phase_of(peer, now_ms) in (NodePhase.STARTING, NodePhase.ASKING, NodePhase.RELEASING)

    def is_cleaning_up(self, peer: NodeId, now_ms: int) -> bool:
        """Return whether a recent heartbeat says that the peer is waiting for its resources to be terminated."""
        return self._phase_of(peer, now_ms) in (NodePhase.STARTING, NodePhase.RELEASING)

    def _phase_of(self, peer: NodeId, now_ms: int) -> NodePhase | None:
        context = self._context
        heartbeat, silent_ms = context.table.last(peer), context.table.silent_ms(peer, now_ms)
        if heartbeat is None or silent_ms is None:
            return None
        member = context.config.nodes.get(peer) if context.config and context.phase is NodePhase.MEMBER else None
        # A new process runs no groups before the log admits it, however old its last heartbeat is.
        awaits_admission = member is not None and member.up and heartbeat.boot > member.boot
        return heartbeat.phase if awaits_admission or silent_ms <= context.timing.lease_ms else None

    def admitted(self, config: Config) -> None:
        """End the outage and prepare its report."""
        context, outage, self.current = self._context, self.current, None
        # A node that was declared down does not know for how long the others went on without it.
        serving = self._serving or {}
        went_on = any(serving.get(each.sender) == each.incarnation for each in self._members())
        whole_cluster = not (went_on or self._declared_down)
        if outage is not None and self._kind is not None:
            duration_ms = context.now_ms - outage.began_ms
            self.interruptions.add(self._kind, duration_ms, outage.because, whole_cluster=whole_cluster)
        merged = self._ended is not None and self._request not in config.recent
        if merged and self._ended is not None:
            # The log refuses a report from an earlier incarnation, so the two outages become one.
            outage = self._ended[0]
        self._ended = self._request = None
        if outage is None or (outage.planned and self._declared_down):
            return
        report = ReportNodeOutage(
            node=context.node,
            incarnation=context.admission.incarnation,
            because=outage.because,
            began_ms=context.wall_ms - (context.now_ms - outage.began_ms),
            duration_ms=context.now_ms - outage.began_ms,
            uncertainty_ms=min(outage.uncertainty_ms, context.now_ms - outage.began_ms),
            planned=outage.planned,
            whole_cluster=whole_cluster and not merged,
        )
        self._ended = outage, report

    def report(self, config: Config) -> None:
        """Propose the report until the log has answered it. The node must be a member."""
        if self._ended is None:
            return
        if self._request in config.recent:
            self._ended = self._request = None
        else:
            # The wall clock may have been set since the admission.
            context, (outage, report) = self._context, self._ended
            report = replace(report, began_ms=context.wall_ms - (context.now_ms - outage.began_ms))
            self._request = context.propose(PURPOSE, report, request=self._request)
