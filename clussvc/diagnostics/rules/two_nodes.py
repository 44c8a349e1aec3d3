"""Advice for clusters with two votes: what keeps them from surviving the loss of a node, and how a survivor goes on."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.facts.nodes.fencing import TieUnbroken
from clussvc.model.objects.nodes import Node
from clussvc.model.quorum import QuorumKind
from clussvc.model.view import LiveView
from clussvc.quorum.repair_advice import force_command
from clussvc.state.nodes.fence_levels import verified_levels


def tie_warnings(config: Config) -> list[str]:
    """Return why the loss of one of two voters would stop the cluster, as sentences without the full stop."""
    if config.fencing_tie_breaker and (reason := _why_fencing_is_unused(config)):
        warnings = [f"FencingTieBreaker=1 has no effect, because {reason}"]
    elif config.fencing_tie_breaker:
        return [
            f"{node.name} has no enabled fence device with Verify=1, so its failure stops all groups until you run "
            f"'cluster node confirm-down {node.name} --force'"
            for node in config.nodes.values()
            if not verified_levels(config, node.id)
        ]
    else:
        warnings = []
    if len(config.voters) == 2 and config.quorum.kind is QuorumKind.MAJORITY and not config.witness.configured:
        nodes = config.nodes
        can_fence = len(nodes) == 2 and all(verified_levels(config, each) for each in nodes)
        warnings.append(
            "The cluster has two votes and no tie-breaker, so the failure of either voter stops all groups. Add a "
            "witness (cluster quorum set-witness LOCATION) or a third voter"
            + ", or set FencingTieBreaker=1"
            * can_fence
        )
    return warnings


def _why_fencing_is_unused(config: Config) -> str:
    if config.quorum.kind is not QuorumKind.MAJORITY:
        return f"the quorum is a {config.quorum.kind.value}"
    if config.witness.configured:
        return "the witness breaks ties"
    if len(config.nodes) != 2:
        return "it needs exactly two nodes"
    return "a node has NodeWeight=0" if any(not each.weight for each in config.nodes.values()) else ""


def tie_cause(view: LiveView) -> str:
    """Return what the node does about a tie without the remedy, for use beside :func:`survivor_advice`."""
    unbroken = TieUnbroken.within(view.tie)
    return unbroken.cause if unbroken else view.tie


def lost_peer(config: Config, view: LiveView) -> Node | None:
    """Return the other of two nodes if it is unreachable, and the answering node has no quorum without it."""
    others = [each for each in config.nodes.values() if each.id != view.node]
    if len(others) != 1 or config.quorum.on_disk or (view.holds_quorum and not view.tie):
        return None
    peer = view.peers.get(others[0].id)
    silent = peer is None or peer.silent_ms is None or peer.silent_ms > config.timing.lease_ms
    return others[0] if silent or view.tie else None


def survivor_advice(config: Config, view: LiveView, peer: Node) -> str:
    """Return how the answering node can continue without ``peer``; see :func:`lost_peer`."""
    if view.witness_tie:
        return view.witness_tie.remedy
    if view.tie:
        return (
            f"If fencing does not succeed, power {peer.name} off yourself, then run on this node: "
            f"cluster node confirm-down {peer.name} --force"
        )
    name = config.node_name(view.node)
    first = "Restore access to the witness, or start" if view.witness_problem else "Start"
    loss = f", losing any changes that {peer.name} made alone" if config.has_arbiter or config.dynamic_votes else ""
    return (
        f"{first} {peer.name} or repair the network. To continue without it{loss}, power it off, then run on {name}: "
        f"{force_command(name)}"
    )
