"""A patched node must pass the preflight checks that it passed before."""

import pytest

from clussvc import api
from clussvc.rollouts.patching.operations.readiness import POLL_INTERVAL_S, WAIT_S
from tests.operations.test_patching import Patching, outcomes

DAMAGE = {"SQL Primary": ["/mnt/app/run is not executable"]}


@pytest.fixture
def world():
    """A cluster in which every update damages its node."""
    world = Patching()

    def damage(node, action):
        if action == "update":
            world.machines.unready.setdefault(node, {}).update(DAMAGE)

    world.machines.on_start = damage
    return world


def test_the_run_stops_at_the_first_damaged_standby(world):
    report = world.patch()

    assert outcomes(report) == {"NODE2": "failed", "NODE3": "not started", "NODE1": "not started"}
    assert "NODE2 is no longer ready for SQL Primary: /mnt/app/run is not executable." in report["error"]
    assert world.states() == ["Up", "Paused", "Up"]


@pytest.mark.parametrize("was_paused", [False, True])
def test_later_runs_wait_for_the_repair_but_not_for_that_of_older_faults(world, was_paused):
    older = {"App": ["there is no user app"]}
    world.machines.unready["NODE2"] = dict(older)
    if was_paused:
        world.send(api.node.pause("NODE2"))
    world.patch()
    world.machines.on_start = lambda node, action: None
    world.machines.replies["NODE2", "check"] = {"pending": 0}

    assert "no longer ready for SQL Primary" in world.patch()["error"]
    assert set(world.machines.started("update")) == {"NODE2"}

    world.machines.unready["NODE2"] = older
    report = world.patch()
    assert report["status"] == "succeeded"
    assert "It is not ready for App, as before the update." in report["nodes"][0]["notes"]


def test_the_post_update_hook_may_make_the_node_ready(world):
    damage = world.machines.on_start
    world.machines.on_start = lambda node, job: world.machines.unready.clear() if job == "after" else damage(node, job)

    assert world.patch(["NODE2"], PatchAfter="mount /mnt/app")["status"] == "succeeded"


def test_a_mount_may_return_late(world):
    def mount(driver, is_before):
        if "preflight checks" in "".join(world.access.config().operations[-1].progress.lines):
            world.machines.unready.clear()

    assert world.finish(world.send(api.patch.run(["NODE2"]))["number"], mount)["status"] == "succeeded"


def test_a_busy_node_has_the_whole_health_timeout_to_answer(monkeypatch):
    world = Patching()
    inquire = world.access.inquire
    timeouts = iter(range(int(2 * WAIT_S / POLL_INTERVAL_S)))

    def while_busy(question, nodes=()):
        if question["topic"] == "ready" and not question["groups"] and next(timeouts, None) is not None:
            return {node: {"silent": "no reply"} for node in nodes}
        return inquire(question, nodes)

    monkeypatch.setattr(world.access, "inquire", while_busy)

    report = world.patch(["NODE2"], PatchHealthTimeout="5min")
    assert report["status"] == "succeeded", report["error"]
