"""Explanation of a network: its present faults, and what its failure does or would do."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from clussvc.diagnostics.resilience import loss_of_network, problems_after
from clussvc.diagnostics.rules.node_problems import interface_problems
from clussvc.groups.impact.losses import listed
from clussvc.groups.reporting.what_if import simulate
from clussvc.model.config import Config
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.states import InterfaceState
from clussvc.state.nodes.connectivity import interface_states, reported_interface

_CHECK = "Check the cables, the switch and the firewall."


def describe_network(config: Config, network: Network, now_ms: int) -> Iterator[str]:
    """Describe the network's faults and, unless it has failed completely, what that would do."""
    states = {key: state for key, state in interface_states(config, network).items() if config.nodes[key].up}
    failed = [key for key, state in states.items() if state is InterfaceState.FAILED]
    apart = InterfaceState.UNREACHABLE in states.values()
    left = states.keys() - failed
    is_split = all(left - {key} <= set(reported_interface(config.nodes[key], network.position).silent) for key in left)
    faults = [problem.sentence for problem in interface_problems(config, network)]
    if states and (not left or (apart and is_split)):
        yield f"{network.name} has failed: no node reaches another one on it."
        yield from faults
        yield from _describe_failure(config, network, [config.nodes[key] for key in states], is_certain=len(left) != 2)
        return
    if failed or apart:
        yield f"{network.name} has partly failed."
        yield from faults
        yield from (_CHECK, "If it failed completely:")
    yield from _describe_loss(config, network, now_ms)


def _describe_failure(config: Config, network: Network, nodes: Sequence[Node], *, is_certain: bool) -> Iterator[str]:
    if groups := loss_of_network(config, network).unreached:
        yield f"Clients {'cannot' if is_certain else 'may be unable to'} reach {listed(groups)}."
    if network.internal and len(nodes) > 1 and (other := _other_network(config, network, nodes)):
        yield f"{listed(each.name for each in nodes)} continue over {other}."
    yield _CHECK


def _describe_loss(config: Config, network: Network, now_ms: int) -> Iterator[str]:
    """Explain what the failure of a network would do, and how to prevent that."""
    loss = loss_of_network(config, network)
    reasons, outcome = list(problems_after(config, loss, now_ms)), simulate(config, loss, now_ms=now_ms)
    cut_off = ", ".join(map(config.node_name, loss.nodes))
    if cut_off and not reasons:
        yield f"The groups would survive the failure of {network.name}, but the cluster would lose {cut_off}."
    else:
        yield f"The cluster {'does not tolerate' if reasons else 'tolerates'} the failure of {network.name}."
    yield from reasons
    if not network.internal:
        return
    left = [each for each in config.nodes.values() if each.up and each.id not in loss.nodes]
    other = _other_network(config, network, left)
    if not outcome.holds or not other:
        if cut_off:
            yield "Connect the nodes with a second network, or give this one redundant interfaces and switches."
        return
    yield f"{', '.join(each.name for each in left)} would continue over {other}."
    if cut_off:
        moves = ", ".join(f"{each.group} to {each.after}" for each in outcome.changes[:10] if each.after)
        yield f"{cut_off} would be cut off. Groups that would move: {moves or 'none'}."
        yield f"Give {cut_off} a working connection to {other}."


def _other_network(config: Config, lost: Network, nodes: Sequence[Node]) -> str:
    """Return the name of another internal network that works on all these nodes, or an empty string."""
    for other in config.all_networks:
        states = interface_states(config, other)
        if other.internal and other.id != lost.id and all(states.get(each.id) is InterfaceState.UP for each in nodes):
            return other.name
    return ""
