"""Tie-breaker management: the coordinator's steps that keep a witness or a dropped vote in force.

A tiebreaker lets exactly one half of the voters continue after an even split. With dynamic votes (dynamic quorum), the
cluster can shrink to the last man standing. :mod:`clussvc.quorum.virtual_voter` explains dropped votes and virtual
voters. The witness is *open* while it may break a tie for the current voters, and *closed* otherwise.

Two sets change independently, one step at a time and each by its own rules: the voters in the configuration, whose
leases and silences count, and the members of the Raft log, whose journals count. This module chooses the next step for
both, so that they converge on the same voters, with a tie-breaker if their number is even
(docs/decisions/tie-breakers.md)::

    closed --all up use this version; log = voters--> virtual voter joins the log --> open
      ^                                                                                |
      |   a node is to join, leave, or gain or lose a vote: CloseWitness               |
      +--------------------------------------------------------------------------------+
      |   the witness has dropped a vote: DropVote                                     |
      +--------------------------------------------------------------------------------+

If the witness is closed and the log still has the virtual voter of an earlier version, the node whose vote was dropped
leaves the log first, then the virtual voter. After that, nodes join and leave according to their heartbeats.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.settings import PROFILES
from clussvc.model.states import HealthFault, NodePhase
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.quorum.membership.regroup import all_use_current_voters, next_change
from clussvc.quorum.virtual_voter import (
    WitnessDecision,
    dropped_by,
    dropped_vote_voter,
    split_members,
    version_of,
    witness_voter,
)
from clussvc.state.nodes.non_voters import is_non_voter
from clussvc.state.updates import CloseWitness, DropVote, OpenWitness, RemoveNode, SetVoter

FRESH_HEARTBEATS = 2
"""A node joins the log only if its last heartbeat is at most this many intervals old. A lost node's is older."""
SLOWEST_INTERVAL_MS = max(each.heartbeat_interval_ms for each in PROFILES.values())

VoteChange = SetVoter | RemoveNode | OpenWitness | CloseWitness | DropVote


@dataclass(frozen=True, slots=True, kw_only=True)
class VoteStep:
    """The next step: at most one configuration update, and changes to the members of the Raft log."""

    update: VoteChange | None = None
    add_log_members: tuple[NodeId, ...] = ()
    remove_log_members: tuple[NodeId, ...] = ()


_NO_STEP = VoteStep()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Situation:
    config: Config
    node: NodeId
    nodes: frozenset[NodeId]
    """The log members that are real nodes."""
    virtual_voter: NodeId | None
    joiners: tuple[NodeId, ...]
    leavers: tuple[NodeId, ...]
    change: SetVoter | RemoveNode | None
    """The next change to voters or members that is unrelated to the tie-breaker."""
    settled: bool
    """Whether every node that is up uses the current voters version."""

    @property
    def change_pending(self) -> bool:
        return bool(self.joiners or self.leavers or self.change)


def next_step(
    config: Config,
    table: HeartbeatTable,
    *,
    node: NodeId,
    log_members: frozenset[NodeId],
    decision: WitnessDecision | None,
    now_ms: int,
) -> VoteStep:
    """Return the next step towards the voters and log members that the live nodes and the administrator require."""
    if config.quorum.on_disk:
        # The disk log has no votes, and the disk's owner needs none.
        return VoteStep(update=next_change(config, table, node=node, now_ms=now_ms))
    if _is_plain_majority(config, log_members):
        return _NO_STEP
    nodes, virtual_voter = split_members(log_members)
    situation = _Situation(
        config=config,
        node=node,
        nodes=nodes,
        virtual_voter=virtual_voter,
        joiners=tuple(
            each.id
            for each in config.nodes.values()
            if each.id not in nodes and not is_non_voter(each) and _is_awaited(config, table, node, each.id, now_ms)
        ),
        leavers=tuple(sorted(member for member in nodes if _leaves_the_log(config, table, node, member, now_ms))),
        change=next_change(config, table, node=node, now_ms=now_ms),
        settled=all_use_current_voters(config, table, node=node, now_ms=now_ms),
    )
    step = _while_open(situation, decision) if config.witness_open else _while_closed(situation, decision)
    unreachable = [each for each in situation.joiners if not _is_reachable(config, table, node, each, now_ms)]
    return replace(step, add_log_members=tuple(each for each in step.add_log_members if each not in unreachable))


def _is_reachable(
    config: Config, table: HeartbeatTable, me: NodeId, node: NodeId, now_ms: int, interval_ms: int = 0
) -> bool:
    """Return whether the node currently exchanges heartbeats with this one.

    A new log member is needed for commits immediately, so a node that was just lost must not be added. A node also
    counts as reachable if only others receive its heartbeats: after a long absence it may not know this node, and can
    learn of it only from the log.
    """
    fresh_ms = FRESH_HEARTBEATS * (interval_ms or config.timing.heartbeat_interval_ms)
    heartbeat, silent_ms = table.last(node), table.silent_ms(node, now_ms)
    if heartbeat is not None and heartbeat.fault is HealthFault.MUTE:
        # It could not reply, which would stall the log.
        return False
    if heartbeat is not None and silent_ms is not None and silent_ms <= fresh_ms:
        return heartbeat.receives(me, fresh_ms)
    for other in config.nodes:
        heartbeat, silent_ms = table.last(other), table.silent_ms(other, now_ms)
        if heartbeat is None or silent_ms is None or silent_ms > fresh_ms:
            continue
        if heartbeat.receives(node, fresh_ms):
            return True
    return False


def _is_plain_majority(config: Config, log_members: frozenset[NodeId]) -> bool:
    """Return whether the log's members are exactly the nodes, all of which vote and stay, without a tie-breaker."""
    if config.dynamic_votes or config.has_arbiter or config.nodes.keys() != log_members:
        return False
    return all(each.voter and each.weight and not each.evicting for each in config.nodes.values())


def _is_awaited(config: Config, table: HeartbeatTable, me: NodeId, node: NodeId, now_ms: int) -> bool:
    """Return whether the node is reachable, allowing for a slower timing profile that it may still be using.

    A node outside the log has not learned of a faster profile, and would seem unreachable between two of its
    heartbeats. The steps that prepare for adding the node would then be done and undone repeatedly. A node
    that is about to exit is not awaited.
    """
    last = table.last(node)
    if last is not None and last.phase in (NodePhase.STOPPING, NodePhase.STOPPED):
        return False
    if last is not None and not last.may_support(config.level):
        return False  # It could not read the log.
    if last is not None and last.phase is NodePhase.ASKING and last.voters_version < config.timing_version:
        return _is_reachable(config, table, me, node, now_ms, interval_ms=SLOWEST_INTERVAL_MS)
    return _is_reachable(config, table, me, node, now_ms)


def _leaves_the_log(config: Config, table: HeartbeatTable, me: NodeId, member: NodeId, now_ms: int) -> bool:
    """Return whether a member must leave the log: it was evicted, is non-voting, or is down without its dynamic vote.

    A healthy node that is rejoining stays. After withdrawing it must follow the log for some time before it may request
    admission, which it never could if it were removed repeatedly.
    """
    known = config.nodes.get(member)
    if known is None:
        return member in config.evicted
    if is_non_voter(known):
        return True
    if not config.dynamic_votes or known.up or known.voter:
        return False
    heartbeat = table.last(member)
    healthy = heartbeat is not None and (heartbeat.phase, heartbeat.fault) == (NodePhase.ASKING, HealthFault.NONE)
    return not (healthy and _is_reachable(config, table, me, member, now_ms))


def _while_open(state: _Situation, decision: WitnessDecision | None) -> VoteStep:
    config, version = state.config, state.config.voters_version
    wanted = witness_voter(config.witness.opened)
    if decision is not None and decision.version == config.witness.opened:
        return VoteStep(update=DropVote(node=decision.dropped, voters_version=version))
    if state.change_pending or not config.has_arbiter:
        return VoteStep(update=CloseWitness(voters_version=version))
    if state.virtual_voter is not None and state.virtual_voter != wanted:
        return _remove_virtual_voter(state, decision)
    if state.virtual_voter is None:
        if state.nodes == config.voters:
            return VoteStep(add_log_members=(wanted,))
        return VoteStep(update=CloseWitness(voters_version=version))
    return VoteStep()


def _while_closed(state: _Situation, decision: WitnessDecision | None) -> VoteStep:
    config, virtual_voter = state.config, state.virtual_voter
    if virtual_voter is None:
        return _without_tie_breaker(state)
    if version_of(virtual_voter) == config.voters_version and config.has_arbiter:
        if state.change_pending or state.nodes != config.voters:
            return VoteStep(update=state.change, remove_log_members=(virtual_voter,))
        opened = OpenWitness(voters_version=config.voters_version) if state.settled else None
        return VoteStep(update=opened)
    dropped = dropped_by(virtual_voter)
    if dropped is not None and dropped not in state.nodes and state.joiners == (dropped,) and len(state.nodes) % 2:
        return VoteStep(update=state.change, add_log_members=state.joiners)
    waits = not state.joiners and not state.leavers and (state.change is not None or not state.settled)
    if waits and dropped in config.voters and state.nodes == config.voters and config.has_arbiter:
        # Until the witness can be opened for all voters, the log does not count the new node.
        return VoteStep(update=state.change)
    in_force = dropped is not None and dropped not in config.voters and state.nodes == config.voters | {dropped}
    wanted = config.dynamic_votes or config.has_arbiter
    if in_force and wanted and not state.joiners and not set(state.leavers) - {dropped}:
        # This is the target state. The dropped node leaves the log when it is down.
        return VoteStep(update=state.change, remove_log_members=state.leavers)
    step = _remove_virtual_voter(state, decision)
    return VoteStep(update=state.change, remove_log_members=step.remove_log_members)


def _remove_virtual_voter(state: _Situation, decision: WitnessDecision | None) -> VoteStep:
    """Remove an obsolete virtual voter.

    The node whose vote it dropped is removed first. Otherwise the remaining nodes might not be a majority.
    """
    assert state.virtual_voter is not None
    dropped = dropped_by(state.virtual_voter)
    if dropped is None and decision is not None and decision.version == version_of(state.virtual_voter):
        dropped = decision.dropped if decision.voters == state.nodes else None
    if dropped in state.nodes and dropped not in state.config.voters and dropped != state.node:
        known = state.config.nodes.get(dropped) if dropped is not None else None
        if dropped is not None and (known is None or not known.up or version_of(state.virtual_voter) is not None):
            return VoteStep(remove_log_members=(dropped,))
    return VoteStep(remove_log_members=(state.virtual_voter,))


def _without_tie_breaker(state: _Situation) -> VoteStep:
    config = state.config
    ties = config.dynamic_votes or config.has_arbiter
    if ties and len(state.joiners) == 1 and not state.leavers and len(state.nodes) % 2:
        # Add the node with its vote dropped, so that the others can continue if it is lost again.
        return VoteStep(update=state.change, add_log_members=(dropped_vote_voter(state.joiners[0]),))
    if state.change_pending:
        return VoteStep(update=state.change, add_log_members=state.joiners, remove_log_members=state.leavers)
    if not state.settled or len(state.nodes) % 2:
        return VoteStep()
    if config.has_arbiter and state.nodes == config.voters:
        return VoteStep(add_log_members=(witness_voter(config.voters_version),))
    without_vote = state.nodes - config.voters
    if config.dynamic_votes and len(without_vote) == 1 and config.voters <= state.nodes:
        return VoteStep(add_log_members=(dropped_vote_voter(next(iter(without_vote))),))
    return VoteStep()
