"""What stopping nodes mean for quorum: whether it survives them, and when each may leave.

If it cannot survive, the cluster *shuts down*: the stopping nodes keep voting until all groups that need quorum have
stopped cleanly (docs/decisions/shutdown.md). That is derived from the configuration and never stored, so it ends by
itself when another node is admitted.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from clussvc.quorum.virtual_voter import WitnessDecision, voter_sets
from clussvc.state.nodes.non_voters import is_non_voter


def staying_nodes(config: Config) -> frozenset[NodeId]:
    """Return the nodes that are up and not stopping. One that is up only because its fence fails does not count."""
    return frozenset(node.id for node in config.nodes.values() if node.up and not (node.stopping or node.fence_failure))


def can_keep_quorum(config: Config, returning: Collection[NodeId] = ()) -> bool:
    """Return whether the staying and the ``returning`` nodes have quorum, or will after the pending vote changes."""
    nodes = [config.nodes[key] for key in staying_nodes(config).union(returning)]
    voting = [node for node in nodes if not is_non_voter(node)]
    if config.quorum.on_disk:
        return any(not node.quorum_trouble for node in voting)
    if config.dynamic_votes:
        return bool(voting)
    voters = config.voters.union(node.id for node in voting)
    wins_tie = config.has_arbiter and any(not node.quorum_trouble for node in voting)
    return 2 * len(voting) + wins_tie > len(voters)


def is_shutting_down(config: Config) -> bool:
    """Return whether the stop of a node will end quorum, or all nodes are stopping."""
    stopping = [node for node in config.nodes.values() if node.stopping and not node.fence_failure]
    if not stopping:
        return False
    return config.all_stopping or (any(node.voter for node in stopping) and not can_keep_quorum(config))


def rests_on_stopping_nodes(config: Config, phases: Mapping[NodeId, NodePhase]) -> bool:
    """Return whether quorum lasts only as long as the leases from stopping nodes, which may be recorded as down.

    ``phases`` are those of this node and of the nodes that it has heard within a lease.
    """
    leaving, returning = False, []
    for key, phase in phases.items():
        if phase in (NodePhase.STARTING, NodePhase.ASKING):
            returning.append(key)
        elif phase in (NodePhase.STOPPING, NodePhase.STOPPED) or config.nodes[key].stopping:
            leaving = True
    return leaving and not can_keep_quorum(config, returning)


def is_vote_needed(config: Config, node: NodeId) -> bool:
    """Return whether the staying nodes would lose their leases if this node left now."""
    if config.quorum.on_disk or node not in config.voters:
        return False
    return 2 * len(staying_nodes(config) & config.voters) + _tie_is_covered(config) <= len(config.voters)


def relies_on_witness(config: Config, node: NodeId) -> bool:
    """Return whether the staying nodes will need a decision of the witness when this node has left."""
    is_tie = 2 * len(staying_nodes(config) & config.voters) == len(config.voters)
    return is_tie and node in config.voters and config.witness.configured and _tie_is_covered(config)


def is_log_member_needed(
    config: Config, node: NodeId, members: frozenset[NodeId], decision: WitnessDecision | None
) -> bool:
    """Return whether the staying nodes could not commit if this node left now. ``members`` are the Raft log's."""
    if config.quorum.on_disk or node not in members:
        return False
    staying, tie = staying_nodes(config), _tie_is_covered(config)
    return all(2 * len(staying & voters) + tie <= len(voters) for voters in voter_sets(members, decision))


def _tie_is_covered(config: Config) -> bool:
    # With dynamic votes, the coordinator is about to close the witness in order to remove the stopping node's vote.
    return config.witness_open and not config.dynamic_votes
