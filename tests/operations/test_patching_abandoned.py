"""Patch runs that are abandoned, and so have no clean-up."""

import pytest

from clussvc import api
from tests.operations.test_patching import Patching, outcomes


def abandon(world, is_due, nodes=None):
    """Start a run, abandon it as soon as its record is due, and return the report."""

    def at_point(driver, is_before):
        (run,) = world.access.config().operations
        if not run.ended and is_due(run):
            world.send(api.operation.abandon(run.number))

    world.finish(world.send(api.patch.run(nodes))["number"], at_point)
    return world.send(api.patch.report())


def test_report_and_status_name_what_remains_until_it_is_gone():
    world = Patching()

    report = abandon(world, lambda run: "NODE3" in world.machines.started("update"))

    assert outcomes(report) == {"NODE2": "patched", "NODE3": "failed", "NODE1": "not started"}
    stopped = world.send(api.patch.node_state("NODE3"))["withheld"]
    assert len(stopped) == 2
    for text in (report["remedy"], world.problems()["operation-incomplete"]["next_step"]):
        for words in ("clussvc-patch-*", *stopped, "cluster node resume NODE3", "cluster patch continue 1"):
            assert words in text
    assert world.unfinished() == ["NODE3", "NODE1"]

    world.send(api.node.resume("NODE3"))

    assert set(world.send(api.patch.node_state("NODE3"))["online"]) == set(stopped)
    assert "stays paused" not in world.send(api.patch.report())["remedy"]
    assert world.patch(["NODE3", "NODE1"])["status"] == "succeeded"
    assert "operation-incomplete" not in world.problems()


@pytest.mark.suite("exhaustive")
def test_the_next_run_succeeds_wherever_one_was_abandoned():
    whole = Patching()
    whole.patch(["NODE1"])
    for version in range(1, whole.access.config().operations[0].version):
        world = Patching()

        report = abandon(world, lambda run, version=version: run.version == version, ["NODE1"])

        assert report["status"] == "failed"
        assert "running" not in outcomes(report).values()
        assert ("stays paused" in report["remedy"]) == ("Paused" in world.states())
        assert world.patch(["NODE1"])["status"] == "succeeded", version
        assert world.states() == ["Up"] * 3
        assert {group["state"] for group in world.send(api.group.status()) if group["resources"]} == {"Online"}
