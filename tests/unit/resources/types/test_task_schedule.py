"""Which run of a task is due after changes of its schedule, runs on request and wrong clocks."""

from datetime import datetime

import pytest

from clussvc.model.programs.task_runs import RUNS, RUNS_MAX, Outcome, TaskRecord, TaskRun
from clussvc.resources.types.application.settings import problems_in
from clussvc.resources.types.task.schedule import due_ms, with_schedule
from clussvc.system.host.time_zone import local_zone_name


def at(day, hour):
    return int(datetime.fromisoformat(f"2026-06-{day:02}T{hour:02}:00Z").timestamp()) * 1_000


RAN = TaskRecord(schedule="0 2 * * *", time_zone="UTC").with_start(TaskRun(started_ms=at(1, 2)))


@pytest.mark.parametrize(
    ("schedule", "zone", "now", "due"),
    [
        ("0 3 * * *", "UTC", at(1, 12), at(2, 3)),
        ("0 2 * * *", "America/New_York", at(1, 12), at(2, 6)),
        ("0 2 * * *", "UTC", at(5, 12), at(2, 2)),
        ("0 1 * * *", "UTC", at(2, 12), at(2, 1)),
        ("0 2 9 * *", "UTC", at(2, 12), at(9, 2)),
        ("0 4 * * *", "UTC", at(2, 3), at(2, 4)),
    ],
)
def test_a_new_schedule_makes_up_only_what_the_old_one_has_missed_too(schedule, zone, now, due):
    stored = TaskRecord.of({RUNS: RAN.encoded()})

    assert due_ms(with_schedule(stored, {"Schedule": schedule, "TimeZone": zone}, now)) == due


def test_a_run_on_request_does_not_replace_a_scheduled_one():
    run = TaskRun(started_ms=at(2, 1), ended_ms=at(2, 3), request=1, outcome=Outcome.SUCCEEDED)

    assert due_ms(RAN.with_start(run).with_end(run)) == at(2, 2)


def test_a_clock_that_is_behind_repeats_nothing():
    assert due_ms(RAN.skipping_to(at(1, 1))) == at(2, 2)


def test_the_record_is_bounded_and_counts_all_failures():
    record = RAN
    for day in range(2, 30):
        run = TaskRun(started_ms=at(day, 2), outcome=Outcome.FAILED)
        record = record.with_start(run).with_end(run)

    assert (len(record.runs), record.failures) == (RUNS_MAX, 28)


@pytest.mark.parametrize("values", [{"Group": "domain users"}, {"User": "AD\\anna b:AD\\domain users"}])
def test_accounts_of_a_directory_may_have_spaces(values):
    assert not list(problems_in(values))


@pytest.mark.parametrize(("zone", "name"), [("Europe/Berlin", "Europe/Berlin"), ("Etc/UTC", ""), ("Nowhere", "")])
def test_the_local_zone_is_read_from_its_link(tmp_path, monkeypatch, zone, name):
    monkeypatch.delenv("TZ", raising=False)
    (tmp_path / "localtime").symlink_to(f"../usr/share/zoneinfo/{zone}")

    assert local_zone_name(tmp_path / "localtime") == name
