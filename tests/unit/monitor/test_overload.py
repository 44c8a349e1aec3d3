"""The decisions under overload: hung or starved, the pace of starts, and the clock for timeouts."""

from __future__ import annotations

from dataclasses import replace
from itertools import count

import pytest

from clussvc.monitor.calls.pace import BACKGROUND_MS, PACE_MIN, SATURATED_PACE, Pace
from clussvc.monitor.calls.throttle import Throttle
from clussvc.plugin.monitor_link.hang_watch import BUSY_CHECKS_MAX, CHECKS_MAX, HangWatch
from clussvc.system.process import load
from clussvc.system.process.cpu_quota import QuotaSlowdown
from clussvc.system.process.threads import ThreadSample as Thread

MAIN = 1


@pytest.mark.parametrize(
    ("per_interval", "killed_at"),
    [
        pytest.param({MAIN: Thread(), 2: Thread(computed_ms=5)}, 1, id="stopped or deadlocked"),
        pytest.param({}, 1, id="gone"),
        pytest.param({MAIN: Thread(), 2: Thread(computed_ms=1_900)}, 1, id="one thread holds the GIL"),
        pytest.param({MAIN: Thread(), 2: Thread(computed_ms=250, queued_ms=1_750)}, 4, id="the same under load"),
        pytest.param({MAIN: Thread(computed_ms=1_900)}, BUSY_CHECKS_MAX, id="the main thread works"),
        pytest.param(dict.fromkeys(range(160), Thread(computed_ms=0.3, queued_ms=9)), CHECKS_MAX, id="starved"),
        pytest.param({MAIN: Thread(is_runnable=True)}, CHECKS_MAX, id="it has not run at all"),
        pytest.param({MAIN: Thread(major_faults=40)}, CHECKS_MAX, id="it swaps"),
    ],
)
def test_how_long_a_silent_monitor_is_tolerated(per_interval, killed_at):
    def after(intervals):
        return {
            key: replace(
                thread,
                computed_ms=thread.computed_ms * intervals,
                queued_ms=thread.queued_ms * intervals,
                major_faults=thread.major_faults * intervals,
            )
            for key, thread in per_interval.items()
        }

    watch = HangWatch(MAIN, 2_000, after(7))

    assert next(check for check in count(1) if watch.is_hung(after(7 + check))) == killed_at


def admission_times_ms(*, background=0, tasks_per_call=0, monitor_share=0.0, slowdown=1):
    """Queue calls that never return on two processors, and return when each of them starts."""
    times_ms, now_ms = [], BACKGROUND_MS
    pace = Pace(
        runnable=lambda: background + tasks_per_call * len(times_ms),
        used_s=lambda: monitor_share * (now_ms - BACKGROUND_MS) / 1000,
        processors=2,
        quota_slowdown=lambda _: slowdown,
    )
    throttle = Throttle(16, 200, pace)
    for _ in range(48):
        throttle.enqueue(object())
    while True:
        while throttle.next(now_ms) is not None:
            times_ms.append(now_ms - BACKGROUND_MS)
        if throttle.next_check_ms is None:
            return times_ms
        now_ms = throttle.next_check_ms


@pytest.mark.parametrize("background", [0, 4, 40])
def test_starts_that_only_wait_hold_nobody_up_whatever_else_runs(background):
    assert admission_times_ms(background=background)[::16] == [0, 200, 400]


def test_starts_that_compete_for_processors_are_admitted_more_slowly():
    _, second_ms, third_ms = admission_times_ms(tasks_per_call=1)[::16]

    assert 1_200 < second_ms < third_ms - second_ms


def test_a_quota_slows_the_admission():
    assert admission_times_ms(slowdown=4)[16] == 800


def test_a_saturated_monitor_admits_few_starts():
    assert admission_times_ms(monitor_share=1)[16] == pytest.approx(200 / SATURATED_PACE, abs=50)


def test_no_load_stops_the_admission():
    assert admission_times_ms(tasks_per_call=1_000)[16] <= 200 / PACE_MIN + 50


@pytest.mark.parametrize(("runnable", "lost_ms"), [(0, 0), (4, 0), (8, 500), (16, 750), (4_000, 900)])
def test_the_share_of_a_second_that_is_lost_on_two_processors(runnable, lost_ms):
    starvation = load.Starvation(lambda: runnable, processors=2, quota_slowdown=lambda _: 1)
    before_ms = starvation.lost_ms(5_000)

    assert starvation.lost_ms(6_000) - before_ms == lost_ms


def test_only_a_patient_thread_gets_more_time(monkeypatch):
    monkeypatch.setattr(load, "_starvation", load.Starvation(lambda: 4_000, processors=2))
    with load.patience():
        assert load.stretched_ms(100) == 100 * load.STRETCH_MAX

    assert load.stretched_ms(100) == 100


@pytest.mark.parametrize(
    ("files", "while_throttled"),
    [
        ({"cpu.max": "50000 100000\n"}, 4),
        ({"cpu.cfs_quota_us": "50000\n", "cpu.cfs_period_us": "100000\n"}, 4),
        ({"cpu.max": "max 100000\n"}, 1),
        ({"cpu.cfs_quota_us": "-1\n", "cpu.cfs_period_us": "100000\n"}, 1),
        ({}, 1),
    ],
)
def test_a_quota_counts_only_while_it_throttles(tmp_path, files, while_throttled):
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    starvation = load.Starvation(lambda: 0, quota_slowdown=QuotaSlowdown(lambda: [tmp_path / "gone", tmp_path]))
    stretches = []
    for second, throttled_us in enumerate([9_000_000, 10_500_000, 10_500_000], start=1):
        (tmp_path / "cpu.stat").write_text(f"throttled_usec {throttled_us}\nthrottled_time {throttled_us}000\n")
        starvation.lost_ms(1_000 * second)
        stretches.append(starvation.stretch)

    assert stretches == [1, while_throttled, 1]
