"""Network and interface states, derived from what each node reports about its own addresses.

For each address, a node reports a local fault (``trouble``: no link, address missing, no ping target replies) and the
peers whose heartbeats no longer arrive there although they arrive elsewhere (``silent``). One pure function derives the
states from all reports together:

  | interface   | condition                                                                                      |
  |-------------|------------------------------------------------------------------------------------------------|
  | Unavailable | its node is not up                                                                             |
  | Failed      | local fault; or it and every other interface miss each other while two others reach each other |
  | Unreachable | it does not reach some other interface that has not failed                                     |
  | Up          | otherwise                                                                                      |

  | network     | condition                                       |
  |-------------|-------------------------------------------------|
  | Unavailable | no node on it is up                             |
  | Down        | every interface of a node that is up has failed |
  | Partitioned | some interface is unreachable                   |
  | Up          | otherwise                                       |

Two interfaces *reach* each other if neither node misses the other's heartbeats there. A one-way link does not count.
With two nodes, or when every node is isolated, the fault cannot be located, so the interfaces are Unreachable and none
is Failed.

Groups move off a Failed interface, so that state requires reports from both ends of every link. Reports arrive one at a
time, and while a whole network goes down or comes back, half of them would look like the failure of one node.

A network without the internal role carries no heartbeats, so only local faults count there. A node that has not
reported yet is assumed to work.

The states distinguish a NIC failure on one node from the failure or partial partition of a whole network.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from itertools import combinations

from clussvc.model.config import Config
from clussvc.model.facts.nodes.networks import IsolatedInterface
from clussvc.model.ids import NodeId
from clussvc.model.objects.networks import Interface, Network
from clussvc.model.objects.nodes import Node
from clussvc.model.states import InterfaceState, NetworkState


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkStatus:
    """The kernel's view of one of this node's addresses."""

    prefix: int = 0
    """Prefix length of the subnet; 0 if unknown."""
    adapter: str = ""
    problem: str = ""


def interface_states(config: Config, network: Network) -> dict[NodeId, InterfaceState]:
    """Return the interface state of each node that has an address on the network, in node order."""
    members = [node for node in config.nodes.values() if network.position < len(node.addresses)]
    reported = {node.id: reported_interface(node, network.position) for node in members}
    working = [node.id for node in members if node.up and not reported[node.id].trouble]
    lost: set[NodeId] = set()
    unreachable: set[NodeId] = set()
    if network.internal and any(reported[node].silent for node in working):
        lost, unreachable = _separated({node: set(reported[node].silent) for node in working})
    states = {}
    for node in members:
        if not node.up:
            states[node.id] = InterfaceState.UNAVAILABLE
        elif reported[node.id].trouble or node.id in lost:
            states[node.id] = InterfaceState.FAILED
        else:
            states[node.id] = InterfaceState.UNREACHABLE if node.id in unreachable else InterfaceState.UP
    return states


def _separated(silent: Mapping[NodeId, set[NodeId]]) -> tuple[set[NodeId], set[NodeId]]:
    """Return the nodes that are cut off from all others, and the other nodes that have a broken link.

    ``silent`` has the nodes that each working node misses.
    """
    apart = {frozenset((one, other)) for one in silent for other in silent[one] if other in silent and other != one}
    lost: set[NodeId] = set()
    if 2 * len(apart) < len(silent) * (len(silent) - 1):
        # Some nodes still reach each other, so the fault can be located.
        lost = {
            one
            for one in silent
            if all(other in silent[one] and one in silent[other] for other in silent if other != one)
        }
    return lost, {node for pair in apart if not pair & lost for node in pair}


def network_state(states: Collection[InterfaceState]) -> NetworkState:
    """Derive the state of a network from the states of its interfaces."""
    live = [state for state in states if state is not InterfaceState.UNAVAILABLE]
    if not live:
        return NetworkState.UNAVAILABLE
    if all(state is InterfaceState.FAILED for state in live):
        return NetworkState.DOWN
    return NetworkState.PARTITIONED if InterfaceState.UNREACHABLE in live else NetworkState.UP


def reported_interface(node: Node, position: int) -> Interface:
    """Return the node's report for the address at ``position``, or just the address if there is no report."""
    for interface in node.interfaces:
        if interface.position == position:
            return interface
    return Interface(position=position, address=node.addresses[position])


def no_problems_reported(config: Config) -> bool:
    """Return whether no node reports an interface problem. All interfaces are then Up or Unavailable."""
    return not any(each.trouble or each.silent for node in config.nodes.values() for each in node.interfaces)


def failure_reason(config: Config, network: Network, node: NodeId) -> str:
    """Return why an interface has failed, as a clause."""
    member = config.nodes[node]
    problem = reported_interface(member, network.position).trouble
    return problem or IsolatedInterface(node=member.name, network=network.name)


def connected_pairs(config: Config) -> frozenset[frozenset[NodeId]]:
    """Return the pairs of nodes that are up and reach each other on at least one internal network."""
    pairs: set[frozenset[NodeId]] = set()
    up = [node for node in config.nodes.values() if node.up]
    for position in config.internal_positions:
        here = [
            node for node in up if position < len(node.addresses) and not reported_interface(node, position).trouble
        ]
        for one, other in combinations(here, 2):
            silent = (
                other.id in reported_interface(one, position).silent
                or one.id in reported_interface(other, position).silent
            )
            if not silent:
                pairs.add(frozenset((one.id, other.id)))
    return frozenset(pairs)


def subnets(config: Config, network: Network) -> set[ipaddress.IPv4Network | ipaddress.IPv6Network]:
    """Return the subnets reported for a network. There is only one unless the network is routed."""
    known = [(network.address, network.prefix)] if network.prefix else []
    for node in config.nodes.values():
        known += [(each.address, each.prefix) for each in node.interfaces if each.position == network.position]
    return {found for address, prefix in known if prefix and (found := subnet_of(address, prefix)) is not None}


def subnet_of(address: str, prefix: int) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    """Return the subnet of an address, or None for a host name or an invalid prefix length."""
    try:
        return ipaddress.ip_network((address.partition("%")[0], prefix), strict=False)
    except ValueError:
        return None


# --- a node's own view ------------------------------------------------------------------------------------------------


def own_view(
    config: Config,
    node: NodeId,
    *,
    links: Mapping[int, LinkStatus],
    reachable: Collection[tuple[NodeId, int]],
    recently_reachable: Collection[NodeId],
) -> tuple[Interface, ...]:
    """Build this node's report about its addresses.

    ``links`` is the kernel's view by address position, ``reachable`` lists whose heartbeats arrive at which position,
    and ``recently_reachable`` lists the peers whose heartbeats arrive anywhere. The report on a peer that is silent
    everywhere stays unchanged: it is about to be declared down, which is not a network problem. A peer that reports a
    local fault on a network is never listed as silent there.
    """
    me = config.nodes[node]
    internal = config.internal_positions
    others = sorted((other for other in config.nodes.values() if other.up and other.id != node), key=lambda one: one.id)
    view = []
    for position, address in enumerate(me.addresses):
        link = links.get(position, LinkStatus())
        before = reported_interface(me, position).silent
        silent = [
            other.id
            for other in others
            if position < len(other.addresses)
            and not reported_interface(other, position).trouble
            and (other.id, position) not in reachable
            and (other.id in recently_reachable or other.id in before)
        ]
        view.append(
            Interface(
                position=position,
                address=address,
                prefix=link.prefix,
                adapter=link.adapter,
                trouble=link.problem,
                silent=tuple(silent) if position in internal and not link.problem else (),
            )
        )
    return tuple(view)


def has_new_fault(before: Iterable[Interface], after: Iterable[Interface]) -> bool:
    """Return whether an interface has a new local fault, which must be reported immediately."""
    troubled = {each.position for each in before if each.trouble}
    return any(each.trouble and each.position not in troubled for each in after)


def working_client_networks(config: Config, node: NodeId, links: Mapping[int, LinkStatus]) -> int:
    """Return the number of client networks on which the node's address works, as far as it can tell."""
    member = config.nodes.get(node)
    if member is None:
        return 0
    count = 0
    for network in config.all_networks:
        if network.client and network.position < len(member.addresses):
            problem = links[network.position].problem if network.position in links else ""
            failed = not problem and interface_states(config, network)[node] is InterfaceState.FAILED
            count += not problem and not (failed and not reported_interface(member, network.position).trouble)
    return count
