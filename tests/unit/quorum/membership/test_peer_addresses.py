"""Tests of reaching nodes whose addresses were changed in their configuration files."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import NetworkId, NodeId
from clussvc.quorum.membership.peer_addresses import Endpoint, PeerAddresses
from clussvc.state.updates import SetNetworkProperties, SetNodeAddresses
from tests.unit.state.world import World, three_nodes

N1, N2 = NodeId(1), NodeId(2)


@pytest.fixture
def world() -> World:
    return three_nodes()


def config(world: World) -> Config:
    assert world.config is not None
    return world.config


def listens(world: World, node: NodeId, *more: str) -> Endpoint:
    """Return the endpoint of a node with additional addresses."""
    known = config(world).nodes[node]
    return Endpoint(addresses=(*known.addresses, *more), port=known.port, admin_port=known.admin_port)


def test_announced_addresses_apply_until_the_log_changes_them(world: World) -> None:
    """The announcement covers the time in which the node cannot update the log."""
    whereabouts = PeerAddresses(N1, None)
    before = config(world)
    known = before.nodes[N2]
    assert (known.addresses, known.port) == whereabouts.address_of(known)

    whereabouts.moved(N2, Endpoint(addresses=("198.51.100.2",), port=99))
    whereabouts.apply_config(before, replace(before, name="other"))
    assert (("198.51.100.2",), 99) == whereabouts.address_of(known)

    world.do(SetNodeAddresses(node=N2, addresses=("203.0.113.2",), port=98, admin_port=0))
    whereabouts.apply_config(before, config(world))
    assert (("203.0.113.2",), 98) == whereabouts.address_of(config(world).nodes[N2])


def test_the_configured_addresses_are_proposed_to_the_log(world: World) -> None:
    """A second address creates a second network, and then no update remains."""
    whereabouts = PeerAddresses(N1, listens(world, N1, "198.51.100.1"))
    wanted = whereabouts.pending_update(config(world))
    assert wanted is not None
    assert not whereabouts.addresses_replaced(config(world)), "the first address is where the log has it"

    world.do(wanted)

    assert 2 == len(config(world).all_networks)
    assert not whereabouts.differs_from_config(config(world))
    assert whereabouts.pending_update(config(world)) is None


def test_a_refused_update_is_retried_only_after_the_networks_change(world: World) -> None:
    """A node without an address on an internal network would be unreachable."""
    world.do(SetNodeAddresses(node=N1, addresses=("192.0.2.1", "198.51.100.1"), port=1, admin_port=0))
    world.do(SetNodeAddresses(node=N2, addresses=("192.0.2.2", "198.51.100.2"), port=1, admin_port=0))
    public = NetworkId("network-1")
    outcome = world.send(SetNetworkProperties(network=public, common={"Role": 2}))
    assert outcome.refusal is not None, "NODE3 is on no other network"
    world.do(SetNodeAddresses(node=NodeId(3), addresses=("192.0.2.3", "198.51.100.3"), port=1, admin_port=0))
    world.do(SetNetworkProperties(network=public, common={"Role": 2}))
    whereabouts = PeerAddresses(N1, Endpoint(addresses=("192.0.2.1",), port=1))
    wanted = whereabouts.pending_update(config(world))
    assert wanted is not None

    refusal = world.send(wanted).refusal
    whereabouts.refused(config(world))

    assert refusal is not None and "internal network" in refusal.message
    assert whereabouts.pending_update(config(world)) is None
    world.do(SetNetworkProperties(network=public, common={"Role": 3}))
    assert wanted == whereabouts.pending_update(config(world))
