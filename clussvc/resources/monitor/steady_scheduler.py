"""APScheduler on the monotonic clock: jobs at an interval, whatever becomes of the time of day.

APScheduler plans by dates. Here every job gets the date that its moment on the monotonic clock has at present, and when
somebody sets the clock, all dates are moved along before the scheduler looks at them. So a clock that is set back by an
hour delays nothing for an hour, and one that jumps from 1970 to today makes nothing due half a century of times.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Final

from apscheduler.executors.debug import DebugExecutor
from apscheduler.jobstores.memory import MemoryJobStore
from apscheduler.schedulers.background import BackgroundScheduler
from apscheduler.triggers.base import BaseTrigger

CLOCK_STEP_S: Final = 0.01
"""A wall clock that has gained or lost this much against the monotonic one has been set, or has drifted that far."""

AWAY_S_MAX: Final = 2.0
"""How long the scheduler sleeps at most. It may have reckoned with a date that was set in that very moment."""


class _Every(BaseTrigger):  # type: ignore[misc]
    """Due at an interval. What was missed is not made up for: the next time is always still to come."""

    __slots__ = ("interval",)

    def __init__(self, interval_s: float) -> None:
        self.interval = timedelta(seconds=interval_s)

    def get_next_fire_time(self, previous_fire_time: datetime | None, now: datetime) -> datetime:
        """See BaseTrigger."""
        following = (previous_fire_time or now) + self.interval
        return following if following > now else now + self.interval


class SteadyScheduler(BackgroundScheduler):  # type: ignore[misc]
    """Runs jobs in its own thread, so they must return at once."""

    def __init__(self) -> None:
        self._planning = threading.Lock()
        """Nothing may be planned by the old date while the dates are moved."""
        self._date_s = time.time() - time.monotonic()
        """The date, in seconds since 1970, at which the monotonic clock began, as far as the plans know."""
        super().__init__(
            jobstores={"default": MemoryJobStore()},
            executors={"default": DebugExecutor()},
            job_defaults={"coalesce": True, "max_instances": 1, "misfire_grace_time": None},
            jobstore_retry_interval=10,
            timezone=UTC,
            daemon=True,
        )

    def every(self, interval_s: float, name: str, work: Callable[[], None]) -> None:
        """Run ``work`` at an interval from now on, in place of what had that name before."""
        with self._planning:
            first_s = self._date_s + time.monotonic() + interval_s
            self.add_job(
                work,
                trigger=_Every(interval_s),
                id=name,
                name=name,
                next_run_time=datetime.fromtimestamp(first_s, UTC),
                replace_existing=True,
            )

    def _process_jobs(self) -> float:
        """Run what is due; how long to sleep afterwards, on the monotonic clock."""
        self._move_along()
        wait_s: float | None = super()._process_jobs()
        return AWAY_S_MAX if wait_s is None else min(wait_s, AWAY_S_MAX)

    def _move_along(self) -> None:
        with self._planning:
            date_s = time.time() - time.monotonic()
            if abs(date_s - self._date_s) < CLOCK_STEP_S:
                return
            moved = timedelta(seconds=date_s - self._date_s)
            self._date_s = date_s
            now = datetime.fromtimestamp(date_s + time.monotonic(), UTC)
            for job in self.get_jobs():
                # One that ran just when the clock was set is planned by the new date already.
                job.modify(next_run_time=min(job.next_run_time + moved, now + job.trigger.interval))
