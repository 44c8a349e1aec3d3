"""Problems of running groups whose addresses are on a network that does not work on their owner."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.rules.subjects import of_group
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.problems import Health, Problem
from clussvc.model.states import InterfaceState, ResourceState
from clussvc.model.suggestions import advice
from clussvc.state.nodes.connectivity import interface_states, no_problems_reported
from clussvc.state.resources.client_networks import network_of


def client_network_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the groups that clients cannot reach, or may not reach, although their addresses are online.

    If the fault cannot be located, the group is only degraded, because it may be the other node that is cut off.
    """
    config = snapshot.config
    if no_problems_reported(config):
        return
    states = {network.id: interface_states(config, network) for network in config.all_networks}
    online = (each for each in config.resources.values() if each.state is ResourceState.ONLINE)
    needed = {(each.group, network.id): network for each in online if (network := network_of(config, each))}
    for (key, _), network in needed.items():
        group = config.groups[key]
        state = None if group.owned is None else states[network.id].get(group.owned)
        if state not in (InterfaceState.FAILED, InterfaceState.UNREACHABLE) or group.instance_of is not None:
            continue
        failed, owner = state is InterfaceState.FAILED, config.node_name(group.owned)
        yield of_group(config, group)(
            code="clients-cut-off",
            health=Health.FAILED if failed else Health.DEGRADED,
            summary=f"{group.name} {'is' if failed else 'may be'} unreachable for its clients",
            cause=f"its owner {owner} {'has lost' if failed else 'does not reach all other nodes on'} {network.name}",
            next_step=advice("Check the cable, the switch and the firewall. For details:", "explain", name=group.name),
        )
