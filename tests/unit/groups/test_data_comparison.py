"""A primary without a synchronous set: whom it waits for, whom it promotes, and which changes need consent."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.promotion import force_update
from clussvc.groups.data_comparison import needs_comparison
from clussvc.groups.impact.losses import lost_data
from clussvc.groups.switchover import primary_view, stalled_comparison
from clussvc.model.resources.clone_state import member_attribute, primary_attribute
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.resources.switchover import DataReport, PrimaryRecord, ReplicaReport, encode_record
from clussvc.model.states import ResourceState
from clussvc.state.apply.replicas.outdated_history import await_positions
from clussvc.state.replication.comparison import compare, digest
from clussvc.state.replication.strictness import durability_of, missing_strict_replicas, with_strictness
from clussvc.state.result import with_resources
from clussvc.state.updates import DeleteResource, SetNodeAttributes
from tests.scenarios.test_planner import happen
from tests.unit.groups.test_promotion import world_of

EMPTY = DataReport(is_empty=True)


def at(position, *, has=(), lacks=()):
    return DataReport(is_settled=True, position=position, has=(*map(digest, has),), lacks=(*map(digest, lacks),))


OLD, NEW = at("1", lacks="2"), at("2", has="1")


def change(world, name, **fields):
    world.config = with_resources(world.config, [replace(world.config.resources[name], **fields)])


def service(*reports, **fields):
    """Return a script's service whose primary resource is starting on NODE1."""
    world = world_of({}, level=5, state="Online Pending")
    for resource in [*world.config.resources.values()]:
        if resource.type == "OCF Agent":
            change(world, resource.id, type="Generic Script", private={})
    for node, report in enumerate(reports, 1):
        if report.is_empty:
            change(world, f"DB#{node}", state=ResourceState.ONLINE_PENDING)
        world.do(
            SetNodeAttributes(node=node, values={primary_attribute("LEAD"): encode_record(report)}, transient=True)
        )
    change(world, "LEAD", **fields)
    return world


def delay(world, node):
    return primary_view(world.config, world.config.resources["LEAD"], node, bool).delay


def next_step(world):
    return stalled_comparison(world.config, world.config.groups["MAIN"])[1].action.values


def record_primary(world, node):
    world.do(SetNodeAttributes(node=node, values={primary_attribute("LEAD"): encode_record(PrimaryRecord(term=1))}))


def is_eviction_risky(world, node):
    after = replace(world.config, nodes={key: kept for key, kept in world.config.nodes.items() if key != node})
    return any(caution.risky and caution.code == "data-lost" for caution in lost_data(world.config, after))


@pytest.mark.parametrize(
    ("reports", "awaited", "newest"),
    [
        ((EMPTY, EMPTY, EMPTY), "", "ABC"),
        ((EMPTY, DataReport(), EMPTY), "", "B"),
        ((OLD, NEW, EMPTY), "", "B"),
        ((NEW, NEW, OLD), "", "AB"),
        ((at("1", lacks="2"), at("2", lacks="1"), EMPTY), "", ""),
        ((OLD, DataReport(), OLD), "B", "AC"),
        ((at("1"), NEW, NEW), "A", "BC"),
    ],
)
def test_only_a_replica_with_all_positions_is_the_newest(reports, awaited, newest):
    comparison = compare(dict(zip("ABC", reports, strict=True)), {})
    assert (awaited, newest) == ("".join(comparison.awaited), "".join(comparison.newest))


def test_a_new_service_starts_where_it_is():
    assert not delay(service(EMPTY, EMPTY, EMPTY), 1)


@pytest.mark.parametrize("owners_data", [OLD, EMPTY])
def test_the_group_moves_to_the_newest_data(owners_data):
    world = service(owners_data, OLD, NEW)
    assert delay(world, 1)
    world.settle()
    assert 3 == world.config.groups["MAIN"].owned


def test_empty_nodes_wait_for_one_that_is_down():
    world = service(EMPTY, EMPTY, NEW)
    happen(world, "NODE3 dies")
    assert "NODE3" in delay(world, 1)
    assert is_eviction_risky(world, 3)


def test_the_suggested_node_has_the_newest_known_data_and_ends_the_wait():
    world = service(OLD, NEW, NEW)
    happen(world, "NODE3 dies")
    assert "NODE2" == next_step(world)["node"]

    world.do(force_update(world.config, world.config.resources["LEAD"], 2))
    world.settle()

    assert (2, "") == (world.config.groups["MAIN"].owned, delay(world, 2))


def test_a_forced_choice_lasts_until_its_promotion_has_succeeded():
    world = service(OLD, NEW, NEW)
    world.do(force_update(world.config, world.config.resources["LEAD"], 1))
    world.do(SetNodeAttributes(node=1, values={primary_attribute("LEAD"): "announced"}))
    change(world, "LEAD", term=1)
    world.settle()
    assert (1, "") == (world.config.groups["MAIN"].owned, delay(world, 1))

    record_primary(world, 1)

    assert delay(world, 1), "after a forced quorum, the old choice is void"


def test_nobody_is_chosen_among_diverged_copies():
    world = service(at("1", lacks="2"), at("2", lacks="1"), EMPTY)
    assert all(delay(world, node) for node in (1, 2, 3))
    assert "NODE" == next_step(world)["node"]


def test_the_report_of_a_stopped_replica_does_not_count():
    world = service(NEW, NEW, OLD)
    change(world, "DB#3", state=ResourceState.OFFLINE, persistent_state=False)
    assert "NODE3" in delay(world, 1)


def test_a_first_promotion_that_failed_does_not_end_the_comparison():
    world = service(OLD, OLD, NEW, term=1)
    assert not delay(world, 1), "a service without a set has had its first promotion"
    world.do(SetNodeAttributes(node=3, values={primary_attribute("LEAD"): "announced"}))
    assert delay(world, 1)


@pytest.mark.parametrize("level", [4, 5])
def test_forced_quorum_voids_the_set_from_level_5_on(level):
    world = service(term=1, in_step=(1, 2))
    record_primary(world, 1)
    config = await_positions(replace(world.config, level=level))
    assert (level == 5) == needs_comparison(config, config.resources["LEAD"])


@pytest.mark.parametrize(
    ("in_step", "read_quorum", "risky"), [((3,), 1, True), ((2, 3), 1, False), ((2, 3), 2, True), ((1, 2, 3), 2, False)]
)
def test_evicting_the_only_node_with_all_commits_is_risky(in_step, read_quorum, risky):
    assert risky == is_eviction_risky(service(term=1, in_step=in_step, history=WalHistory(read_quorum=read_quorum)), 3)


@pytest.mark.parametrize("unproven", ["", "start"])
def test_a_restarted_acknowledger_does_not_replace_the_last_primary(unproven):
    world = service(term=1, in_step=(2, 3))
    record_primary(world, 3)
    report = encode_record(ReplicaReport(unproven=unproven))
    world.do(SetNodeAttributes(node=2, values={member_attribute("LEAD"): report}, transient=True))
    assert bool(unproven) == is_eviction_risky(world, 3)


@pytest.mark.parametrize("resource", ["LEAD", "DB"])
def test_removing_that_node_from_the_possible_owners_is_risky(resource):
    world = service(term=1, in_step=(3,))
    before = world.config
    change(world, resource, possible_owners=(1, 2))
    assert [True] == [caution.risky for caution in lost_data(before, world.config)]


@pytest.mark.parametrize(("node", "risky"), [(1, False), (3, True)])
def test_the_newest_replica_is_still_guarded_after_its_primary_resource_is_deleted(node, risky):
    world = service(term=1, in_step=(3,))
    with_primary = world.config
    world.do(DeleteResource(resource="LEAD"))
    assert risky == is_eviction_risky(world, node)

    without_primary = world.config
    change(world, "DB", possible_owners=tuple({1, 2, 3} - {node}))
    for before in (with_primary, without_primary):
        assert risky == any(caution.risky for caution in lost_data(before, world.config))


@pytest.mark.parametrize(
    ("values", "owners", "missing"),
    [
        ({}, None, 1),
        ({}, (1, 2), 0),
        ({"Strict": 0}, None, 0),
        ({"Strict": 1}, (1, 2), 1),
        ({"Asynchronous": 1}, None, 0),
        ({"SynchronousCount": 2}, None, 1),
        ({"SynchronousCount": 2, "Strict": 1}, None, 2),
    ],
)
def test_an_unset_strict_means_one_replica_from_three_data_nodes_on(values, owners, missing):
    world = service(term=1, in_step=(1,), private={"Of": "DB", **values}, possible_owners=owners)
    happen(world, "NODE3 dies")
    assert missing == missing_strict_replicas(world.config, world.config.resources["LEAD"])


def test_the_default_of_strict_is_a_value_that_the_monitor_accepts():
    config = service(term=1, in_step=(1,)).config
    assert {"Strict": 1} == with_strictness(config, config.resources["LEAD"], {})


def test_a_service_without_a_synchronous_set_is_not_strict():
    config = service(term=1).config
    assert not durability_of(config, config.resources["LEAD"]).strict


def test_a_monitor_of_the_previous_release_stalls_the_comparison():
    world = service(NEW, NEW)
    assert stalled_comparison(world.config, world.config.groups["MAIN"]) is None
    report = encode_record(ReplicaReport(has_positions=True))
    world.do(SetNodeAttributes(node=3, values={member_attribute("LEAD"): report}, transient=True))
    assert "NODE1" == next_step(world)["node"]
