"""Failover counting and backoff, failback windows, and the conditions for failback."""

from __future__ import annotations

from datetime import datetime

import pytest

from clussvc.groups.planning.failover_policy import (
    HOUR_MS,
    MINUTE_MS,
    failback,
    failover_allowance,
    local_hour,
    next_opening_ms,
)
from clussvc.groups.planning.hosting import Hosting
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Move, failback_window_open, failovers_in_period
from clussvc.model.states import MoveCause
from tests.unit.groups.samples import N1, N2, NOW_MS, SQL, cluster, group, node, resource


@pytest.mark.parametrize(
    ("ago_ms", "counted"),
    [((), 0), ((0,), 1), ((6 * HOUR_MS - 1,), 1), ((6 * HOUR_MS,), 0), ((7 * HOUR_MS, HOUR_MS, 1), 2)],
)
def test_failover_counts_for_exactly_one_period(ago_ms: tuple[int, ...], counted: int) -> None:
    sql = group("SQL", 1, failover_period_h=6, failovers=tuple(NOW_MS - each for each in ago_ms))

    assert counted == len(failovers_in_period(sql, NOW_MS))


@pytest.mark.parametrize(
    ("ahead_ms", "later_ms", "counted"),
    [
        ((HOUR_MS,), 0, 0),
        ((HOUR_MS,), HOUR_MS, 1),
        ((HOUR_MS,), 7 * HOUR_MS, 0),
        ((HOUR_MS, 0), 0, 2),
        ((HOUR_MS, 0), 6 * HOUR_MS, 0),
        ((100 * HOUR_MS, -HOUR_MS, -2 * HOUR_MS), 0, 3),
    ],
)
def test_failover_time_from_a_fast_clock_counts_for_at_most_one_period(
    ahead_ms: tuple[int, ...], later_ms: int, counted: int
) -> None:
    """A failover also never counts as later than one that was recorded after it."""
    sql = group("SQL", 1, failover_period_h=6, failovers=tuple(NOW_MS + each for each in ahead_ms))

    assert counted == len(failovers_in_period(sql, NOW_MS + later_ms))


@pytest.mark.parametrize(
    ("threshold", "used", "said", "due_ms"),
    [
        (10, 0, "0 of 10", 0),
        (10, 1, "1 of 10", 1_000),
        (10, 2, "2 of 10", 2_000),
        (10, 7, "7 of 10", 60_000),
        (10, 9, "9 of 10", 60_000),
        (10, 10, "10 of 10", 300_000),
        (10, 17, "10 of 10", 3_600_000),
        (3, 17, "3 of 3", 3_600_000),
        (1, 1, "1 of 1", 300_000),
        (0, 0, "0 of 0", None),
        (0, 4, "0 of 0", None),
    ],
)
def test_failover_delay_grows_and_is_long_beyond_the_threshold(
    threshold: int, used: int, said: str, due_ms: int | None
) -> None:
    allowance = failover_allowance(group("SQL", 1, failover_threshold=threshold, failovers=(NOW_MS,) * used), NOW_MS)

    assert said == f"{allowance.because.used} of {allowance.because.threshold}"
    assert (due_ms is None, used >= threshold) == (allowance.due_ms is None, allowance.threshold_reached)
    assert due_ms is None or NOW_MS + due_ms == allowance.due_ms


def test_failover_delay_is_measured_from_the_last_failover() -> None:
    assert failover_allowance(group("SQL", 1, failovers=(NOW_MS - HOUR_MS,) * 9), NOW_MS).allows(NOW_MS)
    assert failover_allowance(group("SQL", 1, failovers=(NOW_MS - HOUR_MS,) * 10), NOW_MS).allows(NOW_MS)


@pytest.mark.parametrize(("offset_min", "hour"), [(0, 12), (60, 13), (-60, 11), (330, 17), (-765, 23), (12 * 60, 0)])
def test_local_hour_applies_the_utc_offset(offset_min: int, hour: int) -> None:
    assert hour == local_hour(
        Config(cluster=cluster().cluster, name="C", level=LEVEL_MAX, utc_offset_min=offset_min), NOW_MS
    )


@pytest.mark.parametrize("offset_min", [0, 60, 330, -765])
@pytest.mark.parametrize("start_h", [0, 11, 12, 13, 23])
@pytest.mark.parametrize("late_ms", [0, 1, 59 * MINUTE_MS])
def test_next_window_opening_is_within_the_next_day(offset_min: int, start_h: int, late_ms: int) -> None:
    config = Config(cluster=cluster().cluster, name="C", level=LEVEL_MAX, utc_offset_min=offset_min)
    sql = group("SQL", 2, failback_window_start_h=start_h, failback_window_end_h=(start_h + 2) % 24)
    now_ms = NOW_MS + late_ms

    at_ms = next_opening_ms(config, sql, now_ms)

    assert now_ms < at_ms <= now_ms + 24 * HOUR_MS
    assert failback_window_open(sql, local_hour(config, at_ms))
    assert not failback_window_open(sql, local_hour(config, at_ms - 1))


def failback_target(config: Config) -> str | None:
    """Return the name of the node that the group would fail back to."""
    found = failback(
        config,
        config.groups[SQL],
        resources=list(config.resources_of(SQL)),
        hosting=Hosting.of(config),
        now_ms=NOW_MS,
    )
    return config.node_name(found.node) if found is not None else None


def test_group_fails_back_when_all_conditions_are_met() -> None:
    assert failback_target(cluster(group("SQL", 2, 1, 2, auto_failback=True, homecoming=True))) == "NODE1"


@pytest.mark.parametrize(
    "fields",
    [
        {"auto_failback": False},
        {"preferred_owners": ()},
        {"preferred_owners": (N2, N1)},
        {"homecoming": False},
        {"moved_by_hand": True},
        {"halted": True},
        {"released": True},
        {"move": Move(to=None, cause=MoveCause.ADMIN, because="a test")},
    ],
    ids=lambda fields: next(iter(fields)),
)
def test_no_failback_if_one_condition_is_missing(fields: dict[str, object]) -> None:
    sql = {"preferred_owners": (N1, N2), "auto_failback": True, "homecoming": True, **fields}

    assert failback_target(cluster(group("SQL", 2, **sql))) is None


@pytest.mark.parametrize("fields", [{"up": False}, {"paused": True}, {"stopping": True}])
def test_no_failback_to_a_node_that_is_down_paused_or_stopping(fields: dict[str, bool]) -> None:
    assert (
        failback_target(cluster(node(1, **fields), node(2), group("SQL", 2, 1, auto_failback=True, homecoming=True)))
        is None
    )


def test_no_failback_to_a_preferred_owner_that_is_not_a_possible_owner() -> None:
    sql = group("SQL", 2, 1, auto_failback=True, homecoming=True)

    assert failback_target(cluster(sql, resource("APP", "SQL", 2, 3))) is None


@pytest.mark.parametrize(
    ("now", "end_h", "opens"),
    [
        ("2026-01-10T12:07", 4, "2026-01-11T01:00"),
        ("2026-07-10T12:07", 4, "2026-07-11T00:00"),
        ("2026-03-28T12:07", 4, "2026-03-29T01:00"),
        ("2026-03-28T02:07", 3, "2026-03-30T00:00"),
        ("2026-10-24T12:07", 3, "2026-10-25T00:00"),
    ],
)
def test_a_failback_window_follows_daylight_saving_time(now: str, end_h: int, opens: str) -> None:
    config = Config(cluster=cluster().cluster, name="C", level=LEVEL_MAX, utc_offset_min=60, time_zone="Europe/Berlin")
    sql = group("SQL", 2, failback_window_start_h=2, failback_window_end_h=end_h)

    at_ms = next_opening_ms(config, sql, int(datetime.fromisoformat(f"{now}Z").timestamp()) * 1_000)

    assert at_ms == datetime.fromisoformat(f"{opens}Z").timestamp() * 1_000
