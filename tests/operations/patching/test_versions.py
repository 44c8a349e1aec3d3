"""All nodes get the same package versions, and the report names the exceptions."""

import pytest

from clussvc.api.engine.typed_state import to_json
from clussvc.groups.patching.versions import planned_differences
from clussvc.model.patching.inventory import Inventory, Updates
from tests.operations.test_patching import FAILED, Patching, outcomes


@pytest.fixture
def world():
    return Patching()


def nginx(installed, planned=None, kept_back=(), platform="debian 12"):
    updates = Updates(versions={"nginx": planned} if planned else {}, kept_back=kept_back)
    return Inventory(platform=platform, installed={"nginx": installed}, updates=updates)


@pytest.mark.parametrize(
    ("other", "differs"),
    [
        (nginx("1", "2"), False),
        (nginx("1", "3"), True),
        (nginx("1"), True),
        (nginx("2"), False),
        (nginx("7", "8"), False),
        (nginx("1", kept_back=("nginx",)), False),
        (nginx("1", "3", platform="debian 13"), False),
        (Inventory(), False),
    ],
)
def test_only_a_new_and_unexplained_difference_counts(other, differs):
    assert bool(planned_differences({"A": nginx("1", "2"), "B": other})) == differs


def test_a_stale_mirror_stops_the_run_before_any_update(world):
    world.machines.inventories = {"NODE1": to_json(nginx("1")), "NODE2": to_json(nginx("1", "2"))}

    report = world.patch()

    assert "NODE1 and NODE2 would get different versions of nginx (1 and 2)" in report["error"]
    assert world.machines.started("update") == []
    assert world.patch(["NODE2"])["status"] == "succeeded"


def test_a_failed_download_names_its_node_and_the_one_that_is_still_paused(world):
    world.machines.replies = {("NODE2", "update"): FAILED}
    world.patch()
    world.machines.replies = {("NODE1", "check"): FAILED}

    report = world.patch()

    assert outcomes(report) == {"NODE2": "not started", "NODE3": "not started", "NODE1": "failed"}
    assert "NODE2 stays paused" in report["remedy"]


@pytest.mark.parametrize("action", ["check", "update"])
def test_the_report_has_what_was_kept_back_and_differences_to_nodes_outside_the_run(world, action):
    world.machines.replies["NODE2", action] = {"pending": 0, "kept_back": ["nginx"], "kept_back_count": 1}
    world.machines.inventories = {"NODE1": to_json(nginx("2")), "NODE2": to_json(nginx("1"))}

    (row,) = world.patch(["NODE2"])["nodes"]

    assert row["notes"] == [
        "These updates were kept back: nginx.",
        "NODE1 and NODE2 have different versions of nginx (2 and 1).",
    ]
