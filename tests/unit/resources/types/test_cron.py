"""Schedules that cron accepts."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from clussvc.plugin.sdk.cron import CronSchedule


@pytest.mark.parametrize(
    ("text", "due"),
    [
        ("0 0 1 jan-dec/3 *", "2026-07-01T00:00"),
        ("0 0 1 feb,SEP-nov/2 *", "2026-09-01T00:00"),
        ("0 0 1 */12 *", "2027-01-01T00:00"),
        ("@yearly", "2027-01-01T00:00"),
        ("@annually", "2027-01-01T00:00"),
        ("@midnight", "2026-05-05T00:00"),
        ("*/60 * * * *", "2026-05-04T11:00"),
        ("0 */24 * * *", "2026-05-05T00:00"),
        ("0 0 */31 * *", "2026-06-01T00:00"),
        ("5/20 * * * *", "2026-05-04T10:25"),
        ("0 0 last * *", "2026-05-31T00:00"),
        ("0 0 * * mon/2", "2026-05-06T00:00"),
    ],
)
def test_next_run(text, due):
    assert CronSchedule(text, "UTC").after(datetime(2026, 5, 4, 10, 10, tzinfo=UTC)) == datetime.fromisoformat(
        f"{due}Z"
    )


@pytest.mark.parametrize("text", ["*/0 * * * *", "0 0 0 * *", "0 0 1 jan-dec/x *", "0 0 1 janx *", "0 5-3 * * *"])
def test_schedules_that_would_be_misread_are_refused(text):
    with pytest.raises(ValueError, match="names no"):
        CronSchedule(text, "UTC")


@pytest.mark.parametrize(
    ("zone", "change"),
    [
        ("Europe/Berlin", "2026-03-29T01:00"),
        ("Europe/Berlin", "2026-10-25T01:00"),
        ("America/Santiago", "2026-09-06T04:00"),
        ("America/Santiago", "2026-04-05T03:00"),
        ("Australia/Lord_Howe", "2026-10-03T15:30"),
        ("Australia/Lord_Howe", "2026-04-04T15:00"),
    ],
)
@pytest.mark.parametrize("hour", [0, 1, 2, 3, 23])
def test_a_time_of_day_is_due_once_from_any_moment_around_a_clock_change(zone, change, hour):
    changed = datetime.fromisoformat(f"{change}Z")
    local = changed.astimezone(ZoneInfo(zone)).replace(hour=hour, minute=20, fold=0)
    times = [(local + timedelta(days=days)).astimezone(UTC) for days in range(-1, 3)]
    schedule = CronSchedule(f"20 {hour} * * *", zone)

    for minutes in range(-120, 120, 10):
        moment = changed + timedelta(minutes=minutes)
        assert schedule.after(moment) == min(due for due in times if due > moment), moment


@pytest.mark.parametrize("day", ["2026-03-28", "2026-10-24"])
def test_a_schedule_for_every_hour_keeps_its_pace_across_a_clock_change(day):
    schedule = CronSchedule("*/20 * * * *", "Europe/Berlin")
    times = [datetime.fromisoformat(f"{day}T22:00Z") + timedelta(minutes=20 * count) for count in range(18)]

    assert [schedule.after(moment) for moment in times[:-1]] == times[1:]
