"""Schedules that cron accepts."""

from datetime import UTC, datetime

import pytest

from clussvc.resources.sdk.cron import CronSchedule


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
