"""The monitor's deadline for self-fencing, under pauses and starvation of every length."""

import pytest

from clussvc.monitor.failsafe.self_fence import ReleaseDeadline
from clussvc.system.process import pauses
from clussvc.system.process.pauses import PAUSE_MS_MIN, TICK_MS, Countdown, PauseMeter, ThreadCounters

BUDGET_MS = 150
LOST_MS_MAX = TICK_MS + PAUSE_MS_MIN
STARVATIONS = {
    "processor": lambda stalled_ms: ThreadCounters(queued_ms=stalled_ms),
    "interpreter lock": lambda stalled_ms: ThreadCounters(sleeps=bool(stalled_ms) + stalled_ms // 5),
    "swap": lambda stalled_ms: ThreadCounters(major_faults=stalled_ms),
    "unknown": lambda _: None,
}


def fenced_at(stalled, counters=lambda _: ThreadCounters()):
    """Return when a release that never ends is fenced, and how long the timer could run until then.

    The lease ends at 0. The timer does not run in the milliseconds that are in ``stalled``.
    """
    now_ms = stalled_ms = 0
    meter = PauseMeter(lambda: now_ms, lambda: counters(stalled_ms))
    deadline = ReleaseDeadline(reason="", due_ms=BUDGET_MS, check_ms=0)
    for now_ms in range(100 * BUDGET_MS):
        if now_ms in stalled:
            stalled_ms += 1
        elif now_ms >= deadline.check_ms and deadline.check(meter.read()):
            return now_ms, now_ms - stalled_ms
    raise AssertionError("it was never fenced")


@pytest.mark.parametrize("begin_ms", [0, 1, 73, BUDGET_MS - 1])
def test_a_release_gets_its_budget_and_no_more_whenever_a_pause_ends(begin_ms):
    for end_ms in range(begin_ms, 2 * BUDGET_MS):
        _, ran_ms = fenced_at(range(begin_ms, end_ms))
        assert BUDGET_MS - LOST_MS_MAX < ran_ms <= BUDGET_MS, end_ms


def test_repeated_pauses_do_not_renew_the_budget():
    _, ran_ms = fenced_at({at_ms for at_ms in range(100 * BUDGET_MS) if at_ms % 400 > 40})
    assert BUDGET_MS - 3 * LOST_MS_MAX < ran_ms <= BUDGET_MS


@pytest.mark.parametrize("cause", STARVATIONS)
def test_starvation_postpones_nothing(cause):
    for end_ms in range(2 * BUDGET_MS):
        at_ms, _ = fenced_at(range(end_ms), STARVATIONS[cause])
        assert max(BUDGET_MS, end_ms) == at_ms


def test_a_pause_before_the_end_of_the_lease_postpones_nothing():
    deadline = ReleaseDeadline(reason="", due_ms=1_000 + BUDGET_MS, check_ms=1_000)
    for now_ms in (0, 900):
        deadline.check(pauses.Reading(now_ms=now_ms, starved_ms=0))
    assert deadline.due_ms == 1_000 + BUDGET_MS


def test_a_pause_does_not_use_up_a_countdown(monkeypatch):
    now_s = 0
    monkeypatch.setattr(pauses.time, "monotonic", lambda: now_s)
    countdown = Countdown(2_000)
    now_s = 60
    while not countdown.is_over():
        now_s += countdown.next_wait_s()
    assert now_s == 62 - pauses.STEP_MS_MAX / 1000
