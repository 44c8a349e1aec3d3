"""The steps of an operation have labels and nodes, and one that did nothing is not shown as done."""

import pytest

from clussvc import api
from clussvc.admin.roles import Role
from clussvc.api.engine.cluster import Failed, Interrupted
from clussvc.api.engine.outline import step_rows
from clussvc.model.operations import CANCELLED, Failure, Operation, PlannedStep, Progress
from clussvc.plugin.app_backup import requests as application_requests
from tests.operations.applications.fake_applications import ApplicationScenario
from tests.operations.harness import ObservedDriver
from tests.operations.scenarios.patching import create_application
from tests.operations.scenarios.restore_test import PASSED, RestoreTest
from tests.operations.test_patching import FAILED, Patching


@pytest.fixture
def world():
    return Patching(create_application)


def states(row):
    return [(step["label"], step["node"], step["state"]) for step in row["step_details"]]


@pytest.mark.parametrize("role", [Role.ADMINISTRATOR, Role.READ_ONLY])
def test_a_run_that_never_reboots_has_skipped_that_step(world, role):
    world.patch(["NODE2"], PatchReboot="never")

    row = world.send(api.operation.show(1), role=role)

    assert [
        ("check for updates", "NODE2", "done"),
        ("drain", "NODE2", "done"),
        ("update", "NODE2", "done"),
        ("reboot", "NODE2", "skipped"),
        ("return to service", "NODE2", "done"),
        ("check the moved groups", "", "skipped"),
    ] == states(row)
    assert "step_outline" not in row["result"]


def test_a_node_without_updates_is_only_checked(world):
    world.machines.replies["NODE2", "check"] = {"pending": 0}
    world.patch(["NODE2"])

    assert ["done", *["skipped"] * 5] == [state for _, _, state in states(world.send(api.operation.show(1)))]


def test_the_steps_after_a_failure_have_not_run(world):
    world.machines.replies["NODE2", "update"] = FAILED
    world.patch(["NODE2"])

    expected = ["done", "done", "failed", "not-run", "not-run", "not-run"]
    assert expected == [state for _, _, state in states(world.send(api.operation.show(1)))]


def test_an_abandoned_run_does_not_list_a_skipped_step_as_done(world):
    world.send(api.patch.run_with({"PatchCommand": "upgrade"}, ["NODE2"]))

    def stop_at_the_update(driver, is_before):
        if world.machines.started("update"):
            raise Interrupted

    driver = ObservedDriver(world.access, world.access.config().operations[0])
    driver.at_point = stop_at_the_update
    with pytest.raises(Interrupted):
        driver.run()
    world.send(api.operation.abandon(1))

    row = world.send(api.operation.show(1))
    assert ("check for updates", "NODE2", "skipped") == states(row)[0]
    assert "are not rolled back: drain on NODE2." in row["left_behind"]


def test_a_restore_test_names_its_nodes_and_runs_on_only_one():
    world = RestoreTest()
    world.outcomes = {"NODE2": PASSED}
    planned = world.send(api.operation.preview(world.start()))

    row = world.run(world.start())

    assert ["", "NODE2", "NODE3", ""] == [step["node"] for step in planned["step_details"]]
    assert ["done", "done", "skipped", "done"] == [state for _, _, state in states(row)]


def test_the_preview_of_a_restore_test_fails_without_backups(monkeypatch):
    database = RestoreTest()
    refusal = {"error": "the database has no backups to test", "code": "no-backups"}
    monkeypatch.setattr(database, "run_job", lambda start: refusal)
    application = ApplicationScenario()

    for world, start in ((database, database.start()), (application, application_requests.test_restore("SHOP"))):
        with pytest.raises(Failed) as refused:
            world.send(api.operation.preview(start))
        assert "no-backups" == refused.value.code


def test_a_step_that_was_rolled_back_is_not_done():
    steps = (PlannedStep(name="check"), PlannedStep(name="stop", has_undo=True), PlannedStep(name="convert"))
    error = Failure(code=CANCELLED, status=0, message="It was cancelled.")
    operation = Operation(kind="", description="", steps=steps, progress=Progress(position=2, undone=1, error=error))

    assert ["done", "undone", "cancelled"] == [row["state"] for row in step_rows(operation)]
