"""When backups are due. That depends only on the last backups, so a new primary makes up missed ones."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.duties import Duty, zone_duties
from clussvc.plugin.sdk.cron import CronSchedule, zone_or_utc

NEVER: Final = "never"
DEFAULTS: Final = {"BackupFullSchedule": "0 1 * * sun", "BackupIncrementalSchedule": "0 1 * * *"}
SCHEDULES: Final = {"full": "BackupFullSchedule", "incr": "BackupIncrementalSchedule"}


@dataclass(frozen=True, slots=True, kw_only=True)
class LastBackups:
    """The Unix times at which the last backups ended, or 0."""

    any_s: int = 0
    full_s: int = 0
    longest_s: int = 0
    """The duration of the slowest known backup."""
    tablespaces: tuple[str, ...] = ()
    """The OIDs of the tablespaces in the last backup."""
    page_errors: bool = False


def due_times(values: Mapping[str, PropertyValue], last: LastBackups) -> dict[str, float]:
    """Return the Unix time at which each scheduled type is due, the full backup first. It is 0 without a backup."""
    times = {
        kind: schedule.after(datetime.fromtimestamp(last.full_s if kind == "full" else last.any_s, UTC)).timestamp()
        for kind, name in SCHEDULES.items()
        if (schedule := _schedule(values, name))
    }
    return {"full": 0} if times and not last.full_s else times


def schedule_problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """Yield the problems of the schedules. They do not depend on the node."""
    for name in SCHEDULES.values():
        try:
            _schedule(values, name)
        except ValueError as error:
            yield f"{name} is {values.get(name) or DEFAULTS[name]!r}: {error}"


def schedule_duties(values: Mapping[str, PropertyValue]) -> list[Duty]:
    """Return the duty of keeping the schedules of backups and restore tests in their time zone."""
    consequence = "that node may schedule backups and restore tests in UTC"
    return zone_duties("backup schedules", consequence, "BackupTimeZone", values.get("BackupTimeZone"))


def _schedule(values: Mapping[str, PropertyValue], name: str) -> CronSchedule | None:
    text = str(values.get(name) or DEFAULTS[name])
    return None if text.strip().lower() == NEVER else CronSchedule(text, zone_or_utc(values.get("BackupTimeZone")))
