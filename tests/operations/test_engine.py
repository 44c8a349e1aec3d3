"""Locks, undo, the point of no return, secrets, limits and storage, with a kind that exists only here."""

import json
import os
import signal
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest

from clussvc import api
from clussvc.admin.client import connect
from clussvc.admin.document import document_of
from clussvc.admin.handlers.operation import start_method
from clussvc.admin.operations import client as operations
from clussvc.admin.operations.in_client import ClientDriver
from clussvc.admin.roles import Role
from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.kind import Kind, Plan, Step
from clussvc.api.requests import DECLARED, StartType
from clussvc.consensus.database import rows
from clussvc.model.operations import FINISHED_KEPT
from clussvc.model.security.risks import ALL
from clussvc.service.backups.recovery import _quiesced
from clussvc.service.features import HANDLERS
from clussvc.system import codec
from tests.cli.declared_results import validate
from tests.operations.harness import World, cancel, run_command
from tests.operations.scenarios.configuration import Apply
from tests.operations.scenarios.rolling_restart import ParallelGroup

PASSWORD = "correct-horse-battery"


def trial(name: str, failing: list[str], word: str = PASSWORD) -> None:
    """Run the steps first, second and last, of which the last cannot be undone."""


@pytest.fixture
def world(monkeypatch):
    world = World()
    world.done = []

    def action(name):
        def perform(run, _parameter=None):
            world.done.append(name)
            run.progress(f"Doing {name} with {run.arguments['word']}.")
            if name in run.arguments["failing"]:
                raise Failed(5038, f"{name} rejected {run.arguments['word']}.", "broken")
            assert f"bug in {name}" not in run.arguments["failing"]

        perform.__name__ = name
        return perform

    steps = [
        Step(action("first"), action("undo first")),
        Step(action("second"), action("undo second")),
        Step(action("last"), point_of_no_return="Repair it."),
    ]

    def plan(cluster, name, failing, word):
        cluster.lock("group", name)
        return Plan(description=f"trial of {name}", steps=[(step.do, None) for step in steps])

    monkeypatch.setitem(DECLARED, "Group", {**DECLARED["Group"]})
    world.trial = StartType("Group", trial, Role.ADMINISTRATOR, "trial", ("word",))
    kinds = SimpleNamespace(KINDS=[Kind(world.trial, plan, steps, action("clean up"))])
    monkeypatch.setitem(sys.modules, world.trial.module, kinds)
    monkeypatch.setattr(HANDLERS["Group"], "trial", start_method(world.trial), raising=False)
    return world


def refusal(world, request, **options):
    with pytest.raises(Failed) as refused:
        world.send(request, **options)
    return refused.value


def problems(world):
    return [each for each in world.send(api.insight.health())["problems"] if each["code"] == "operation-incomplete"]


@pytest.mark.parametrize(
    ("failing", "status", "done", "left_behind"),
    [
        ([], "succeeded", ["last", "clean up"], ""),
        (["second"], "rolled-back", ["undo second", "undo first", "clean up"], ""),
        (["bug in second"], "rolled-back", ["undo second", "undo first", "clean up"], ""),
        (["second", "undo second"], "failed", [*["undo second"] * 3, "clean up"], "The rollback did not finish"),
        (["last"], "failed", [*["last"] * 3, "clean up"], "Repair it."),
        (["clean up"], "succeeded", ["last", *["clean up"] * 3], "clean up rejected"),
    ],
)
def test_failures_end_in_bounded_time_and_free_the_locks(world, failing, status, done, left_behind):
    row = world.finish(world.send(world.trial("WEB", failing))["number"])

    validate(api.operation.show, row)
    assert (row["status"], world.done) == (status, ["first", "second", *done])
    assert row["left_behind"].startswith(left_behind)
    assert len(problems(world)) == bool(left_behind) == bool(row["left_behind"])
    assert len(world.events(f"operation.{status.replace('-', '_')}")) == 1
    assert PASSWORD not in f"{row}{world.access.history(after=0, limit=999)}"
    assert PASSWORD.encode() not in codec.encode_config(world.access.config())
    assert world.send(world.trial("WEB", []))["number"] == 2


def test_cancelling_a_finished_operation_dismisses_its_problem(world):
    world.finish(world.send(world.trial("WEB", ["last"]))["number"])

    world.send(api.operation.cancel(1))

    assert problems(world) == []
    assert refusal(world, api.operation.cancel(1)).code == "operation-ended"


def test_a_cancellation_either_precedes_the_point_of_no_return_or_is_refused(world):
    outcomes = set()
    for point in range(8):
        world.done.clear()
        points = iter(range(99))

        def at_point(driver, is_before, point=point, points=points):
            if is_before and next(points) == point:
                cancel(world, driver)

        row = world.finish(world.send(world.trial("WEB", []))["number"], at_point)
        outcomes.add((row["status"], bool(row["cancelled_by"]), "last" in world.done, "undo first" in world.done))

    assert outcomes == {("cancelled", True, False, True), ("succeeded", False, True, False)}


def test_a_conflict_names_the_first_operation(world):
    world.send(world.trial("WEB", []))

    for request in (world.trial("web", []), api.operation.preview(world.trial("web", []))):
        refused = refusal(world, request, who="bob")
        assert refused.code == "operation-conflict"
        assert "Operation 1 (trial of WEB), started by ann, has locked group 'WEB'" in refused.message
    assert world.send(world.trial("SQL", []))["number"] == 2
    assert [row["number"] for row in world.send(api.insight.health())["operations"]] == [1, 2]


def test_apply_refuses_the_second_of_two_starts_that_were_planned_at_once(world):
    world.send(world.trial("WEB", []))
    start, _ = world.access.executed[-1]

    assert world.access.execute(start).code == "operation-conflict"


def test_a_repeated_request_starts_nothing_new(world):
    numbers = [world.send(world.trial("WEB", []), request_id="the-same-id")["number"] for _ in range(2)]
    world.finish(1)

    assert numbers == [1, 1]
    assert world.send(world.trial("WEB", []), request_id="the-same-id")["status"] == "succeeded"


def test_cancelling_needs_the_role_of_the_kind(world):
    world.send(world.trial("WEB", []))

    assert refusal(world, api.operation.cancel(1), role=Role.OPERATOR).code == "access-denied"


def test_sizes_and_numbers_are_bounded(world):
    assert refusal(world, world.trial("WEB", [os.urandom(300_000).hex()])).code == "too-large"
    for _ in range(FINISHED_KEPT + 5):
        row = world.finish(world.send(world.trial("WEB", ["x" * 2_000]))["number"])

    assert len(json.dumps(row)) < 2_000
    assert [row["number"] for row in world.send(api.operation.list())] == [*range(5, FINISHED_KEPT + 6)]
    assert refusal(world, api.operation.show(1)).code == "operation-not-found"


def test_a_running_operation_survives_storage_but_not_a_recovery(world):
    world.send(world.trial("WEB", []))
    config = world.access.config()
    stored = json.loads(json.dumps(rows.later_row(config)))

    assert codec.decode_config(codec.encode_config(config)).operations == config.operations
    assert rows.with_later(replace(config, operations=()), stored).operations == config.operations
    (recovered,) = _quiesced(config).operations
    assert (recovered.needs_attention, recovered.packed_arguments) == (True, b"")


def test_an_ordinary_change_to_a_locked_object_gets_a_note(tmp_path):
    world = ParallelGroup()
    world.send(world.start())
    with AdminServer(world.access, tmp_path / "s"), connect(socket_path=str(tmp_path / "s")) as client:
        client.send(api.resource.offline("App"))

        assert any("Operation 1 (rolling restart of group 'WEB')" in note for note in client.notes)


@pytest.mark.parametrize("in_client", [False, True])
def test_both_drivers_preview_and_run_the_same_steps(tmp_path, in_client):
    world = Apply()
    world.access.runs_operations = True
    with AdminServer(world.access, tmp_path / "s"), connect(socket_path=str(tmp_path / "s")) as client:
        preview = operations.preview(client, world.start())
        row = operations.perform(client, world.start(), accept=[ALL], in_client=in_client)

    validate(api.operation.preview, preview)
    assert preview["steps"] == row["steps"] == ["apply_changes"]
    assert (row["status"], row["number"]) == ("succeeded", int(not in_client))
    world.check(row)


def test_the_command_applies_a_document_that_is_too_large_for_the_log(tmp_path, monkeypatch):
    monkeypatch.setattr(operations, "PACKED_BYTES_MAX", 10)
    world = Apply()
    (tmp_path / "before.yaml").write_text(json.dumps(world.before))
    with AdminServer(world.access, tmp_path / "s"):
        result = run_command(tmp_path, "config", "apply", f"{tmp_path}/before.yaml", "--prune", "--force")

    assert result.exit_code == 0, result.output
    assert document_of(world.access.config()) == world.before
    assert not world.access.config().operations


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_signal_cancels_an_apply_in_the_client(tmp_path, monkeypatch, number):
    world = Apply()
    commit = ClientDriver.commit

    def commit_and_signal(driver, progress, change=None):
        commit(driver, progress, change)
        if change is not None:
            os.kill(os.getpid(), number)

    monkeypatch.setattr(ClientDriver, "commit", commit_and_signal)
    before = signal.signal(number, signal.default_int_handler)
    try:
        with AdminServer(world.access, tmp_path / "s"), connect(socket_path=str(tmp_path / "s")) as client:
            row = operations.perform(client, world.start(), accept=[ALL], in_client=True)
    finally:
        signal.signal(number, before)

    assert row["status"] == "cancelled"
    world.check(row)
