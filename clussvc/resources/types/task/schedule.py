"""When a task's next scheduled run is due."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import lru_cache

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.task_runs import TaskRecord
from clussvc.resources.sdk.cron import CronSchedule


def due_ms(record: TaskRecord) -> int:
    """Return the first time of the record's schedule that has not had its run. Raises ValueError."""
    assert record.since_ms is not None
    return _first_after(record.schedule, record.time_zone, record.since_ms)


def with_schedule(record: TaskRecord, values: Mapping[str, PropertyValue], now_ms: int) -> TaskRecord:
    """Return the record under the configured schedule. Raises ValueError.

    A new schedule applies from now. A missed run stays due only if the old and the new schedule both call for one.
    """
    updated = replace(record, schedule=str(values["Schedule"]).strip(), time_zone=str(values["TimeZone"]).strip())
    if record.since_ms is None:
        return replace(updated, since_ms=now_ms)
    if updated == record or not record.schedule or _is_overdue(record, now_ms):
        return updated
    return replace(updated, since_ms=now_ms)


def _is_overdue(record: TaskRecord, now_ms: int) -> bool:
    try:
        return due_ms(record) <= now_ms
    except ValueError:  # This node does not know the former time zone.
        return False


@lru_cache(maxsize=1_024)
def _first_after(schedule: str, time_zone: str, at_ms: int) -> int:
    due = CronSchedule(schedule, time_zone).after(datetime.fromtimestamp(at_ms / 1_000, UTC))
    return round(due.timestamp() * 1_000)
