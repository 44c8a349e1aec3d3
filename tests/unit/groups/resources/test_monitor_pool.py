"""The monitor pool: restarts after a monitor crash."""

from __future__ import annotations

from clussvc.groups.resources.monitor_pool import (
    RESTART_PAUSE_MS,
    RESTARTS_AT_ONCE_MAX,
    STABLE_AFTER_MS,
    MonitorPool,
)
from clussvc.groups.resources.restart_policy import CRASH_PERIOD_MS
from clussvc.model.monitor_messages import EverythingTerminated


def live_and_die(pool: MonitorPool, now_ms: int, life_ms: int) -> int:
    """Start a monitor and crash it after ``life_ms``. Returns the delay before its restart."""
    pool.due_to_start(now_ms)
    monitor = pool.handle_started("", now_ms)
    assert monitor.owes is not None
    pool.handle_terminated("", EverythingTerminated(ticket=monitor.owes), now_ms)
    pool.handle_died("", "signal 9", now_ms + life_ms)
    assert monitor.start_at_ms is not None
    return monitor.start_at_ms - now_ms - life_ms


def test_restarts_are_delayed_after_repeated_crashes() -> None:
    pool = MonitorPool()
    pool.ensure("", 0)
    pauses_ms = [live_and_die(pool, 0, 10) for _ in range(RESTARTS_AT_ONCE_MAX + 2)]

    assert pauses_ms == [0] * RESTARTS_AT_ONCE_MAX + [RESTART_PAUSE_MS] * 2


def test_a_stable_run_resets_the_crash_count() -> None:
    pool = MonitorPool()
    pool.ensure("", 0)
    for _ in range(RESTARTS_AT_ONCE_MAX + 1):
        live_and_die(pool, 0, 10)

    assert live_and_die(pool, 0, STABLE_AFTER_MS - 1) == RESTART_PAUSE_MS
    assert live_and_die(pool, 0, STABLE_AFTER_MS) == 0
    assert [live_and_die(pool, 0, 10) for _ in range(RESTARTS_AT_ONCE_MAX)][-1] == RESTART_PAUSE_MS


def test_recent_crashes_are_counted_for_each_monitor() -> None:
    pool = MonitorPool()
    half_ms = CRASH_PERIOD_MS // 2

    assert [pool.count_crash("", at_ms) for at_ms in (0, half_ms, 2 * half_ms, 5 * half_ms)] == [1, 2, 2, 1]
    assert pool.count_crash("other", 5 * half_ms) == 1


def test_leftovers_outlive_a_successor_that_dies_during_its_cleanup():
    pool = MonitorPool()
    monitor = pool.handle_started("", 0)
    pool.handle_terminated("", EverythingTerminated(ticket=monitor.owes, undoing=("disk",)), 0)
    pool.handle_died("", "it was killed", 0)

    assert pool.may_run
