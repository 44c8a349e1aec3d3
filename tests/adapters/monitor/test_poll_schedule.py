"""The poll schedule: both kinds of poll are spread over their interval and do not depend on the wall clock."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Sequence
from datetime import datetime

import pytest

from clussvc.model.ids import ResourceId
from clussvc.monitor.poll_schedule import Poll, PollKind, PollSchedule
from tests.adapters.resources.conftest import wait_until

YEAR_S = 365 * 86_400


class Polls:
    """Counts the polls that became due."""

    def __init__(self) -> None:
        self.seen: Counter[tuple[ResourceId, PollKind]] = Counter()
        self.beats: list[int] = []
        self._lock = threading.Lock()
        self.schedule = PollSchedule(self._due)
        self.schedule.start()

    def _due(self, polls: Sequence[Poll]) -> None:
        with self._lock:
            self.seen.update(polls)
            self.beats.append(len(polls))


def test_polls_run_until_the_resource_is_forgotten() -> None:
    """Each kind has its own interval, and 0 disables it."""
    polls = Polls()
    try:
        one, two = ResourceId("one"), ResourceId("two")
        polls.schedule.watch(one, 20, 40)
        polls.schedule.watch(two, 0, 20)
        wait_until(lambda: polls.seen[one, PollKind.IS_ALIVE] >= 3 and polls.seen[two, PollKind.IS_ALIVE] >= 3, "polls")
        assert 0 == polls.seen[two, PollKind.LOOKS_ALIVE]
        polls.schedule.forget(one)
        polls.schedule.forget(one)
        # A poll that was already in progress may still arrive.
        wait_until(lambda: polls.seen[two, PollKind.IS_ALIVE] >= 6, "the other goes on")
        settled = polls.seen[one, PollKind.LOOKS_ALIVE]
        wait_until(lambda: polls.seen[two, PollKind.IS_ALIVE] >= 12, "the other goes on")
        assert settled == polls.seen[one, PollKind.LOOKS_ALIVE]
    finally:
        polls.schedule.stop()


def test_watching_again_does_not_delay_polls() -> None:
    """A script that sets a property at every poll causes its resource to be sent again each time."""
    polls = Polls()
    try:
        one = ResourceId("one")

        def told_again() -> bool:
            polls.schedule.watch(one, 0, 600)
            return polls.seen[one, PollKind.IS_ALIVE] >= 2

        wait_until(told_again, "polls")
        polls.schedule.watch(one, 20, 0)
        wait_until(lambda: polls.seen[one, PollKind.LOOKS_ALIVE] >= 2, "polls at the new intervals")
    finally:
        polls.schedule.stop()


class Dates:
    """A wall clock that the test can set, as seen by the scheduler and by APScheduler."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.moved_s = 0.0
        dates, real = self, time.time

        class Moved(datetime):
            @classmethod
            def now(cls, tz=None):
                return datetime.fromtimestamp(real() + dates.moved_s, tz)

        monkeypatch.setattr("clussvc.monitor.interval_scheduler.time.time", lambda: real() + dates.moved_s)
        monkeypatch.setattr("apscheduler.triggers.interval.datetime", Moved)
        monkeypatch.setattr("clussvc.monitor.interval_scheduler.datetime", Moved)


@pytest.mark.parametrize("moved_s", [-3600, 3600, -50 * YEAR_S, 50 * YEAR_S])
def test_polls_are_unaffected_by_steps_of_the_wall_clock(monkeypatch: pytest.MonkeyPatch, moved_s: int) -> None:
    """Polls do not pause when the clock is set back, and are not made up for when it jumps ahead."""
    dates = Dates(monkeypatch)
    polls = Polls()
    often, seldom = (ResourceId("often"), PollKind.IS_ALIVE), (ResourceId("seldom"), PollKind.LOOKS_ALIVE)
    try:
        polls.schedule.watch(often[0], 0, 50)
        polls.schedule.watch(seldom[0], 3_600_000, 0)
        wait_until(lambda: polls.seen[often] >= 2, "it is polled")
        before, begun_s = polls.seen[often], time.monotonic()
        dates.moved_s = moved_s
        polls.schedule.watch(ResourceId("new"), 0, 60)
        wait_until(lambda: polls.seen[often] >= before + 10, "the polls go on")
        wait_until(lambda: polls.seen[ResourceId("new"), PollKind.IS_ALIVE] >= 2, "new ones come as well")
        passed_s = time.monotonic() - begun_s

        assert polls.seen[often] <= before + passed_s / 0.05 + 2, "none comes before its time"
        assert polls.seen[seldom] == 0
        assert passed_s < 30
    finally:
        polls.schedule.stop()


def test_polls_of_many_resources_are_batched() -> None:
    """Five hundred resources with one interval wake the monitor only a few times per interval, and none is left out."""
    polls = Polls()
    try:
        resources = [ResourceId(f"r{number}") for number in range(500)]
        for resource in resources:
            polls.schedule.watch(resource, 5_000, 0)
        assert 1 == len(polls.schedule._scheduler._jobs)
        (round_,) = polls.schedule._rounds.values()
        for _ in round_.parts:
            polls.schedule._tick(round_)

        assert {(resource, PollKind.LOOKS_ALIVE) for resource in resources} == set(polls.seen)
        assert {1, 2} >= set(polls.seen.values()), "the scheduler itself may have added a beat meanwhile"
        assert max(polls.beats) < 3 * len(resources) / 10, "they are spread"
        for resource in resources:
            polls.schedule.forget(resource)
        assert not polls.schedule._scheduler._jobs
    finally:
        polls.schedule.stop()
