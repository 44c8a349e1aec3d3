"""Non-voting nodes (``NodeWeight=0``): they run groups under the voters' leases, and never count for quorum.

The property only states what the administrator wants. The coordinator first removes the node's vote, by the same single
step as for an eviction, and then its membership of the Raft log (docs/decisions/membership.md).
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report, bad_property


def is_non_voter(node: Node) -> bool:
    """Return whether the node must not vote and has already lost its vote."""
    return not node.weight and not node.voter


def non_voters(config: Config | None) -> frozenset[int]:
    """Return the nodes that follow the Raft log as learners, or will once they have left its members."""
    nodes = config.nodes.values() if config is not None else ()
    return frozenset(node.id for node in nodes if is_non_voter(node))


def may_own_quorum_disk(config: Config, node: NodeId) -> bool:
    """Return whether the node may acquire the quorum disk, whose owner has the only vote."""
    return node in config.nodes and not is_non_voter(config.nodes[node])


def unwanted_voters(config: Config) -> list[Node]:
    """Return the nodes with NodeWeight 0 whose votes are to be removed now, those that are down first.

    They keep their votes until a node that may vote is up and has one. That is the case after quorum was forced on
    them, where removing votes would only make the survivors depend on a single node.
    """
    nodes = config.nodes.values()
    if not any(node.weight and node.voter and node.up for node in nodes):
        return []
    return sorted((node for node in nodes if node.voter and not node.weight), key=lambda node: node.up)


def check_weight_removal(config: Config, node: Node) -> Report | None:
    """Refuse NodeWeight 0 for a node if the others would have no vote or no quorum."""
    others = [each for each in config.nodes.values() if each.id != node.id and each.weight and not each.evicting]
    counted = [each for each in others if each.voter or each.up]
    up = [each for each in counted if each.up]
    if not others:
        reason = "it is the last node that may vote; set NodeWeight=1 on another node first"
    elif not up or (node.voter and not config.quorum.on_disk and 2 * len(up) <= len(counted)):
        down = ", ".join(each.name for each in (counted or others) if not each.up)
        reason = f"the cluster would lose quorum without its vote; start {down} first"
    else:
        return None
    return bad_property(f"node {node.name}", "NodeWeight", reason)
