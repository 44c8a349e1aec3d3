"""The schedule, the choice of a node and the reports of restore tests."""

from types import SimpleNamespace

import pytest

from clussvc.api.engine.cluster import Failed
from clussvc.diagnostics.status.report import group_report
from clussvc.model.operations import running
from clussvc.model.resources.data.restore_tests import RECORD, SCHEDULE, Record, Result
from clussvc.plugin.commands.output.restore_tests import describe
from clussvc.plugin.replica_admin.commands import restore_tests as commands
from clussvc.plugin.replica_admin.restore_tests.scheduler import RestoreTestScheduler, is_due
from tests.cli.test_database_status import assessed, codes, samples
from tests.operations.scenarios.restore_test import NO_SPACE, PASSED, RestoreTest

DAY_S = 86_400
MIDNIGHT_S = 20_000 * DAY_S


@pytest.fixture
def world():
    world = RestoreTest()
    world.set(RestoreTestSchedule="@daily")
    return world


def problems(world):
    return {code for code in codes(world.access.config()) if code.startswith("restore-test")}


def test_a_failure_is_reported_until_a_test_passes(world):
    world.outcomes = {"NODE2": {"outcome": "failed", "reason": "a gap"}}
    assert "failed" == world.run(world.start())["status"]
    assert {"restore-test-failed"} == problems(world)

    world.outcomes = {"NODE2": NO_SPACE, "NODE3": NO_SPACE}
    world.run(world.start())
    assert {"restore-test-failed", "restore-test-skipped"} == problems(world)
    assert "on NODE2, no space; on NODE3, no space" == world.record().skipped.reason

    world.outcomes = {"NODE3": PASSED}
    world.set(RestoreTestNode="node3")
    world.run(world.start())
    assert not problems(world)
    status = assessed(world.access.config())
    text = describe(group_report(status, status.config.group_named("SQL")))
    assert "NODE3 restored full-1 up to 1970-01-02 00:00:00 UTC in 2 s" in text
    (card,) = commands.restore_tests(SimpleNamespace(call=world.send), "SQL")
    assert ("Recovered up to", "1970-01-02 00:00:00 UTC") in card.facts
    names = "failed", "duration_seconds", "reached_timestamp_seconds"
    assert [[0], [2], [DAY_S]] == [samples(status, f"restore_test_{name}") for name in names]


def test_the_schedule_starts_one_test(world):
    scheduler = RestoreTestScheduler(world.access)
    scheduler.poll(MIDNIGHT_S - 5)
    assert not running(world.access.config().operations)

    scheduler.poll(MIDNIGHT_S + 1)
    scheduler.poll(MIDNIGHT_S + DAY_S + 1)

    assert 1 == len(running(world.access.config().operations))
    with pytest.raises(Failed, match="still running"):
        world.send(world.start())


def test_a_node_removes_the_data_of_an_unfinished_test_once(world):
    world.set(**{RECORD: Record(started_s=MIDNIGHT_S, unfinished={"NODE1": MIDNIGHT_S}).text})
    scheduler = RestoreTestScheduler(world.access)

    scheduler.poll(MIDNIGHT_S + 1)
    scheduler.poll(MIDNIGHT_S + 100)

    assert [("remove_scratch", "NODE1")] == world.started


@pytest.mark.parametrize(
    ("retries", "later_s", "expected"),
    [(False, 3_600, False), (True, 60, False), (True, 3_600, True), (False, 9 * DAY_S, True)],
)
def test_a_restarted_coordinator_knows_what_is_due(retries, later_s, expected):
    record = Record().with_result(Result(outcome="skipped", started_s=MIDNIGHT_S, retries=retries))
    now_s = MIDNIGHT_S + later_s

    assert expected == is_due({SCHEDULE: "@daily", RECORD: record.text}, now_s, seen_s=now_s)


@pytest.mark.parametrize("text", ["x", "[]", "1", '{"passed": 1}', '{"passed": {"outcome": "passed", "node": 1}}'])
def test_an_unreadable_record_counts_as_empty(text):
    assert Record() == Record.of({RECORD: text})
