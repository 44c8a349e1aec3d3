"""The next steps for operations, deployments and patch runs, on the fakes of tests/operations."""

from __future__ import annotations

import pytest

from clussvc.model.operations import running
from tests.cli.next_steps.user import covers
from tests.operations.fake_databases import DatabaseScenario
from tests.operations.scenarios.deployment import Deployed
from tests.operations.scenarios.patching import open_window
from tests.operations.test_patching import FAILED, Patching
from tests.operations.test_postgresql import RESTORE, fail, run_until
from tests.operations.test_ways_out import abandon_when

pytestmark = pytest.mark.suite("simulation")


@pytest.fixture
def operate(connect):
    """Return a function that gives the user of a scenario. Operations advance while a command waits for them."""

    def user_of(world):
        def wait_for_index(index, timeout_ms):
            if world.access.view().index < index:
                for operation in running(world.access.config().operations):
                    world.finish(operation.number)
            return True

        world.access.wait_for_index = wait_for_index
        return connect(world.access)

    return user_of


@covers("operation-unfinished")
@pytest.mark.parametrize(("option", "content"), [("--name", "restored"), ("--undo", "old")])
def test_a_failed_restore(operate, option, content):
    world = DatabaseScenario()
    fail(world, "restore.set_aside")
    world.run(RESTORE)
    world.failing.clear()
    operate(world).fix("operation-unfinished", f"cluster postgresql restore SQL {option}", confirms=True)
    world.assert_serves(content)


@covers("operation-stalled")
def test_a_stalled_operation(operate):
    world = DatabaseScenario()
    run_until(world, RESTORE, "restore.stage")
    operate(world).fix("operation-stalled", "cluster operation cancel")
    world.assert_serves("old")


@covers("other-revision")
def test_an_abandoned_deployment(operate):
    world = Deployed()
    abandon_when(world, lambda progress: '"trial"' in progress.state)
    operate(world).fix("other-revision")


@covers("operation-incomplete")
@pytest.mark.parametrize("start", ["cluster operation cancel", "cluster patch"])
def test_a_failed_patch_run(operate, start):
    world = Patching()
    world.machines.replies["NODE3", "update"] = FAILED
    world.patch()
    world.machines.replies.clear()
    user = operate(world)
    user.inspect("node-paused", FAILED["error"])
    user.fix("operation-incomplete", start)


@covers("patch-window-blocked")
def test_a_blocked_patch_window(operate):
    world = Patching()
    open_window(world)
    world.access.kill("NODE3")
    operate(world).inspect("patch-window-blocked", "NODE3 cannot be patched", exits=(1,))
