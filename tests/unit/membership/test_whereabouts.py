"""Where nodes are reached whose node files were changed."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.global_update.update import SetLevel, SetNetworkProperties, SetNodeAddresses
from clussvc.membership.whereabouts import Home, Whereabouts
from clussvc.model.config import Config
from clussvc.model.ids import NetworkId, NodeId
from tests.unit.global_update.world import World, three_nodes

N1, N2 = NodeId(1), NodeId(2)


@pytest.fixture
def world() -> World:
    return three_nodes().do(SetLevel(level=1))


def config(world: World) -> Config:
    assert world.config is not None
    return world.config


def listens(world: World, node: NodeId, *more: str) -> Home:
    """What the node file of a node says that has these addresses besides."""
    known = config(world).nodes[node]
    return Home(addresses=(*known.addresses, *more), port=known.port, admin_port=known.admin_port)


def test_a_node_that_has_moved_is_believed_until_the_log_knows_better(world: World) -> None:
    """Its word counts for the time in which it can change nothing in the log."""
    whereabouts = Whereabouts(N1, None)
    before = config(world)
    known = before.nodes[N2]
    assert (known.addresses, known.port) == whereabouts.of(known)

    whereabouts.moved(N2, Home(addresses=("198.51.100.2",), port=99))
    whereabouts.follow(before, replace(before, name="other"))
    assert (("198.51.100.2",), 99) == whereabouts.of(known)

    world.do(SetNodeAddresses(node=N2, addresses=("203.0.113.2",), port=98, admin_port=0))
    whereabouts.follow(before, config(world))
    assert (("203.0.113.2",), 98) == whereabouts.of(config(world).nodes[N2])


def test_the_log_is_to_say_what_the_node_file_says(world: World) -> None:
    """A second address makes a second network; then there is nothing more to say."""
    whereabouts = Whereabouts(N1, listens(world, N1, "198.51.100.1"))
    wanted = whereabouts.to_log(config(world))
    assert wanted is not None
    assert not whereabouts.elsewhere(config(world)), "the first address is where the log has it"

    world.do(wanted)

    assert 2 == len(config(world).all_networks)
    assert not whereabouts.strayed(config(world))
    assert whereabouts.to_log(config(world)) is None


def test_nothing_is_written_that_older_releases_cannot_read() -> None:
    """At functional level 0 the node only knows that the log has something else."""
    world = three_nodes()
    whereabouts = Whereabouts(N1, listens(world, N1, "198.51.100.1"))

    assert whereabouts.strayed(config(world))
    assert whereabouts.to_log(config(world)) is None


def test_what_the_log_refuses_is_not_said_again_at_once(world: World) -> None:
    """A node without an address on an internal network would not be heard; that changes with the networks."""
    world.do(SetNodeAddresses(node=N1, addresses=("192.0.2.1", "198.51.100.1"), port=1, admin_port=0))
    world.do(SetNodeAddresses(node=N2, addresses=("192.0.2.2", "198.51.100.2"), port=1, admin_port=0))
    public = NetworkId("network-1")
    outcome = world.send(SetNetworkProperties(network=public, common={"Role": 2}))
    assert outcome.refusal is not None, "NODE3 is on no other network"
    world.do(SetNodeAddresses(node=NodeId(3), addresses=("192.0.2.3", "198.51.100.3"), port=1, admin_port=0))
    world.do(SetNetworkProperties(network=public, common={"Role": 2}))
    whereabouts = Whereabouts(N1, Home(addresses=("192.0.2.1",), port=1))
    wanted = whereabouts.to_log(config(world))
    assert wanted is not None

    refusal = world.send(wanted).refusal
    whereabouts.refused(config(world))

    assert refusal is not None and "internal network" in refusal.message
    assert whereabouts.to_log(config(world)) is None
    world.do(SetNetworkProperties(network=public, common={"Role": 3}))
    assert wanted == whereabouts.to_log(config(world))
