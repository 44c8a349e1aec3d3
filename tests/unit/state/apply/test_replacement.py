"""Replacing the machine of a node."""

from dataclasses import replace

import pytest

from clussvc.model.ids import NODE_ID_MAX, NodeId
from clussvc.model.properties.common import NODE_PROPERTIES
from clussvc.quorum.membership.regroup import next_eviction
from clussvc.state.result import with_groups, with_node, with_resources
from clussvc.state.updates import ConfirmNodeDown, EvictNode, NodeUp
from tests.unit.state.apply.test_fencing import IPMI, create
from tests.unit.state.apply.test_refusals import ADMIT, TOKEN
from tests.unit.state.world import N1, N2, N3, SQL, three_nodes

NEW = NodeId(4)
REPLACE = EvictNode(node=N2, replace=True)


@pytest.fixture
def world():
    return three_nodes().do(create(), ConfirmNodeDown(node=N2))


def evict(world, update):
    world.do(update)
    while next_eviction(world.config):
        world.do(next_eviction(world.config))


def test_the_new_machine_gets_the_settings_but_is_not_taken_to_have_the_data(world):
    settings = {"site": "east", "weight": 0, "limits": ("slots=1",), "description": "x", "secret_properties": ("a",)}
    assert {*settings, "name"} == {known.attribute for known in NODE_PROPERTIES}, "with_successor must keep them all"
    settings |= {"attributes": {"rack": "7"}, "private": {"a": "b"}, "paused": True}
    resource = next(iter(world.config.resources_of(SQL)))
    config = with_node(world.config, replace(world.node(N2), **settings))
    config = with_groups(config, [replace(config.groups[SQL], preferred_owners=(N3, N2, N1))])
    config = with_resources(config, [replace(resource, possible_owners=(N1, N2), in_step=(N2,))])
    world.config = replace(config, holds={"node/2": 9_000_000})

    evict(world, REPLACE)
    world.do(replace(TOKEN, node_name="NODE2"), replace(ADMIT, node_name="node2"))

    config = world.config
    node = config.node_named("NODE2")
    assert (NEW, ADMIT.addresses, 5) == (node.id, node.addresses, config.next_node_id)
    assert settings == {name: getattr(node, name) for name in settings}
    assert (N3, NEW, N1) == config.groups[SQL].preferred_owners
    assert (N1, NEW) == config.resources[resource.id].possible_owners
    assert (N2,) == config.resources[resource.id].in_step
    assert (NEW, ["node/4"]) == (config.fence_devices[IPMI].node, [*config.holds])
    assert world.send(replace(TOKEN, node_name="NODE2")).refusal


@pytest.mark.parametrize("number", [N2, NEW])
def test_no_machine_is_admitted_without_a_token(world, number):
    evict(world, REPLACE)

    assert (N2,) == world.config.evicted
    assert world.send(NodeUp(node=number, incarnation=0, boot=9, attempt=1)).refusal


def test_a_repetition_changes_nothing_and_an_eviction_removes_the_vacancy(world):
    evict(world, REPLACE)
    evict(world, replace(REPLACE, node=NEW))
    assert {N1, N3, NEW} == world.config.nodes.keys()

    evict(world, EvictNode(node=NEW))
    assert {N1, N3} == world.config.nodes.keys()


def test_it_needs_a_free_number(world):
    world.config = replace(world.config, next_node_id=NODE_ID_MAX + 1)

    assert "limit-reached" == world.send(REPLACE).refusal.code
