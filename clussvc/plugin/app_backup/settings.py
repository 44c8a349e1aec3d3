"""The properties of a backup resource, its records, and when its work is due."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

from clussvc.model.resources.data import restore_tests
from clussvc.model.resources.data.restore_tests import NEVER, Record
from clussvc.plugin.sdk.cron import CronSchedule, zone_or_utc

Values = Mapping[str, Any]

SCHEDULE: Final = "Schedule"
TEST_SCHEDULE: Final = restore_tests.SCHEDULE
BEFORE_DEPLOYMENTS: Final = "BeforeDeployments"
BACKUPS: Final = "State.Backups"
TESTS: Final = restore_tests.RECORD
SINCE: Final = "State.Since"
KNOWN_REPOSITORY: Final = "State.Repository"
GATE: Final = "State.ClientGate"
GATE_PROOF: Final = "State.ClientGateProof"

DEFAULTS: Final[Mapping[str, int | str]] = {
    SCHEDULE: "0 2 * * *",
    TEST_SCHEDULE: restore_tests.DEFAULT_SCHEDULE,
    "Keep": 14,
    "StopLimit": 120,
    "ScratchDirectory": "/var/tmp",  # noqa: S108 -- jobs use only private directories in it
}
RETRY_S: Final = 3_600
"""The time after which a backup is repeated that has failed before it stopped anything."""
GRACE_S: Final = 2 * 3_600
_SCHEDULES: Final = {BACKUPS: SCHEDULE, TESTS: TEST_SCHEDULE}


def record_of(values: Values, name: str) -> Record:
    """Return the record ``BACKUPS`` or ``TESTS``."""
    return Record.of({restore_tests.RECORD: values.get(name)})


def schedule_of(values: Values, name: str) -> CronSchedule | None:
    """Return the schedule in that property, or None if it is off. Raises ValueError."""
    text = str(values.get(name) or NEVER).strip()
    if text.lower() == NEVER:
        return None
    return CronSchedule(text, zone_or_utc(values.get("TimeZone")))


def is_due(values: Values, name: str, now_s: float) -> bool:
    """Return whether the work of the record ``BACKUPS`` or ``TESTS`` is due. A missed run is made up once."""
    schedule = schedule_of(values, _SCHEDULES[name])
    if schedule is None or not values.get(SINCE):
        return False
    record = record_of(values, name)
    last_s = record.started_s or int(values[SINCE])
    if last_s > now_s + RETRY_S:
        return True  # A clock was wrong, and this run corrects the record.
    if record.failed and record.failed.retries and now_s >= last_s + RETRY_S:
        return True
    return _next_s(schedule, last_s) <= now_s


def overdue_since_s(values: Values, now_s: float) -> int:
    """Return when the oldest missing backup was due, or 0 if none is late. That allows for one retry."""
    schedule = schedule_of(values, SCHEDULE)
    if schedule is None or not values.get(SINCE):
        return 0
    passed = record_of(values, BACKUPS).passed
    due_s = _next_s(schedule, passed.started_s if passed else int(values[SINCE]))
    usual_s = passed.duration_ms // 1_000 if passed else 0
    return due_s if now_s > due_s + GRACE_S + 2 * usual_s else 0


def repository_digest(values: Values) -> str:
    """Identify the repository's location, without the credentials that a URL may have."""
    location = re.sub(r"//[^/]*@", "//", str(values["Repository"]))
    return hashlib.sha256(location.encode()).hexdigest()[:16]


def _next_s(schedule: CronSchedule, last_s: int) -> int:
    return int(schedule.after(datetime.fromtimestamp(last_s, UTC)).timestamp())
