"""Scheduled Task in a real monitor. The test plays the replicated log, which carries LastRun to the next owner."""

from __future__ import annotations

import os
import time
from dataclasses import replace
from datetime import datetime

import pytest

from clussvc.model.monitor_messages import BringOnline, OpenResource, PropertyChanged, TakeOffline, TerminateResource
from clussvc.model.programs.task_runs import RUN_REQUEST, RUNS, TaskRecord
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.plugin.sdk.cron import CronSchedule
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.application.scheduled_task import ScheduledTask
from clussvc.resources.types.application.settings import unenforceable_limits
from tests.adapters.resources.conftest import alive, read_pid, spec
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer, suspendable
from tests.waiting import wait_until

LONG_AGO = "1999-01-01T00:00:00.000+00:00 succeeded"
RARELY = "every 99999d"
"""A schedule that is due once in the year 2000, and not again in this century."""


class Task:
    def __init__(self, driver, folder, then="true", pending_timeout_ms=None, **values):
        self.driver, self.file = driver, folder / "runs"
        self.file.touch()
        given = {"CommandLine": f"sh -c 'echo $$ >>{self.file}; {then}'", "Schedule": RARELY, **values}
        self.spec = spec("task", "Scheduled Task", **complete_private(ScheduledTask.info, given))
        self.spec = replace(self.spec, pending_timeout_ms=pending_timeout_ms or self.spec.pending_timeout_ms)
        self.start()

    def start(self):
        self.driver.send(OpenResource(spec=self.spec))
        self.driver.send(BringOnline(resource="task", epoch=1))

    def stop(self):
        self.driver.send(TerminateResource(resource="task", epoch=1))
        self.driver.wait_state(self.spec, ResourceState.OFFLINE)

    def notes(self, *outcomes):
        for outcome in outcomes:
            said = self.driver.wait(PropertyChanged)
            if said.name == RUNS:
                self.change(**{RUNS: said.value})
                said = self.driver.wait(PropertyChanged)
            assert outcome in said.value
            self.change(LastRun=said.value)

    def change(self, **values):
        self.spec = replace(self.spec, private={**self.spec.private, **values})
        self.driver.send(OpenResource(spec=self.spec))

    def take_offline(self, reason):
        self.driver.send(TakeOffline(resource="task", epoch=1, reason=reason))
        self.driver.wait_state(self.spec, ResourceState.OFFLINE_PENDING)

    @property
    def runs(self):
        return len(self.file.read_text().split())


def next_last_run(driver):
    return driver.wait(PropertyChanged, lambda each: each.name == "LastRun").value


def test_a_run_starts_only_after_it_is_recorded(driver, tmp_path):
    task = Task(driver, tmp_path, "exit 3", Schedule="every 1s")
    task.notes("not yet", "begun", "failed", "begun", "failed")
    assert "begun" in next_last_run(driver)
    task.stop()
    assert task.runs == 2


def test_a_missed_run_can_be_skipped(driver, tmp_path):
    """The first run is then at the next scheduled time."""
    before_s = datetime.now().timestamp()
    Task(driver, tmp_path, Schedule="every 2s", IfMissed="skip", LastRun=LONG_AGO)
    begun = datetime.fromisoformat(next_last_run(driver).split()[0])
    assert begun.timestamp() // 2 > before_s // 2


@pytest.mark.parametrize(("choice", "outcome"), [("skip", "interrupted"), ("run", "begun")])
def test_a_missed_run_is_made_up_and_repeated_only_if_configured(driver, tmp_path, choice, outcome):
    task = Task(driver, tmp_path, "sleep 1000", LastRun=LONG_AGO, IfInterrupted=choice)
    task.notes("begun")
    pid = read_pid(task.file)
    task.stop()
    assert not alive(pid)
    task.start()
    task.notes(outcome)


def test_a_run_is_killed_at_its_time_limit(driver, tmp_path):
    task = Task(driver, tmp_path, "sleep 1000", LastRun=LONG_AGO, TimeLimit=2)
    task.notes("begun", "failed")
    assert "TimeLimit of 2 s" in driver.wait_state(task.spec, ResourceState.FAILED).detail
    assert not alive(read_pid(task.file))


@pytest.mark.parametrize(
    ("text", "zone", "after", "due"),
    [
        ("0 3 * * 0", "UTC", "2026-06-01T00:00", "2026-06-07T03:00"),
        ("0 3 * * 6-7", "UTC", "2026-06-06T03:00", "2026-06-07T03:00"),
        ("0 3 * * MON-FRI", "UTC", "2026-06-05T03:00", "2026-06-08T03:00"),
        ("0 0 13 * fri", "UTC", "2026-06-12T00:00", "2026-06-13T00:00"),
        ("@daily", "Europe/Berlin", "2026-06-01T00:00", "2026-06-01T22:00"),
        ("30 2 * * *", "Europe/Berlin", "2026-10-25T00:30", "2026-10-26T01:30"),
        ("30 2 * * *", "Europe/Berlin", "2026-03-28T01:30", "2026-03-29T01:30"),
        ("every 15 min", "UTC", "2026-06-01T00:15", "2026-06-01T00:30"),
    ],
)
def test_schedules_match_cron(text, zone, after, due):
    assert CronSchedule(text, zone).after(datetime.fromisoformat(f"{after}Z")) == datetime.fromisoformat(f"{due}Z")


def is_running(record):
    return TaskRecord.of({RUNS: record}).unfinished is not None


def test_a_task_without_its_time_zone_stays_online_and_runs_only_on_request(driver, tmp_path):
    task = Task(driver, tmp_path, Schedule="* * * * *", TimeZone="Gone/Zone", LastRun=LONG_AGO)
    driver.wait(PropertyChanged, lambda change: change.name == RUNS)
    task.change(**{RUN_REQUEST: 7})
    begun = driver.wait(PropertyChanged, lambda change: change.name == RUNS and is_running(change.value))

    assert 7 == TaskRecord.of({RUNS: begun.value}).unfinished.request


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("Schedule", "nightly", "five fields"),
        ("Schedule", "61 * * * *", "59"),
        ("Schedule", "0 0 30 2 *", "no such day"),
        ("Schedule", "0 0 * * 8", "weekdays"),
        ("IfMissed", "yes", "run or skip"),
        ("LastRun", "never", "LastRun"),
    ],
)
def test_invalid_properties_are_refused(name, value, words):
    values = complete_private(ScheduledTask.info, {"CommandLine": "true", "Schedule": "@daily", name: value})
    (said,) = ScheduledTask.check(values)
    assert words in said


@needs_freezer
def test_a_run_continues_after_a_suspension_that_outlasts_its_time_limit(driver, tmp_path):
    gate = tmp_path / "gate"
    task = Task(driver, tmp_path, f"until [ -e {gate} ]; do sleep 0.02; done", LastRun=LONG_AGO, TimeLimit=3)
    task.spec = suspendable(task.spec)
    task.notes("begun")
    read_pid(task.file)
    assert driver.suspend(task.spec, budget_ms=BUDGET_MS).suspended == ("task",)
    gate.touch()
    time.sleep(3.1)
    assert ResourceState.ONLINE is driver.resume(task.spec).state
    task.notes("succeeded")
    assert task.runs == 1


def test_a_run_finishes_with_its_values_and_the_next_one_gets_the_new_ones(driver, tmp_path):
    script = f"until [ -e {tmp_path}/gate ]; do sleep 0.02; done; exit $STATUS"
    task = Task(driver, tmp_path, script, LastRun=LONG_AGO, Environment=("STATUS=3",))
    task.notes("begun")
    read_pid(task.file)
    task.change(Environment=("STATUS=0",))
    (tmp_path / "gate").touch()
    task.notes("exit status 3")
    task.change(**{RUN_REQUEST: 1})
    task.notes("begun", "succeeded")

    assert [(run.request, run.exit_status) for run in TaskRecord.of(task.spec.private).runs[:2]] == [(1, 0), (0, 3)]


@pytest.mark.parametrize("reason", [reason for reason in StateChangeReason if reason.is_planned])
def test_a_planned_stop_lets_a_run_finish(driver, tmp_path, reason):
    task = Task(driver, tmp_path, "sleep 0.5", LastRun=LONG_AGO)
    task.notes("begun")
    task.take_offline(reason)
    task.notes("succeeded")
    driver.wait_state(task.spec, ResourceState.OFFLINE)


@pytest.mark.parametrize(("reason", "timeout_s"), [(StateChangeReason.MOVE, 1), (StateChangeReason.FAILOVER, 1_000)])
def test_a_run_is_interrupted_at_the_stop_timeout_or_by_a_failover(driver, tmp_path, reason, timeout_s):
    task = Task(driver, tmp_path, "sleep 1000", LastRun=LONG_AGO, StopTimeout=timeout_s)
    task.notes("begun")
    pid = read_pid(task.file)
    task.take_offline(reason)
    driver.wait_state(task.spec, ResourceState.OFFLINE)
    assert not alive(pid)
    task.start()
    task.notes("interrupted")


def test_a_move_waits_beyond_the_pending_timeout_until_the_stop_timeout_is_lowered(driver, tmp_path):
    task = Task(driver, tmp_path, "sleep 1000", LastRun=LONG_AGO, pending_timeout_ms=1_000)
    task.notes("begun")
    pid = read_pid(task.file)
    task.take_offline(StateChangeReason.MOVE)
    until_s = time.monotonic() + 2
    wait_until(lambda: time.monotonic() > until_s, "PendingTimeout has passed")
    assert alive(pid)

    task.change(StopTimeout=0)
    driver.wait_state(task.spec, ResourceState.OFFLINE)
    assert not alive(pid)


def test_the_delayed_record_of_a_former_owner_is_replaced(driver, tmp_path):
    task = Task(driver, tmp_path, LastRun=LONG_AGO)
    task.notes("begun", "succeeded")
    task.change(**{RUN_REQUEST: 1})
    task.notes("begun")
    stale = task.spec.private[RUNS]
    task.notes("succeeded")
    present = task.spec.private[RUNS]
    task.change(**{RUNS: stale})

    assert driver.wait(PropertyChanged).value == present


def test_the_memory_limit_holds_for_every_run(driver, tmp_path):
    if os.geteuid() or unenforceable_limits({"MemoryLimit": 16}):
        pytest.skip("needs root and the memory controller")
    script = "dd if=/dev/zero of=/dev/null bs=64M count=1"
    task = Task(driver, tmp_path, script, LastRun=LONG_AGO, MemoryLimit=16)
    task.notes("begun", "failed")
    task.change(**{RUN_REQUEST: 1})
    task.notes("begun", "failed")

    assert {run.exit_status for run in TaskRecord.of(task.spec.private).runs[:2]} <= {137, -9}
