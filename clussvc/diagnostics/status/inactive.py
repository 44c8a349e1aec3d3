"""The sentences with which a node that is not an active member begins its answers."""

from __future__ import annotations

from clussvc.diagnostics.observed import was_stopped
from clussvc.model.config import Config
from clussvc.model.facts.nodes.combining import all_of, parts_of
from clussvc.model.facts.nodes.phases import LeftCluster, NodeStops, RoutineWait, ServiceStarting
from clussvc.model.facts.nodes.releasing import QuorumLoss
from clussvc.model.security.secrets import masked_text
from clussvc.model.user_input.phrases import joined
from clussvc.model.view import LiveView


def describe_inactive_node(config: Config, view: LiveView) -> str:
    """Return what this node is doing, which nodes it misses, and any other reason."""
    name = config.node_name(view.node)
    lack = "" if view.holds_quorum else "has no quorum and "
    sentences = [f"{name} {lack}{view.phase.activity}."]
    missing = [] if view.holds_quorum else _describe_missing(config, view)
    sentences += missing
    if view.witness_tie:
        sentences.append(f"Reason: {view.witness_tie.cause}.")
    elif view.tie:
        sentences.append(f"{name} is breaking a tie; see 'cluster status'.")
    elif details := details_of(view, names_missing_nodes=bool(missing)):
        sentences.append(f"Details: {masked_text(details)}.")
    return " ".join(sentences)


def details_of(view: LiveView, *, names_missing_nodes: bool = False) -> str:
    """Return the parts of the node's note that its phase, or a sentence on the missing nodes, does not imply."""
    parts = [part for part in parts_of(view.note) if not isinstance(part, (RoutineWait, ServiceStarting, NodeStops))]
    if names_missing_nodes:
        parts = [part for part in parts if not (isinstance(part, LeftCluster) and isinstance(part.because, QuorumLoss))]
    return all_of(*parts)


def _describe_missing(config: Config, view: LiveView) -> list[str]:
    stopped: list[str] = []
    unreachable: list[str] = []
    for node in config.nodes.values():
        peer = view.peers.get(node.id)
        if peer is not None and (peer.silent_ms is None or peer.silent_ms > config.timing.lease_ms):
            (stopped if was_stopped(node) else unreachable).append(node.name)
    states = (unreachable, "unreachable"), (stopped, "stopped")
    return [f"{joined(names)} {'are' if names[1:] else 'is'} {state}." for names, state in states if names]
