"""Patch runs with more groups, nodes and warnings than the record of an operation can name."""

import json
import random
from collections import Counter
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.api.engine.run import RESULT_BYTES_MAX, STATE_BYTES_MAX
from clussvc.model.ids import NODES_MAX
from clussvc.model.patching.stored_report import NOTES_LOST, NodeRow, StoredReport, fit_report, read_report
from clussvc.model.settings import GROUPS_MAX
from clussvc.rollouts.patching.operations import stored_state
from clussvc.rollouts.patching.operations.failed_groups import REMEMBERED_MAX
from clussvc.rollouts.patching.operations.moved_groups import MovedGroups
from clussvc.rollouts.patching.operations.state import PatchState, Trial, Turn, obstacle_key
from clussvc.rollouts.patching.operations.steps import OF_EACH_NODE
from clussvc.state.updates import Batch, MoveGroup, ReportStates, ResourceFailure
from tests.operations.large_clusters import WIDE_LETTERS, LargeCluster

FULL_SIZE = pytest.mark.suite("scale")


@pytest.fixture(params=[30, pytest.param(GROUPS_MAX, marks=FULL_SIZE)])
def world(request):
    """All groups are on NODE1. Even the names of 30 do not fit into the state."""
    if request.param == GROUPS_MAX:
        return LargeCluster(groups=GROUPS_MAX)
    return LargeCluster(groups=request.param, letters=WIDE_LETTERS)


def places(world):
    return {(row["node"], row["state"]) for row in world.send(api.group.status())}


def crash_all(world, node):
    config = world.access.config()
    resources = [next(config.resources_of(group.id)) for group in config.groups_owned_by(node.id)]
    failures = tuple(ResourceFailure(resource=resource.id, detail="it crashed") for resource in resources)
    update = ReportStates(node=node.id, incarnation=node.incarnation, lines=(), failures=failures)
    assert world.access.execute(update) is None


def test_all_groups_leave_and_fail_back_without_a_request_each(world):
    world.change_groups(preferred_owners=(1,), auto_failback=True, failback_delay_s=0)
    queries = Counter()

    def count(driver, is_before):
        if not is_before and driver.last_query and driver.last_query.object == "Group":
            queries[driver.last_query.method] += 1

    report = world.patch(["NODE1"], at_point=count)

    assert (report["status"], report["shortened"]) == ("succeeded", True), report["error"]
    assert world.machines.jobs[1, "NODE1", "update"] == set()
    assert places(world) == {("NODE1", "Online")}
    assert max(queries.values()) < 30


def test_the_final_check_covers_a_group_that_the_report_omits(world, monkeypatch):
    monkeypatch.setattr("clussvc.admin.handlers.cluster.POLL_WAIT_MS_MAX", 0)
    config = world.access.config()
    last = list(config.resources.values())[-1]
    world.access.failing.add(last.name)
    world.access.settle()

    report = world.patch(["NODE1"])

    assert config.groups[last.group].name not in [move["group"] for move in report["nodes"][0]["moves"]]
    assert last.name in report["error"]
    assert "The run has moved that group" in report["error"]


def test_the_final_check_ignores_a_broken_group_that_has_not_moved():
    world = LargeCluster(groups=30, owners=2, letters=WIDE_LETTERS)
    world.access.failing.add("Job 1")
    world.access.settle()

    assert world.patch(["NODE1"])["status"] == "succeeded"


def test_a_node_that_the_plan_had_no_time_for_is_named_and_checked_in_its_turn(monkeypatch):
    monkeypatch.setattr("clussvc.rollouts.patching.handler.SIMULATION_S", 0)
    world = LargeCluster(groups=1)

    def lose_patched_node(driver, is_before):
        config = world.access.config()
        if config.operations[-1].progress.position == len(OF_EACH_NODE) and config.node_named("NODE2").up:
            world.access.kill("NODE2")

    (warning,) = world.send(api.operation.preview(api.patch.run()))["warnings"]

    assert "no time to simulate" in warning
    row = world.finish(world.send(api.patch.run_with({"PatchHealthTimeout": "3s"}))["number"], lose_patched_node)
    assert "cannot spare NODE3. Quorum would be lost" in row["error"]["message"]


def test_force_stops_and_starts_all_groups_that_cannot_move(world):
    for node in ("NODE2", "NODE3"):
        world.send(api.node.pause(node))

    report = world.patch(["NODE1"], force=True)

    assert report["status"] == "succeeded", report["error"]
    assert world.machines.jobs[1, "NODE1", "update"] == set()
    assert places(world) == {("NODE1", "Online")}


@pytest.mark.parametrize("groups", [30, pytest.param(300, marks=FULL_SIZE)])
def test_all_groups_that_fail_their_trial_move_back(groups):
    world = LargeCluster(groups=groups, letters=WIDE_LETTERS)
    healthy = [2, 3]

    def crash_once(driver, is_before):
        config = world.access.config()
        while healthy and not config.groups_owned_by(1):
            crash_all(world, config.nodes[healthy.pop()])

    report = world.patch(["NODE1"], at_point=crash_once)

    assert places(world) == {("NODE1", "Online")}
    assert report["remedy"].endswith("cluster patch continue 1")
    assert world.send(api.patch.continuation())["nodes"] == ["NODE1"]
    assert world.patch(["NODE1"])["status"] == "succeeded"


def test_colocated_groups_stay_in_one_batch(monkeypatch):
    monkeypatch.setattr("clussvc.groups.patching.batches.MOVES_PER_BATCH", 1)
    world = LargeCluster(groups=3, name_length=5)
    first, _, last = world.access.config().groups.values()
    world.send(api.group.add_dependency(last.name, first.name, True))

    assert world.patch(["NODE1"])["status"] == "succeeded"

    batches = [update.updates for update, _ in world.access.executed if isinstance(update, Batch)]
    moved = [{update.group for update in batch if isinstance(update, MoveGroup)} for batch in batches]
    assert {first.id, last.id} in moved


@FULL_SIZE
def test_the_largest_cluster_is_patched_and_keeps_every_warning(monkeypatch):
    monkeypatch.setattr("tests.operations.harness.REQUESTS_MAX", 200 * NODES_MAX)
    world = LargeCluster(groups=GROUPS_MAX, nodes=NODES_MAX)
    for node in world.access.config().nodes.values():
        world.machines.replies[node.name, "update"] = {"started_units": [f"postgresql@{node.id}.service"]}

    report = world.patch(PatchReboot="never")

    assert report["status"] == "succeeded", report["error"]
    assert [row["outcome"] for row in report["nodes"]] == ["patched"] * NODES_MAX
    for row in report["nodes"]:
        started, reboot = row["notes"]
        assert world.machines.replies[row["node"], "update"]["started_units"][0] in started
        assert "needs a reboot" in reboot


def test_the_fullest_state_fits():
    draw = random.Random(1)
    nodes = tuple(draw.randbytes(32).hex()[:63] for _ in range(NODES_MAX))
    groups = tuple(draw.randbytes(127).hex() for _ in range(GROUPS_MAX))
    turn = Turn(node=nodes[0], sources=groups, returns=groups, away={group: draw.choice(nodes) for group in groups})
    state = PatchState(
        order=nodes,
        accepted=(obstacle_key("quorum-lost", ""), *(obstacle_key("cannot-move", group) for group in groups)),
        excused=groups,
        turn=turn,
        trial=Trial(groups=groups, since_ms=1),
        patched=dict.fromkeys(nodes, 10**12),
        failed=tuple((draw.choice(groups), draw.choice(nodes)) for _ in range(REMEMBERED_MAX)),
    )

    text = json.dumps(stored_state.encode(state, {}))

    assert len(text) < STATE_BYTES_MAX - 4_000
    loaded = stored_state.decode(json.loads(text), lambda: groups)
    assert set(loaded.failed) == set(state.failed)
    assert replace(loaded, failed=state.failed) == state


@pytest.mark.parametrize("are_alike", [True, False])
def test_a_warning_is_kept_or_said_to_be_missing(are_alike):
    draw = random.Random(1)
    notes = [f"warning {number} " * 20 if are_alike else draw.randbytes(100).hex() for number in range(NODES_MAX)]
    rows = tuple(NodeRow(node="n" * 63, packages=("a",), notes=(note,)) for note in notes)
    report = StoredReport(nodes=rows, output="line\n" * 900, remedy="r" * 700, failed=(("g" * 255, "n" * 63),) * 10)

    text = json.dumps(fit_report(report, RESULT_BYTES_MAX))

    assert len(text) <= RESULT_BYTES_MAX
    stored = read_report(text)
    assert stored.shortened
    changed = {row.notes for row, note in zip(stored.nodes, notes, strict=True) if row.notes != (note,)}
    assert changed == (set() if are_alike else {(NOTES_LOST,)})


def test_moved_groups_are_known_until_an_older_group_is_deleted():
    moved = MovedGroups().including({"B"}, {"a": "A", "b": "B"})

    assert moved.names({"a": "A", "b": "Renamed", "c": "New"}) == {"Renamed"}
    assert moved.names({"b": "B", "c": "New"}) is None
