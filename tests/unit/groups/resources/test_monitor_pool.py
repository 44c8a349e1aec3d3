"""The monitor pool: restarts and isolation of resources after a monitor crash."""

from __future__ import annotations

from clussvc.groups.resources.monitor_pool import (
    RESTART_PAUSE_MS,
    RESTARTS_AT_ONCE_MAX,
    STABLE_AFTER_MS,
    SUSPICION_MS,
    MonitorPool,
)
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import EverythingTerminated, MonitorDied

A, B, C = ResourceId("a"), ResourceId("b"), ResourceId("c")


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


def test_the_gil_holder_is_isolated_at_once() -> None:
    """Other resources with calls in progress are not blamed."""
    pool = MonitorPool()
    assert pool.isolate("", MonitorDied(why="hung", culprit=A, held=True, running=(A, B)), 0) == [A]
    assert pool.isolate("", MonitorDied(why="hung", culprit=B, running=(B,)), 1) == []
    assert pool.isolated == {A}


def test_a_resource_active_in_several_crashes_is_isolated() -> None:
    """A single crash, an old crash and a crash of a separate monitor do not count."""
    pool = MonitorPool()
    assert pool.isolate("", MonitorDied(why="signal 11", running=(A, B)), 0) == []
    assert pool.isolate("own", MonitorDied(why="signal 11", running=(B,)), 1) == []
    assert pool.isolate("", MonitorDied(why="signal 11", running=(A, C)), 2) == [A]
    assert pool.isolate("", MonitorDied(why="signal 11", running=(C,)), SUSPICION_MS + 2) == []


def test_deleted_resources_are_forgotten() -> None:
    pool = MonitorPool()
    pool.isolate("", MonitorDied(why="hung", culprit=A, held=True), 0)
    pool.isolate("", MonitorDied(why="hung", running=(B,)), 0)
    pool.retain_resources({C})
    assert not pool.isolated
    assert pool.isolate("", MonitorDied(why="hung", running=(B,)), 1) == []
