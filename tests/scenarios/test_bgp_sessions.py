"""A group follows the BGP sessions of the nodes only once they have settled."""

from dataclasses import replace

import pytest

from clussvc.groups.planning.constraints.soft_moves import BGP_DOWN_MS, BGP_UP_MS
from tests.scenarios.test_constraints import World


@pytest.fixture
def world():
    groups = {"VIP": "NODE1", "BGP": {"parallel": 0, "at": ["NODE1", "NODE2"]}}
    world = World(2, groups, {"VIP": {"SoftLocalDependencies": "BGP"}})
    checks = {
        key: replace(each, type="Health Check", private={"Kind": "bgp", "Target": "all"})
        for key, each in world.config.resources.items()
        if key != "vip"
    }
    world.config = replace(world.config, resources={**world.config.resources, **checks})
    return world


def owner_after(world, pause_ms, *events):
    world.now_ms += pause_ms
    for each in events:
        world.happen(each)
    world.settle()
    return world.running()["VIP"]


def test_a_router_that_restarts_moves_nothing(world):
    assert owner_after(world, 0, "bgp#1 is down") == "NODE1"
    assert owner_after(world, 500, "bgp#2 is down") == "NODE1"
    assert owner_after(world, 60_000, "bgp#2 recovers") == "NODE1"
    assert owner_after(world, 5_000, "bgp#1 recovers") == "NODE1"
    assert owner_after(world, 60_000) == "NODE1"


def test_a_lasting_difference_moves_the_group(world):
    assert owner_after(world, 0, "bgp#1 is down") == "NODE1"
    assert world.plan().next_ms == world.now_ms + BGP_DOWN_MS
    assert owner_after(world, BGP_DOWN_MS) == "NODE2"

    assert owner_after(world, 60_000, "bgp#2 is down", "bgp#1 recovers") == "NODE2"
    assert owner_after(world, BGP_UP_MS) == "NODE1"
