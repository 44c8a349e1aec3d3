"""Periodic jobs on the monotonic clock, timed by APScheduler's triggers.

APScheduler's own schedulers read the wall clock, so setting it back by an hour would suspend the health checks for an
hour. Its triggers take the current time as an argument, and here they are given the monotonic clock.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime

from apscheduler.triggers.interval import IntervalTrigger

from clussvc.monitor.isolation.threads import surviving


@dataclass(slots=True, kw_only=True)
class _Job:
    work: Callable[[], None]
    trigger: IntervalTrigger
    due: datetime

    def reschedule(self, now: datetime) -> None:
        """Set the next run. Missed runs are not made up for: after them, the interval starts again now."""
        self.due = self.trigger.get_next_fire_time(self.due, now)
        if self.due <= now:
            self.due = self.trigger.get_next_fire_time(now, now)


class IntervalScheduler:
    """Runs jobs one after another in its own thread, so they must not block. May be called from any thread."""

    def __init__(self) -> None:
        self._jobs: dict[str, _Job] = {}
        self._changed = threading.Condition()
        self._stopped = False

    def start(self) -> None:
        """Start the scheduler thread."""
        threading.Thread(target=self._run, name="scheduler", daemon=True).start()

    def stop(self) -> None:
        """Stop the scheduler thread without waiting for it."""
        with self._changed:
            self._stopped = True
            self._changed.notify()

    def every(self, interval_s: float, name: str, work: Callable[[], None]) -> None:
        """Run ``work`` periodically, starting one interval from now. Replaces the job of the same name."""
        now = _now()
        trigger = IntervalTrigger(seconds=interval_s, start_date=now, timezone=UTC)
        with self._changed:
            self._jobs[name] = _Job(work=work, trigger=trigger, due=trigger.get_next_fire_time(now, now))
            self._changed.notify()

    def remove(self, name: str) -> None:
        """Remove a job. A run that is already due may still happen."""
        with self._changed:
            del self._jobs[name]

    def _run(self) -> None:
        while due := self._wait_for_due_jobs():
            for job in due:
                with surviving():
                    job.work()

    def _wait_for_due_jobs(self) -> list[_Job]:
        """Wait until jobs are due, reschedule them and return them. Returns an empty list after ``stop``."""
        with self._changed:
            while not self._stopped:
                now = _now()
                jobs = sorted(self._jobs.values(), key=lambda job: job.due)
                if due := [job for job in jobs if job.due <= now]:
                    for job in due:
                        job.reschedule(now)
                    return due
                self._changed.wait((jobs[0].due - now).total_seconds() if jobs else None)
        return []


def _now() -> datetime:
    """Return the monotonic clock as a date, which is what triggers calculate with."""
    return datetime.fromtimestamp(time.monotonic(), UTC)
