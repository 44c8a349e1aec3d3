"""The coordinator role in the core: the log leader's regroup, group placement, fencing and log membership changes.

The decisions are made in :mod:`clussvc.groups.planning.coordinator` and :mod:`clussvc.quorum.membership.fencing`.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.core.actions import AddLogMember, FenceNode, ForgetLeader, RemoveLogMember
from clussvc.core.context import NodeContext
from clussvc.core.events import FenceFinished
from clussvc.core.health import HealthSupervisor
from clussvc.core.heartbeats import HeartbeatControl
from clussvc.core.quorum import QuorumState
from clussvc.groups.owner.handover import shutdown_moves
from clussvc.groups.planning.coordinator import UPDATES_PER_BATCH_MAX, Coordination, coordinate
from clussvc.groups.planning.draft import PlannedUpdate
from clussvc.groups.planning.failback_delay import UptimeTracker
from clussvc.groups.planning.failover_delay import DownTimers
from clussvc.groups.planning.maintenance_timers import MaintenanceTimers
from clussvc.groups.planning.replanning import ReplanTrigger
from clussvc.groups.planning.start_timeout import StartTimeouts
from clussvc.model.config import Config
from clussvc.model.ids import RequestId
from clussvc.model.states import NodePhase
from clussvc.quorum.departure import is_shutting_down
from clussvc.quorum.fence_tie_breaker import FenceTieBreaker
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.fencing import (
    FenceCoordinator,
    declare_waiting_down,
    still_fenced_nodes,
    with_pending_fences,
)
from clussvc.quorum.membership.rate_limit import RateLimiter
from clussvc.quorum.membership.regroup import end_waits, outdated_nodes
from clussvc.quorum.membership.stall_grace import StallGrace
from clussvc.quorum.virtual_voter import is_virtual_voter
from clussvc.state.updates import Batch, CreateCluster, SetVoter, Update

MEMBER_CHANGE_PAUSE_MS = 500
"""Pause between attempts to add or remove a log member. A node that has just started may not be connected yet."""

QUICK_CHANGE_PAUSE_MS = 50
"""The same pause for a virtual voter, which needs no connection, and just after another change, which may not have
committed yet. A node whose vote a tie-breaker has dropped resumes its groups only after two changes.
"""


class CoordinatorRole:
    """The coordinator's duties and timers. Every node keeps the timers running, since it may become the leader."""

    def __init__(
        self,
        context: NodeContext,
        quorum: QuorumState,
        health: HealthSupervisor,
        heartbeats: HeartbeatControl,
        tie_breaker: FenceTieBreaker,
        creation: tuple[RequestId, CreateCluster] | None,
    ) -> None:
        self._context, self._quorum, self._health, self._heartbeats = context, quorum, health, heartbeats
        self._tie_breaker, self._creation = tie_breaker, creation
        self.uptime = UptimeTracker()
        self._down_timers = DownTimers()
        self._stall_grace = StallGrace()
        self._maintenance = MaintenanceTimers()
        self._start_timeouts = StartTimeouts()
        self._replanning = ReplanTrigger()
        self._fencing = FenceCoordinator()
        self._rate_limit = RateLimiter()
        self._log_members = context.leader.members
        self._quick_changes_until_ms = 0
        if context.config is not None:
            self.apply_config(context.config)

    def apply_config(self, config: Config) -> None:
        """Update the uptime, downtime and maintenance timers."""
        self._down_timers.update(config, self._context.now_ms)
        self.uptime.update(config, self._context.now_ms)
        self._maintenance.update(config, self._context.now_ms)

    def replan(self) -> None:
        """Run the planner at the next opportunity, even if its inputs are unchanged."""
        self._replanning.reset()

    def fence_finished(self, event: FenceFinished) -> None:
        """Record the result of a fence order."""
        self._fencing.record_result(event.ticket, off=event.off, detail=event.detail, now_ms=self._context.now_ms)

    def step(self, until_ms: int) -> None:
        """Do the coordinator's work if this node is the leader. Other nodes only watch and may fence the leader.

        ``until_ms`` is the expiry of this node's quorum lease.
        """
        context, config = self._context, self._context.config
        if config is None and context.leader.here and self._creation is not None:
            request, update = self._creation
            context.propose("found", update, request=request)
        if self._quorum.disk is None:
            # Winning a quorum disk takes a disk lease, which already gives the other nodes time to return.
            self._stall_grace.observe(until_ms, context.timing, context.now_ms)
        if config is not None and context.leader.here:
            spared = self._stall_grace.spared(config.nodes, context.table, context.timing, context.now_ms)
            self._health.links.coordinate(config, healthy=self._health.healthy, spared=spared)
        if config is None or until_ms <= context.now_ms:
            self._fencing.quorum_lost(context.now_ms)
            return
        fenced = self._fence_nodes(config)
        if not context.leader.here:
            self._health.lag.reset()
            self._start_timeouts.reset()
            if (dead := context.leader.newly_dead(config, context.table)) is not None:
                context.actions.append(ForgetLeader(node=dead))
            return
        self._health.lag.record(context.index, context.timing, context.now_ms)
        if context.proposals.is_busy("coordination"):
            return
        decided = self._decide(config, fenced)
        if decided.planned:
            wait_ms = decided.next_wall_ms - context.wall_ms if decided.next_wall_ms is not None else None
            self._replanning.planned(config, wait_ms=wait_ms, now_ms=context.now_ms)
        allows = self._health.links.allows_vote_change
        if updates := tuple(each for each in decided.updates if not isinstance(each, SetVoter) or allows(config, each)):
            marked = with_pending_fences(config, context.table, updates, context.now_ms)
            context.propose("coordination", Batch(updates=marked))
        self._change_log_members(decided)

    def _decide(self, config: Config, fenced: list[Update]) -> Coordination:
        context, quorum, now_ms = self._context, self._quorum, self._context.now_ms
        outdated = outdated_nodes(config, context.table, now_ms)
        self._health.report_outdated(config, outdated)
        blocked = {**outdated, **self._fencing.blocked_nodes(config, context.table, now_ms)}
        cut_off = still_fenced_nodes(config, context.table, now_ms)
        unavailable = {**self._health.links.unfit, **cut_off, **self._health.unhealthy_nodes(config), **blocked}
        request = context.admission.open_request
        plan_due = self._replanning.due(config, unavailable, now_ms)
        shuts_down = is_shutting_down(config)
        decided = coordinate(
            config,
            context.table,
            node=context.node,
            own_request=(context.boot, request) if context.phase is NodePhase.ASKING and request else None,
            log_members=context.leader.members if quorum.disk is None else frozenset(config.nodes),
            failure_quorum=self._failure_quorum(config),
            reported_version=self._heartbeats.announced_version if context.phase is NodePhase.MEMBER else 0,
            decision=quorum.witness.decision,
            now_ms=now_ms,
            wall_ms=context.wall_ms,
            plan_due=plan_due and not shuts_down,
            fenced=(*fenced, *declare_waiting_down(config, blocked), *end_waits(config, context.table)),
            unfit=unavailable,
            excluded=self._health.links.excluded,
            unstarted=self._start_timeouts.overdue(config, now_ms),
            uptime=self.uptime,
            down_ms=self._down_timers.down_ms(config, context.table, context.node, now_ms),
            holds_elapsed=self._maintenance.elapsed(now_ms),
        )
        if not shuts_down and not (decided.updates and quorum.rests_on_stopping_nodes(config)):
            return decided
        # Whatever started now would lose quorum before it could stop.
        updates: list[Update] = [update for update in decided.updates if not isinstance(update, PlannedUpdate)]
        if shuts_down:
            updates += shutdown_moves(config)
        return replace(decided, updates=tuple(updates[:UPDATES_PER_BATCH_MAX]), planned=False)

    def _failure_quorum(self, config: Config) -> FailureQuorum:
        """Return the nodes that decide whether a silent node is down, and the silent nodes that are spared for now."""
        context, quorum = self._context, self._quorum.failure_quorum()
        spared = self._stall_grace.spared(config.nodes, context.table, context.timing, context.now_ms)
        return replace(quorum, spared=spared) if spared else quorum

    def _change_log_members(self, decided: Coordination) -> None:
        """Request each change of the log's members, and repeat the request after a pause until the log shows the
        change.
        """
        changes: list[AddLogMember | RemoveLogMember] = [AddLogMember(node=each) for each in decided.add_log_members]
        changes += [RemoveLogMember(node=each) for each in decided.remove_log_members]
        if self._log_members != self._context.leader.members:
            self._log_members = self._context.leader.members
            self._quick_changes_until_ms = self._context.now_ms + MEMBER_CHANGE_PAUSE_MS
        for change in changes:
            is_quick = is_virtual_voter(change.node) or self._context.now_ms < self._quick_changes_until_ms
            pause_ms = QUICK_CHANGE_PAUSE_MS if is_quick else MEMBER_CHANGE_PAUSE_MS
            allowed = self._health.links.allows_log_members(self._context.leader.members ^ {change.node})
            if allowed and self._rate_limit.allow(change, self._context.now_ms, pause_ms=pause_ms):
                self._context.actions.append(change)

    def _fence_nodes(self, config: Config) -> list[Update]:
        """Start the fence orders that are due, and return the updates that record the results of earlier ones."""
        context = self._context
        if (fenced := self._tie_breaker.fenced(config)) is not None:
            # Fencing the peer again would hit it while it boots.
            self._fencing.reset()
            return [fenced]
        if not config.fence_devices or not (context.leader.here or context.phase is NodePhase.MEMBER):
            self._fencing.reset()
            return []
        leads = context.coordinator == context.node
        if self._fencing.is_idle(config, context.table, node=context.node, leads=leads, now_ms=context.now_ms):
            return []
        orders = self._fencing.step(
            config,
            context.table,
            node=context.node,
            coordinator=context.coordinator,
            failure_quorum=self._failure_quorum(config),
            now_ms=context.now_ms,
        )
        context.actions += [FenceNode(order=order) for order in orders]
        updates = self._fencing.updates(config, context.table, context.now_ms)
        if updates and not context.leader.here:
            context.propose("fencing", Batch(updates=tuple(updates)))
        return updates
