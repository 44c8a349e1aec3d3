"""API views of networks and interfaces: their settings, what the nodes reported, and the derived states."""

from __future__ import annotations

from typing import TYPE_CHECKING

from clussvc.model.config import Config
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.states import InterfaceState
from clussvc.state.nodes.connectivity import (
    failure_reason,
    interface_states,
    network_state,
    reported_interface,
    subnets,
)

if TYPE_CHECKING:
    from clussvc.api.results.objects import InterfaceRow, NetworkRow

ROLE_NAMES = ("none", "internal", "client", "internal and client")


def network_of(config: Config, network: Network) -> NetworkRow:
    """Describe a network with its state."""
    states = interface_states(config, network)
    state = network_state(states.values())
    return {
        "name": network.name,
        "id": network.id,
        "state": state.value,
        "state_number": state.number,
        "role": network.role,
        "role_words": ROLE_NAMES[network.role],
        "priority": network.priority,
        "address": network.address,
        "mask": network.mask,
        "subnets": [str(each) for each in sorted(subnets(config, network), key=lambda one: (one.version, one))],
        "ping_targets": list(network.ping_targets),
        "interfaces": len(states),
    }


def interfaces_of(config: Config, network: Network) -> list[InterfaceRow]:
    """Describe all interfaces on one network."""
    states = interface_states(config, network)
    return [_interface(config, network, config.nodes[node], state) for node, state in states.items()]


def _interface(config: Config, network: Network, node: Node, state: InterfaceState) -> InterfaceRow:
    reported = reported_interface(node, network.position)
    unreachable = [
        config.node_name(other) for other in reported.silent if other in config.nodes and config.nodes[other].up
    ]
    return {
        "name": f"{network.name} - {node.name}",
        "node": node.name,
        "network": network.name,
        "adapter": reported.adapter,
        "address": reported.address,
        "state": state.value,
        "state_number": state.number,
        "because": failure_reason(config, network, node.id) if state is InterfaceState.FAILED else "",
        "does_not_hear": unreachable if node.up else [],
    }
