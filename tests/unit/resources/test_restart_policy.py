"""Restart, give up, or fail over; and how long each of them waits."""

from __future__ import annotations

import pytest

from clussvc.resources.restart_policy import FORGOTTEN_MS, WELL_MS, Streak, Verdict, decide

MINUTE_MS = 60_000


@pytest.mark.parametrize(
    ("action", "threshold", "restarts", "verdict"),
    [
        (0, 3, 0, Verdict.STAY_FAILED),
        (2, 3, 0, Verdict.RESTART),
        (2, 3, 2, Verdict.RESTART),
        (2, 3, 3, Verdict.FAIL_OVER),
        (1, 3, 3, Verdict.STAY_FAILED),
        (2, 0, 0, Verdict.FAIL_OVER),
        (1, 0, 0, Verdict.STAY_FAILED),
    ],
)
def test_verdicts(action: int, threshold: int, restarts: int, verdict: Verdict) -> None:
    """A threshold of three tolerates three restarts; the fourth failure within the period escalates."""
    times = [10 * MINUTE_MS] * restarts
    decision = decide(
        action=action, threshold=threshold, period_ms=15 * MINUTE_MS, restarts_ms=times, now_ms=11 * MINUTE_MS
    )

    assert decision.verdict is verdict
    assert decision.because


def test_old_restarts_do_not_count() -> None:
    """The window slides: what happened longer ago than the period is forgotten."""
    decision = decide(
        action=2,
        threshold=3,
        period_ms=15 * MINUTE_MS,
        restarts_ms=[0, MINUTE_MS, 2 * MINUTE_MS],
        now_ms=15 * MINUTE_MS,
    )

    assert decision.verdict is Verdict.RESTART


def streak(failures: int) -> Streak:
    """A resource that failed so often in a row, each time while it was starting."""
    found = Streak()
    for _ in range(failures):
        found.fail(1_000, online_ms=None)
    return found


@pytest.mark.parametrize(
    ("failures", "pause_ms"),
    [(1, 0), (2, 10), (3, 40), (4, 160), (5, 640), (6, 2_500), (7, 10_000), (8, 30_000), (9, 30_000), (1_000, 30_000)],
)
def test_pauses_grow_to_a_bound(failures: int, pause_ms: int) -> None:
    """The first restart comes at once, and the three that are allowed by default cost 50 ms."""
    assert pause_ms == streak(failures).pause_ms


@pytest.mark.parametrize(
    ("before", "online_ms", "pause_ms"), [(2, 5_000, 0), (2, 15, 25), (6, 4_000, 6_000), (7, WELL_MS - 1, 1)]
)
def test_the_time_online_counts_towards_the_pause(before: int, online_ms: int, pause_ms: int) -> None:
    """Attempts stay as far apart, and the next failure, while it starts, gets a whole pause again."""
    known = streak(before)
    known.fail(1_000 + online_ms, online_ms=online_ms)
    assert pause_ms == known.pause_ms

    known.fail(1_000 + online_ms + pause_ms, online_ms=None)
    assert streak(before + 2).pause_ms == known.pause_ms


@pytest.mark.parametrize(
    ("online_ms", "later_ms", "failures"),
    [
        (None, 1_000, 7),
        (WELL_MS - 1, WELL_MS, 7),
        (WELL_MS, WELL_MS, 1),
        (None, FORGOTTEN_MS - 1, 7),
        (None, FORGOTTEN_MS, 1),
    ],
)
def test_who_was_well_begins_anew(online_ms: int | None, later_ms: int, failures: int) -> None:
    """A resource that was online for a while, or has not failed here for long; not one that only took long to start."""
    known = streak(6)
    known.retries = 3
    known.fail(1_000 + later_ms, online_ms=online_ms)

    assert failures == known.failures
    assert (0 if failures == 1 else 3) == known.retries


@pytest.mark.parametrize(
    ("action", "period_ms", "retries", "retry_ms"),
    [
        (2, None, 0, 15_000),
        (1, None, 1, 30_000),
        (2, None, 5, 480_000),
        (2, None, 6, 900_000),
        (2, None, 1_000, 900_000),
        (2, 60_000, 1_000, 60_000),
        (0, 60_000, 0, 60_000),
        (0, None, 0, None),
    ],
)
def test_what_has_given_up_is_tried_again(
    action: int, period_ms: int | None, retries: int, retry_ms: int | None
) -> None:
    """After RetryPeriodOnFailure, else after pauses that grow; RestartAction 0 alone means never."""
    assert retry_ms == Streak(retries=retries).retry_ms(action, period_ms)
