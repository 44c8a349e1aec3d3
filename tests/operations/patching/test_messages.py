"""What the commands print during a patch run, and after its cancellation."""

import pytest

from clussvc import api
from clussvc.admin.server import AdminServer
from tests.operations.harness import cancel, run_command
from tests.operations.scenarios.patching import create_application
from tests.operations.test_patching import Patching, refusal


@pytest.fixture
def world():
    return Patching(create_application)


@pytest.fixture
def cluster(world, tmp_path):
    with AdminServer(world.access, tmp_path / "s"):
        yield lambda *words: run_command(tmp_path, *words).output


def output_during_update(world, command):
    """Run a command once, after the update of NODE2 has begun, and finish the run."""
    outputs = []

    def run_once(driver, is_before):
        if world.machines.started("update") and not outputs:
            outputs.append(command())

    world.finish(world.send(api.patch.run_with({"PatchCommand": "upgrade all"}, ["NODE2"]))["number"], run_once)
    return outputs[0]


def test_a_run_prints_its_steps_without_a_terminal(world, cluster):
    world.access.runs_operations = True

    assert "NODE2: Draining.\n" in cluster("patch", "--nodes", "NODE2", "--reboot", "never", "--wait")


def test_a_cancellation_prints_the_current_step_without_a_terminal(world, cluster):
    output = output_during_update(world, lambda: cluster("patch", "cancel", "--no-wait"))

    assert output.startswith("Cancelling operation 1.\nNODE2: ")
    assert "Draining" not in output


def test_show_has_the_settings_and_the_step_of_the_current_run(world, cluster):
    output = output_during_update(world, lambda: cluster("patch", "show"))

    words = " ".join(output.split())
    assert "PatchCommand: upgrade all (only in this run)" in words
    assert "Nodes: NODE2 running" in words
    assert "Current step: NODE2: " in words
    assert "upgrade all" not in cluster("patch", "show")


def test_a_refusal_gives_the_commands_for_the_operation_that_has_the_lock(world):
    world.send(api.patch.run())

    for request in (api.patch.run(), api.operation.preview(api.group.rolling_restart("WEB"))):
        message = refusal(world, request).message
        assert "'cluster operation wait 1'" in message
        assert "'cluster operation cancel 1'" in message


def test_a_cancelled_run_reports_only_what_it_has_left(world):
    def cancel_after_the_second_reboot(driver, is_before):
        if len(world.machines.started("reboot")) == 2:
            cancel(world, driver)

    world.send(api.node.pause("NODE3"))
    world.finish(world.send(api.patch.run())["number"], cancel_after_the_second_reboot)

    report = world.send(api.patch.report())
    (unfinished,) = world.unfinished()
    assert "Paused" == world.states()[2]
    assert report["error"].startswith("Patch run 1 was cancelled by ")
    assert report["error"].endswith(f" Unfinished: {unfinished}.")
    assert report["remedy"].startswith("No node stays paused because of this run.")
