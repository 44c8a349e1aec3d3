"""Promotion scores of OCF agents: forced promotion, commands that name a node, and the choice at /online."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.checks.promotion import target_refusal, with_best_placement
from clussvc.groups.promotion import owner_obstacle
from clussvc.model.facts.resources.details import StartFailed
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.resources.clone_state import promotion_attribute
from clussvc.model.resources.failures import NodeFailure
from clussvc.model.states import StartWait
from clussvc.state.apply.entry import apply
from clussvc.state.result import with_groups, with_resources
from clussvc.state.updates import ForcePrimary, OnlineGroup, Proposal, SetNodeAttributes, SetSyncSet
from tests.scenarios.test_planner import World, happen


def world_of(scores, *, level=LEVEL_MAX, **lead):
    promotes = {"promotes": "DB", "scores": scores, **lead}
    groups = {
        "COPIES": {"parallel": 0, "at": ["NODE1", "NODE2", "NODE3"], "resources": {"DB": {"agent": "Stateful"}}},
        "MAIN": {"owner": "NODE1", "resources": {"LEAD": promotes}},
    }
    return World({"level": level, "given": {"nodes": {f"NODE{n}": "up" for n in (1, 2, 3)}, "groups": groups}})


def refusal(world, update):
    found = apply(world.config, Proposal(request="test", proposer=1, at_ms=0, update=update)).refusal
    return found.message if found else ""


def test_a_forced_node_gets_the_group_once():
    world = world_of({"NODE1": 10, "NODE2": -1_000_000, "NODE3": -1})
    assert "move the group" in refusal(world, ForcePrimary(resource="LEAD", node=2))
    happen(world, "NODE1 dies")
    world.settle()
    assert None is world.config.groups["MAIN"].owned
    assert "no replica is online" in refusal(world, ForcePrimary(resource="LEAD", node=1))

    world.do(ForcePrimary(resource="LEAD", node=2))
    world.settle()

    group = world.config.groups["MAIN"]
    assert (2, (2,)) == (group.owned, world.config.resources["LEAD"].in_step)
    world.do(SetSyncSet(resource="LEAD", node=2, epoch=group.epoch, term=world.config.resources["LEAD"].term, nodes=()))
    assert () == world.config.resources["LEAD"].in_step


def test_forcing_the_waiting_owner_starts_the_group_again():
    world = world_of({"NODE1": -1, "NODE2": -1, "NODE3": -1}, state="Online Pending")
    world.do(ForcePrimary(resource="LEAD", node=1))
    world.settle()
    assert (1, 2) == (world.config.groups["MAIN"].owned, world.config.groups["MAIN"].epoch)


def test_a_move_to_a_node_that_is_not_a_candidate_is_refused():
    config = world_of({"NODE1": -1, "NODE2": -5, "NODE3": 0}).config
    refusals = [target_refusal(config, config.groups["MAIN"], node) for node in (1, 2, 3)]
    assert [False, True, False] == [each is not None for each in refusals]
    assert "the promotion score -5" in refusals[1].message


def test_online_of_an_idle_group_takes_the_highest_score():
    world = world_of({"NODE1": 5, "NODE2": 5, "NODE3": 1000}, state="Offline", wanted=False)
    group, online = world.config.groups["MAIN"], OnlineGroup(group="MAIN")
    assert online == with_best_placement(world.config, replace(group, moved_by_hand=True), online)

    world.do(with_best_placement(world.config, group, online))
    world.settle()

    assert (3, True) == (world.config.groups["MAIN"].owned, world.config.resources["LEAD"].persistent_state)


def test_only_a_failed_promotion_yields_to_a_higher_score():
    world = world_of({"NODE1": 1, "NODE2": 990, "NODE3": 1000}, state="Online Pending")
    world.settle()
    assert 1 == world.config.groups["MAIN"].owned

    failure = NodeFailure(node=1, detail=StartFailed(failure="NODE3 is ahead"), first_ms=0, last_ms=0)
    world.config = with_resources(world.config, [replace(world.config.resources["LEAD"], failures=(failure,))])
    world.settle()

    assert 3 == world.config.groups["MAIN"].owned


def test_a_leadership_does_not_wait_for_a_replica_that_may_not_start():
    config = world_of({}, state="Online Pending").config
    here = next(each for each in config.instances_of("COPIES") if each.owned == 1)

    def obstacle(condition):
        waiting = replace(here, wait=StartWait.ANY_NODE, node_conditions=(condition,))
        return owner_obstacle(with_groups(config, [waiting]), [config.resources["LEAD"]], 1)

    assert "the replica on NODE1 cannot start" in obstacle("pingd>0")
    assert None is obstacle("!pingd")


def test_the_promotion_record_of_a_deleted_clone_takes_no_space():
    world = world_of({})
    world.do(SetNodeAttributes(node=1, values={promotion_attribute(each): "1" for each in ("DB", "GONE")}))
    assert [promotion_attribute("DB")] == [*world.config.nodes[1].attributes]
