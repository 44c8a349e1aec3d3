"""What the coordinator proposes: one batch at a time, decided from the configuration and the heartbeats.

The coordinator is the leader of the log while it holds quorum. It admits and declares down, gives released groups to
nodes, answers wishes for failover, fails groups back, and extends the set of voters. Everything it proposes carries
preconditions, so it needs no memory: after a change of coordinator the next one looks at the same configuration and
comes to the same conclusions. The consequences of a declared death are planned on the configuration as it will be, so
that the death and the new owners travel in one entry of the log.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from clussvc.global_update.apply import apply
from clussvc.global_update.update import Batch, DropVote, NodeDown, Proposal, Update
from clussvc.groups.planner import plan
from clussvc.groups.probation import Probation
from clussvc.groups.unbegun import take_back
from clussvc.membership import regroup, tie_break
from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.membership.jury import Jury
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId, RequestId
from clussvc.model.states import Ailment
from clussvc.quorum.stand_in import Decision

GROUPS_PER_PLAN_MAX = 100
"""Deciding about a thousand groups, and reading that in the log, would each take longer than a lease."""

UPDATES_PER_BATCH_MAX = 500
"""The rest follows in the next batch; keeps one log entry well below its size limit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Coordination:
    """What to propose now, and when to look again although nothing happened (wall clock)."""

    updates: tuple[Update, ...]
    planned: bool = False
    """Whether the groups were looked at."""
    next_wall_ms: int | None = None
    add_log_members: tuple[NodeId, ...] = ()
    remove_log_members: tuple[NodeId, ...] = ()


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
    jury: Jury,
    said_version: int = 0,
    decision: Decision | None = None,
    fenced: Sequence[Update] = (),
    unfit: Mapping[NodeId, str] | None = None,
    unbegun: Collection[GroupId] = (),
    probation: Probation | None = None,
    holds_elapsed: Mapping[str, int] | None = None,
) -> Coordination:
    """Decide. ``own_request`` is this node's boot and attempt while it asks to be admitted itself; ``fenced`` is what
    came of fencing; ``jury`` judges silences; ``said_version`` is the version of voters and timing that this node says
    it acts by; ``decision`` is what the witness has decided, as far as this node knows. ``unfit`` are the nodes that
    cannot act, each with the reason: they are neither admitted nor given anything. Of the groups in ``unbegun`` the
    owners have begun nothing. ``probation`` knows how the nodes have fared.

    ``plan_due`` False skips the groups, which need no look as long as nothing in the configuration has changed.
    """
    unfit = unfit or {}
    admitted = regroup.admit(config, table, node=node, own=own_request, now_ms=now_ms, wall_ms=wall_ms)
    members: list[Update] = [
        *fenced,
        *(
            _with_ailment(down, table, unfit)
            for down in regroup.declare_down(config, table, node=node, jury=jury, now_ms=now_ms)
        ),
        *regroup.settled(config, table, node=node, said_version=said_version),
        *(each for each in admitted if each.node == node or each.node not in unfit),
    ]
    votes = tie_break.next_step(config, table, node=node, log_members=log_members, decision=decision, now_ms=now_ms)
    if votes.update is not None and (not members or isinstance(votes.update, DropVote)):
        # The silences were judged by the version of the voters that this ends, so it comes behind them.
        members.append(votes.update)
    planned = None
    if members or plan_due:
        expected = _after(config, members, node, wall_ms) if members else config
        trials = probation.trials(expected, now_ms) if probation is not None else None
        planned = plan(
            expected, now_ms=wall_ms, unfit=unfit, trials=trials, holds_elapsed=holds_elapsed, most=GROUPS_PER_PLAN_MAX
        )
    # When nothing else is to change, these are decided on the configuration as it is.
    quiet = not members and not (planned and planned.updates)
    taken_back = take_back(config, unbegun, unfit=unfit, wall_ms=wall_ms) if unbegun and quiet else ()
    return Coordination(
        updates=(*members, *(planned.updates if planned else ()), *taken_back)[:UPDATES_PER_BATCH_MAX],
        planned=planned is not None,
        next_wall_ms=planned.next_ms if planned else None,
        add_log_members=votes.add_log_members,
        remove_log_members=votes.remove_log_members,
    )


def _with_ailment(down: NodeDown, table: HeartbeatTable, unfit: Mapping[NodeId, str]) -> NodeDown:
    """What the node has said of itself before it fell silent is why it did."""
    heartbeat = table.last(down.node)
    if heartbeat is None or heartbeat.ailment is Ailment.NONE or down.node not in unfit:
        return down
    return replace(down, because=f"{unfit[down.node]}; {down.because}")


def _after(config: Config, updates: list[Update], node: NodeId, wall_ms: int) -> Config:
    """The configuration as it will be when these updates are applied; they are applied for real through the log."""
    proposal = Proposal(
        request=RequestId("expected"), proposer=node, at_ms=wall_ms, update=Batch(updates=tuple(updates))
    )
    return apply(config, proposal).config
