"""When a task's next scheduled run is due."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import lru_cache

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.programs.task_runs import TaskRecord
from clussvc.plugin.sdk.cron import CronSchedule


def due_ms(record: TaskRecord) -> int:
    """Return the first time of the record's schedule that has not had its run. Raises ValueError."""
    assert record.since_ms is not None
    return _first_after(record.schedule, record.time_zone, record.since_ms)


def with_schedule(record: TaskRecord, values: Mapping[str, PropertyValue], now_ms: int) -> TaskRecord:
    """Return the record under the configured schedule. Raises ValueError.

    A new schedule applies from now. If the old one has missed a run, the times of the new one count that are closer
    to that run than to the previous one.
    """
    zone = str(values["TimeZone"]).strip() or "UTC"
    updated = replace(record, schedule=str(values["Schedule"]).strip(), time_zone=zone)
    if record.since_ms is None:
        return replace(updated, since_ms=now_ms)
    if updated == record or not record.schedule:
        return updated
    try:
        missed_ms = due_ms(record)
    except ValueError:  # This node does not know the former time zone.
        return replace(updated, since_ms=now_ms)
    return replace(updated, since_ms=(record.since_ms + missed_ms) // 2 if missed_ms <= now_ms else now_ms)


@lru_cache(maxsize=1_024)
def _first_after(schedule: str, time_zone: str, at_ms: int) -> int:
    due = CronSchedule(schedule, time_zone).after(datetime.fromtimestamp(at_ms / 1_000, UTC))
    return round(due.timestamp() * 1_000)
