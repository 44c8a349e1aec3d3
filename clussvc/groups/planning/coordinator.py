"""Coordinator: decides the next batch of updates from the configuration and the heartbeats.

The coordinator is the Raft leader while it holds quorum. It admits nodes, declares nodes down, assigns released groups,
answers failover requests, fails groups back and extends the set of voters. Every update that it proposes carries
preconditions, so it keeps no state: a new coordinator reads the same configuration and reaches the same decisions. When
a node is declared down, the groups are planned on the resulting configuration, so that the node failure and the new
owners are committed in one log entry.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from clussvc.groups.planning.failback_delay import UptimeTracker
from clussvc.groups.planning.planner import plan
from clussvc.groups.planning.start_timeout import move_unstarted
from clussvc.groups.stability import expired_series, next_review_ms
from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import DownWhileUnhealthy
from clussvc.model.hot_values import hot_value
from clussvc.model.ids import GroupId, NodeId, RequestId
from clussvc.model.states import HealthFault
from clussvc.quorum import tie_breaker
from clussvc.quorum.membership import regroup
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.fencing import end_fence_waits, with_doubt
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.state.apply.entry import apply_update, apply_with
from clussvc.state.updates import Batch, DropVote, NodeDown, Proposal, Update

GROUPS_PER_PLAN_MAX = 100
"""Maximum number of decisions in one plan. Planning a thousand groups, or applying that many decisions, would take
longer than a lease.
"""

UPDATES_PER_BATCH_MAX = 500
"""Maximum number of updates in one log entry, which keeps the entry well below its size limit. The remaining updates
follow in the next batch.
"""


@hot_value
class Coordination:
    """The updates to propose now, and the wall-clock time at which to run again if nothing changes."""

    updates: tuple[Update, ...]
    planned: bool = False
    """Whether the planner was run."""
    next_wall_ms: int | None = None
    add_log_members: tuple[NodeId, ...] = ()
    remove_log_members: tuple[NodeId, ...] = ()


_plan_one_batch = partial(plan, max_decisions=GROUPS_PER_PLAN_MAX)


def coordinate(
    config: Config,
    table: HeartbeatTable,
    *,
    node: NodeId,
    own_request: tuple[int, int] | None,
    log_members: frozenset[NodeId],
    now_ms: int,
    wall_ms: int,
    plan_due: bool,
    failure_quorum: FailureQuorum,
    reported_version: int = 0,
    decision: WitnessDecision | None = None,
    fenced: Sequence[Update] = (),
    unfit: Mapping[NodeId, str] | None = None,
    excluded: Mapping[NodeId, str] | None = None,
    unstarted: Collection[GroupId] = (),
    uptime: UptimeTracker | None = None,
    down_ms: Mapping[NodeId, int] | None = None,
    holds_elapsed: Mapping[str, int] | None = None,
) -> Coordination:
    """Decide what to propose next.

    - ``own_request``: this node's boot and attempt numbers while it is itself waiting to be admitted.
    - ``reported_version``, ``decision``: this node's announced voters version, and the witness's decision if known.
    - ``unfit``, ``excluded``: the nodes that are neither admitted nor given groups, or that must leave, with reasons.
    - ``fenced``, ``unstarted``: the results of fencing and ended waits; the groups whose owners have started nothing.
    - ``uptime``, ``down_ms``: how long the nodes have been up or down, for FailbackDelay and FailoverDelay.
    - ``plan_due``: False skips the planner, which is unnecessary while the configuration is unchanged.
    """
    unfit = unfit or {}
    admitted = regroup.admit(config, table, node=node, own=own_request, now_ms=now_ms, wall_ms=wall_ms)
    failed = regroup.declare_down(config, table, excluded, node=node, failure_quorum=failure_quorum, now_ms=now_ms)
    members: list[Update] = [
        *fenced,
        *_failures(config, table, failed, unfit, now_ms),
        *regroup.settled(config, table, node=node, announced_version=reported_version),
        *(each for each in admitted if each.node == node or each.node not in unfit),
    ]
    votes = tie_breaker.next_step(config, table, node=node, log_members=log_members, decision=decision, now_ms=now_ms)
    if votes.update is not None and (not members or isinstance(votes.update, DropVote)):
        # This must come last: the node failures above were decided under the voters version that it replaces.
        members.append(votes.update)
    planned = None
    if members or plan_due:
        expected = _config_after(config, members, node, wall_ms) if members else config
        uptimes = uptime.uptimes(expected, now_ms, table) if uptime is not None else None
        planned = _plan_one_batch(
            expected, now_ms=wall_ms, unfit=unfit, uptimes=uptimes, down_ms=down_ms, holds_elapsed=holds_elapsed
        )
    updates = (*members, *planned.updates, *expired_series(config, wall_ms)) if planned else ()
    # Start timeouts are decided on the current configuration, so only when nothing else changes in this batch.
    overdue = move_unstarted(config, unstarted, unfit=unfit, wall_ms=wall_ms) if unstarted and not updates else ()
    return Coordination(
        updates=(*updates, *overdue)[:UPDATES_PER_BATCH_MAX],
        planned=planned is not None,
        next_wall_ms=next_review_ms(config, planned.next_ms) if planned else None,
        add_log_members=votes.add_log_members,
        remove_log_members=votes.remove_log_members,
    )


def _failures(
    config: Config, table: HeartbeatTable, failed: Iterable[NodeDown], unfit: Mapping[NodeId, str], now_ms: int
) -> Iterator[Update]:
    """Yield the ends of waits for a fence, and then the new node failures with what is known about them."""
    yield from end_fence_waits(config, table, now_ms)
    for down in failed:
        yield with_doubt(config, table, _with_health_fault(down, table, unfit), now_ms)


def _with_health_fault(down: NodeDown, table: HeartbeatTable, unfit: Mapping[NodeId, str]) -> NodeDown:
    """Add the health fault that the node last reported to the reason for declaring it down."""
    heartbeat = table.last(down.node)
    if heartbeat is None or heartbeat.fault is HealthFault.NONE or down.node not in unfit:
        return down
    return replace(down, because=DownWhileUnhealthy(problem=unfit[down.node], because=down.because))


def _config_after(config: Config, updates: list[Update], node: NodeId, wall_ms: int) -> Config:
    """Return the configuration that these updates will produce once the replicated log applies them."""
    proposal = Proposal(
        request=RequestId("expected"), proposer=node, at_ms=wall_ms, update=Batch(updates=tuple(updates))
    )
    return apply_with(apply_update, config, proposal).config
