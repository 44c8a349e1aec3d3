"""A cancelled or failed patch run is continued without its finished nodes."""

import pytest

from clussvc import api
from clussvc.admin.roles import Role
from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import Failed
from tests.operations.harness import cancel, run_command
from tests.operations.scenarios.patching import create_application
from tests.operations.test_patching import FAILED, Patching, outcomes, refusal


@pytest.fixture
def world():
    return Patching(create_application)


@pytest.fixture
def cluster(world, tmp_path):
    with AdminServer(world.access, tmp_path / "s"):
        yield lambda *words: run_command(tmp_path, *words)


def fail_on_second_node(world, start):
    """Run until the second node's update fails, repair that, and return the order of the nodes."""
    order = [row["node"] for row in world.send(api.patch.outlook({}))["nodes"]]
    world.machines.replies[order[1], "update"] = FAILED
    assert "failed" == world.finish(world.send(start)["number"])["status"]
    world.machines.replies.clear()
    return order


def test_the_command_keeps_the_options_and_leaves_finished_nodes_alone(world, cluster):
    settings = {"PatchCommand": "upgrade 'all'", "PatchReboot": "never"}
    first, second, third = fail_on_second_node(world, api.patch.run_with(settings))

    assert 0 == cluster("patch", "continue", "--no-wait").exit_code
    row = world.finish(2)

    assert ("succeeded", settings) == (row["status"], row["arguments"]["settings"])
    assert [first, second, second, third] == world.machines.started("update")
    assert not world.machines.started("reboot")
    assert world.send(api.patch.status())["continuation"] is None
    assert 0 != cluster("patch", "continue").exit_code


def test_a_node_that_was_left_out_stays_unfinished(world):
    first, second, third = fail_on_second_node(world, api.patch.run())

    assert "bad-argument" == refusal(world, api.patch.run([first], continues=1)).code
    world.finish(world.send(api.patch.run([second], continues=1), role=Role.OPERATOR, accept=())["number"])

    assert {"operation": 1, "nodes": [third], "settings": {}} == world.send(api.patch.continuation())


def test_an_operator_cannot_repeat_the_command_of_an_administrator(world):
    fail_on_second_node(world, api.patch.run_with({"PatchCommand": "upgrade"}))

    for start in (api.patch.run(continues=1), api.patch.run_with({}, continues=1)):
        assert "access-denied" == refusal(world, start, role=Role.OPERATOR).code


def test_options_that_were_not_kept_must_be_given_again(world):
    settings = {"PatchCommand": "x" * 3_000}
    fail_on_second_node(world, api.patch.run_with(settings))

    assert "bad-argument" == refusal(world, api.patch.run_with({}, continues=1)).code
    assert "succeeded" == world.finish(world.send(api.patch.run_with(settings, continues=1))["number"])["status"]


def test_a_run_that_is_cancelled_before_its_first_step_leaves_all_nodes(world, cluster):
    assert 0 != cluster("patch", "cancel").exit_code
    world.send(api.patch.run(["node2", "node3"]))
    with pytest.raises(Failed, match="still running"):
        world.unfinished()

    cluster("patch", "cancel", "--no-wait")

    assert "cancelled" == world.finish(1)["status"]
    assert {"NODE2", "NODE3"} == set(world.unfinished())


def test_a_node_that_was_rebooted_before_the_cancellation_is_finished(world):
    def cancel_after_the_reboot(driver, is_before):
        if world.machines.started("reboot"):
            cancel(world, driver)

    world.finish(world.send(api.patch.run())["number"], cancel_after_the_reboot)

    (rebooted,) = world.machines.started("reboot")
    assert "patched" == outcomes(world.send(api.patch.report()))[rebooted]
    assert {"NODE1", "NODE2", "NODE3"} - {rebooted} == set(world.unfinished())


def test_a_time_zone_is_kept_until_there_is_a_window(world, cluster):
    assert 0 == cluster("patch", "schedule", "--time-zone", "Europe/Berlin").exit_code
    assert 0 == cluster("patch", "schedule", "2099-01-04 02:00").exit_code

    assert world.send(api.patch.status())["next_window"]["start"].endswith("02:00 CET")


def test_a_node_that_is_down_leads_to_the_option(world, cluster):
    world.access.kill("NODE3")

    assert "--nodes" in cluster("patch").output
