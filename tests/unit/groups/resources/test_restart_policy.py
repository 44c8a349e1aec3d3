"""The restart policy and its backoff."""

from __future__ import annotations

import pytest

from clussvc.groups.resources.restart_policy import (
    FAILURE_EXPIRY_MS,
    STABLE_AFTER_MS,
    RestartBackoff,
    RestartVerdict,
    decide,
)

MINUTE_MS = 60_000


@pytest.mark.parametrize(
    ("action", "threshold", "restarts", "verdict"),
    [
        (0, 3, 0, RestartVerdict.STAY_FAILED),
        (2, 3, 0, RestartVerdict.RESTART),
        (2, 3, 2, RestartVerdict.RESTART),
        (2, 3, 3, RestartVerdict.FAIL_OVER),
        (1, 3, 3, RestartVerdict.STAY_FAILED),
        (2, 0, 0, RestartVerdict.FAIL_OVER),
        (1, 0, 0, RestartVerdict.STAY_FAILED),
    ],
)
def test_the_verdict_follows_restart_action_and_threshold(
    action: int, threshold: int, restarts: int, verdict: RestartVerdict
) -> None:
    """A threshold of three tolerates three restarts; the fourth failure within the period escalates."""
    times = [10 * MINUTE_MS] * restarts
    decision = decide(
        action=action, threshold=threshold, period_ms=15 * MINUTE_MS, restarts_ms=times, now_ms=11 * MINUTE_MS
    )

    assert decision.verdict is verdict
    assert decision.because


def test_old_restarts_do_not_count() -> None:
    """Restarts older than the period fall out of the sliding window."""
    decision = decide(
        action=2,
        threshold=3,
        period_ms=15 * MINUTE_MS,
        restarts_ms=[0, MINUTE_MS, 2 * MINUTE_MS],
        now_ms=15 * MINUTE_MS,
    )

    assert decision.verdict is RestartVerdict.RESTART


def streak(failures: int) -> RestartBackoff:
    """Return the backoff of a resource that has failed this many times in a row while starting."""
    found = RestartBackoff()
    for _ in range(failures):
        found.fail(1_000, online_ms=None)
    return found


@pytest.mark.parametrize(
    ("failures", "pause_ms"),
    [(1, 0), (2, 10), (3, 40), (4, 160), (5, 640), (6, 2_500), (7, 10_000), (8, 30_000), (9, 30_000), (1_000, 30_000)],
)
def test_the_backoff_grows_to_a_limit(failures: int, pause_ms: int) -> None:
    """The first restart is immediate, and the three that are allowed by default cost 50 ms together."""
    assert pause_ms == streak(failures).delay_ms


@pytest.mark.parametrize(
    ("before", "online_ms", "pause_ms"), [(2, 5_000, 0), (2, 15, 25), (6, 4_000, 6_000), (7, STABLE_AFTER_MS - 1, 1)]
)
def test_the_time_online_counts_towards_the_backoff(before: int, online_ms: int, pause_ms: int) -> None:
    """Attempts stay equally far apart, and a following failure during the start gets the full delay again."""
    known = streak(before)
    known.fail(1_000 + online_ms, online_ms=online_ms)
    assert pause_ms == known.delay_ms

    known.fail(1_000 + online_ms + pause_ms, online_ms=None)
    assert streak(before + 2).delay_ms == known.delay_ms


@pytest.mark.parametrize(
    ("online_ms", "later_ms", "failures"),
    [
        (None, 1_000, 7),
        (STABLE_AFTER_MS - 1, STABLE_AFTER_MS, 7),
        (STABLE_AFTER_MS, STABLE_AFTER_MS, 1),
        (None, FAILURE_EXPIRY_MS - 1, 7),
        (None, FAILURE_EXPIRY_MS, 1),
    ],
)
def test_the_fail_count_is_reset_after_a_stable_run(online_ms: int | None, later_ms: int, failures: int) -> None:
    """A long time without failures also resets it, but a slow start does not."""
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
def test_a_resource_that_gave_up_is_retried(
    action: int, period_ms: int | None, retries: int, retry_ms: int | None
) -> None:
    """The delay is RetryPeriodOnFailure if set, or else a growing backoff. RestartAction 0 without the period never
    retries.
    """
    assert retry_ms == RestartBackoff(retries=retries).retry_ms(action, period_ms)
