"""Tests of interface and network states: a table of cases, and properties that hold for any reports."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.networks import Interface, Network, default_network
from clussvc.model.objects.nodes import Node
from clussvc.model.states import InterfaceState, NetworkState
from clussvc.state.nodes.connectivity import (
    LinkStatus,
    connected_pairs,
    has_new_fault,
    interface_states,
    network_state,
    own_view,
    subnets,
    working_client_networks,
)
from tests.unit.groups.samples import BUILT_IN_TYPES

UP, UNREACHABLE, FAILED, UNAVAILABLE = (
    InterfaceState.UP,
    InterfaceState.UNREACHABLE,
    InterfaceState.FAILED,
    InterfaceState.UNAVAILABLE,
)
LETTERS = {"U": UP, "R": UNREACHABLE, "F": FAILED, "-": UNAVAILABLE}
N1, N2, N3 = NodeId(1), NodeId(2), NodeId(3)


def cluster(
    count: int,
    *,
    misses: Collection[tuple[int, int]] = (),
    troubled: Collection[int] = (),
    down: Collection[int] = (),
    networks: int = 1,
    role: int = 3,
) -> Config:
    """Return nodes 1 to ``count``, each on every network. ``misses`` lists who misses whom on the first network."""
    nodes = {}
    for number in map(NodeId, range(1, count + 1)):
        first = Interface(
            position=0,
            address=f"10.0.0.{number}",
            prefix=24,
            trouble="its link is down" if number in troubled else "",
            silent=tuple(NodeId(other) for one, other in sorted(misses) if one == number),
        )
        others = [Interface(position=place, address=f"10.0.{place}.{number}") for place in range(1, networks)]
        nodes[number] = Node(
            id=number,
            name=f"NODE{number}",
            addresses=tuple(f"10.0.{place}.{number}" for place in range(networks)),
            port=3343,
            up=number not in down,
            incarnation=1,
            interfaces=(first, *others),
        )
    first_network = replace(default_network(0), role=role)
    return Config(
        cluster=ClusterId("c"),
        name="C",
        level=LEVEL_MAX,
        types=BUILT_IN_TYPES,
        nodes=nodes,
        networks={first_network.id: first_network} if role != 3 else {},
    )


def everybody(count: int) -> set[tuple[int, int]]:
    """Return the ``misses`` in which every node misses every other."""
    return {(one, other) for one in range(1, count + 1) for other in range(1, count + 1) if one != other}


def states_of(config: Config, place: int = 0) -> tuple[str, NetworkState]:
    states = interface_states(config, config.all_networks[place])
    letters = {state: letter for letter, state in LETTERS.items()}
    return "".join(letters[state] for state in states.values()), network_state(states.values())


@pytest.mark.parametrize(
    ("config", "interfaces", "network"),
    [
        (cluster(3), "UUU", NetworkState.UP),
        (cluster(1), "U", NetworkState.UP),
        (cluster(3, down={2}), "U-U", NetworkState.UP),
        (cluster(2, down={1, 2}), "--", NetworkState.UNAVAILABLE),
        # A node reports its own link as down, and the others reach each other.
        (cluster(3, troubled={1}), "FUU", NetworkState.UP),
        (cluster(2, troubled={1}), "FU", NetworkState.UP),
        (cluster(2, troubled={1, 2}), "FF", NetworkState.DOWN),
        (cluster(2, troubled={1}, down={2}), "F-", NetworkState.DOWN),
        # Two nodes miss each other, so the fault cannot be located.
        (cluster(2, misses={(1, 2), (2, 1)}), "RR", NetworkState.PARTITIONED),
        # A node that reaches no other has failed, since the others show that the network works.
        (cluster(3, misses={(1, 2), (1, 3), (2, 1), (3, 1)}), "FUU", NetworkState.UP),
        # A one-way report makes a node unreachable but not failed, since the other report may be in flight.
        (cluster(3, misses={(1, 2)}), "RRU", NetworkState.PARTITIONED),
        (cluster(3, misses={(1, 2), (1, 3)}), "RRR", NetworkState.PARTITIONED),
        (cluster(3, misses={(2, 1), (3, 1)}), "RRR", NetworkState.PARTITIONED),
        (cluster(3, misses={(1, 2), (1, 3), (2, 1)}), "RRR", NetworkState.PARTITIONED),
        (cluster(3, misses={(1, 2), (1, 3), (2, 3)}), "RRR", NetworkState.PARTITIONED),
        (cluster(3, misses=everybody(3)), "RRR", NetworkState.PARTITIONED),
        (
            cluster(4, misses={(1, 3), (1, 4), (2, 3), (2, 4)}),
            "RRRR",
            NetworkState.PARTITIONED,
        ),
        # Two nodes are isolated and two are connected.
        (cluster(4, misses=everybody(4) - {(3, 4), (4, 3)}), "FFUU", NetworkState.UP),
        # Silence is expected from a node that is down or whose link is down.
        (cluster(3, misses={(1, 2)}, down={2}), "U-U", NetworkState.UP),
        (cluster(3, misses={(2, 1), (3, 1)}, troubled={1}), "FUU", NetworkState.UP),
        # A client-only network carries no heartbeats.
        (cluster(3, misses={(1, 2), (1, 3)}, role=2), "UUU", NetworkState.UP),
        (cluster(3, troubled={2}, role=2), "UFU", NetworkState.UP),
    ],
)
def test_states(config: Config, interfaces: str, network: NetworkState) -> None:
    assert states_of(config) == (interfaces, network)


def test_a_node_without_a_report_is_assumed_to_work() -> None:
    config = cluster(3)
    config = replace(config, nodes={number: replace(node, interfaces=()) for number, node in config.nodes.items()})
    assert states_of(config) == ("UUU", NetworkState.UP)


def test_nodes_with_fewer_addresses_have_fewer_interfaces() -> None:
    config = cluster(3, networks=2)
    alone = replace(config.nodes[N3], addresses=("10.0.0.3",), interfaces=())
    config = replace(config, nodes={**config.nodes, N3: alone})
    assert [network.name for network in config.all_networks] == ["Cluster Network 1", "Cluster Network 2"]
    assert states_of(config, 1) == ("UU", NetworkState.UP)


@st.composite
def clusters(draw: st.DrawFn) -> Config:
    count = draw(st.integers(1, 6))
    numbers = st.integers(1, count)
    return cluster(
        count,
        misses=draw(st.sets(st.tuples(numbers, numbers).filter(lambda pair: pair[0] != pair[1]), max_size=12)),
        troubled=draw(st.sets(numbers, max_size=2)),
        down=draw(st.sets(numbers, max_size=2)),
        networks=draw(st.integers(1, 2)),
        role=draw(st.integers(0, 3)),
    )


@given(clusters())
def test_states_match_their_definitions(config: Config) -> None:
    """Check the documented definitions by brute force."""
    network = config.all_networks[0]
    states = interface_states(config, network)
    told = {number: node.interfaces[0] for number, node in config.nodes.items()}

    def talk(one: NodeId, other: NodeId) -> bool:
        return not network.internal or (other not in told[one].silent and one not in told[other].silent)

    working = [number for number, node in config.nodes.items() if node.up and not told[number].trouble]
    for number, state in states.items():
        node = config.nodes[number]
        others = [other for other in working if other != number]
        assert (state is UNAVAILABLE) == (not node.up)
        if state is UP:
            assert all(talk(number, other) for other in others if states[other] is not FAILED)
        if state is UNREACHABLE:
            assert any(not talk(number, other) for other in others)
        if state is FAILED and not told[number].trouble:
            assert all(other in told[number].silent and number in told[other].silent for other in others)
            assert any(talk(a, b) for a in others for b in others if a != b), "somebody shows that the network works"
    assert list(states) == list(config.nodes)


@given(st.integers(3, 6), st.permutations([1, 2, 3, 4, 5, 6]), st.integers(0, 6), st.booleans())
def test_an_outage_of_a_whole_network_fails_no_interface(count: int, order: list[int], told: int, comes: bool) -> None:
    """This holds whichever nodes have reported it so far."""
    first = [number for number in order if number <= count][:told]
    silent = [number for number in range(1, count + 1) if (number in first) != comes]
    config = cluster(count, misses={pair for pair in everybody(count) if pair[0] in silent})
    assert FAILED not in interface_states(config, config.all_networks[0]).values()


@given(clusters(), st.permutations([1, 2, 3, 4, 5, 6]))
def test_states_do_not_depend_on_the_order_of_nodes(config: Config, order: list[int]) -> None:
    mixed = {NodeId(n): config.nodes[NodeId(n)] for n in order if NodeId(n) in config.nodes}
    network = config.all_networks[0]
    assert interface_states(replace(config, nodes=mixed), network) == interface_states(config, network)


@given(clusters())
def test_without_the_internal_role_only_local_faults_count(config: Config) -> None:
    network = replace(config.all_networks[0], role=2)
    for number, state in interface_states(config, network).items():
        node = config.nodes[number]
        expected = UNAVAILABLE if not node.up else FAILED if node.interfaces[0].trouble else UP
        assert state is expected


def test_connected_pairs() -> None:
    """With two networks, missing each other on one is harmless."""
    config = cluster(2, networks=2, misses={(1, 2)})
    assert connected_pairs(config) == {frozenset((N1, N2))}
    assert connected_pairs(cluster(2, misses={(1, 2)})) == frozenset()
    assert connected_pairs(cluster(2, troubled={1})) == frozenset()


def test_subnets() -> None:
    found = subnets(cluster(2), cluster(2).all_networks[0])
    assert {str(subnet) for subnet in found} == {"10.0.0.0/24"}


# --- a node's own view ------------------------------------------------------------------------------------------------


def seen_by_first(
    config: Config,
    *,
    links: dict[int, LinkStatus] | None = None,
    heard: Collection[tuple[NodeId, int]] = ((N2, 0), (N3, 0), (N2, 1), (N3, 1)),
    lately: Collection[NodeId] = (N2, N3),
) -> list[tuple[str, tuple[int, ...]]]:
    view = own_view(config, N1, links=links or {}, reachable=heard, recently_reachable=lately)
    return [(each.trouble, each.silent) for each in view]


def test_a_report_without_problems() -> None:
    assert seen_by_first(cluster(3, networks=2)) == [("", ()), ("", ())]


def test_a_peer_reachable_on_another_network_is_reported_as_silent() -> None:
    assert seen_by_first(cluster(3, networks=2), heard=[(N2, 0), (N3, 0), (N3, 1)]) == [("", ()), ("", (2,))]


def test_a_peer_that_is_silent_everywhere_does_not_change_the_report() -> None:
    """It is about to be declared down, and the earlier report stays until then."""
    config = cluster(3, networks=2)
    assert seen_by_first(config, heard=[(N3, 0), (N3, 1)], lately=[N3]) == [("", ()), ("", ())]
    told = cluster(3, networks=2, misses={(1, 2)})
    assert seen_by_first(told, heard=[(N3, 0), (N3, 1)], lately=[N3]) == [("", (2,)), ("", ())]
    assert seen_by_first(cluster(3, networks=2, misses={(1, 2)}, down={2}), lately=[N3]) == [("", ()), ("", ())]


def test_a_link_that_is_down_lists_no_silent_peers() -> None:
    link = LinkStatus(prefix=24, adapter="eth0", problem="the link is down")
    config = cluster(3, networks=2)
    view = own_view(config, N1, links={0: link}, reachable=[(N2, 1), (N3, 1)], recently_reachable=[N2, N3])
    assert view[0] == Interface(position=0, address="10.0.0.1", prefix=24, adapter="eth0", trouble="the link is down")
    assert has_new_fault(config.nodes[N1].interfaces, view)
    assert not has_new_fault(view, view)
    assert not has_new_fault(view, config.nodes[N1].interfaces)


def test_a_peer_with_a_local_fault_is_not_reported_as_silent() -> None:
    """Otherwise its recovery would look like a partition until every node had updated its report."""
    assert seen_by_first(cluster(3, troubled={2}), heard=[(N3, 0)]) == [("", ())]


def test_no_peer_is_silent_on_a_network_without_heartbeats() -> None:
    assert seen_by_first(cluster(3, networks=2, role=2), heard=[(N2, 1), (N3, 1)]) == [("", ()), ("", ())]


@pytest.mark.parametrize(
    ("role", "links", "misses", "expected"),
    [
        (3, {}, (), 2),
        (1, {}, (), 1),
        (3, {0: LinkStatus(problem="the link is down")}, (), 1),
        # The node's link works, but the others reach only each other.
        (3, {}, ((2, 1), (3, 1), (1, 2), (1, 3)), 1),
        (2, {1: LinkStatus(problem="no ping target replies")}, (), 1),
    ],
)
def test_client_networks_that_work(
    role: int, links: dict[int, LinkStatus], misses: tuple[tuple[int, int], ...], expected: int
) -> None:
    config = cluster(3, networks=2, role=role, misses=misses)
    assert working_client_networks(config, N1, links) == expected


def test_an_unknown_node_has_no_client_networks() -> None:
    assert working_client_networks(cluster(1), NodeId(9), {}) == 0


@pytest.mark.parametrize(
    ("address", "prefix", "mask"),
    [("10.0.0.0", 24, "255.255.255.0"), ("10.0.0.0", 30, "255.255.255.252"), ("2001:db8::", 64, "64"), ("", 0, "")],
)
def test_masks(address: str, prefix: int, mask: str) -> None:
    network: Network = replace(default_network(0), address=address, prefix=prefix)
    assert network.mask == mask
