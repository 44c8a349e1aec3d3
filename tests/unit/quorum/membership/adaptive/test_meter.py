"""A delay raises the lease that a node needs if it lasts, is frequent, or threatens a group."""

from __future__ import annotations

import pytest

from clussvc.quorum.membership.adaptive.delays import Delay
from clussvc.quorum.membership.adaptive.meter import DelayMeter
from clussvc.state.nodes.lease_policy import LeaseNeed

QUIET_MS = 300_000
HOUR_MS = 3_600_000


@pytest.fixture
def meter() -> DelayMeter:
    return DelayMeter(quiet_ms=QUIET_MS)


def delay(length_ms: int, ended_ms: int) -> Delay:
    return Delay(length_ms=length_ms, ended_ms=ended_ms, because=f"stalled for {length_ms} ms")


@pytest.mark.parametrize(
    ("stall_ms", "lease_ms"), [(50, 200), (51, 350), (125, 500), (300, 1_400), (3_700, 6_000), (30_000, 200)]
)
def test_a_threat_counts_for_one_quiet_period_unless_no_lease_would_help(meter, stall_ms, lease_ms):
    meter.threatened("SQL", delay(stall_ms, 1_000))

    assert [lease_ms, lease_ms, 200] == [meter.need(1_000 + ms).lease_ms for ms in (0, QUIET_MS - 1, QUIET_MS)]


def test_the_need_falls_to_what_more_recent_delays_require(meter):
    meter.threatened("SQL", delay(1_000, 0))
    meter.threatened("SQL", delay(100, 200_000))

    assert LeaseNeed(lease_ms=4_000, because="stalled for 1000 ms, and group SQL cannot be suspended") == meter.need(
        200_000
    )
    assert LeaseNeed(lease_ms=500, because="stalled for 100 ms, and group SQL cannot be suspended") == meter.need(
        QUIET_MS
    )


@pytest.mark.parametrize(
    ("length_ms", "every_ms", "lease_ms"),
    [(5_000, 10_000, 200), (300, 7_000, 200), (300, 6_000, 1_400), (100, 15_000, 200), (100, 14_000, 500)],
)
def test_only_frequent_delays_count_however_many_peers_show_them(meter, length_ms, every_ms, lease_ms):
    for now_ms in range(0, QUIET_MS, every_ms):
        for peer in range(12):
            meter.delayed(delay(length_ms + peer, now_ms + peer))

    assert meter.need(QUIET_MS).lease_ms == lease_ms


def test_one_long_pause_among_frequent_short_ones_does_not_decide(meter):
    for second in range(12):
        meter.delayed(delay(150, 1_000 * second))
    meter.delayed(delay(5_000, 20_000))

    assert meter.need(20_000).lease_ms == 700


def test_a_slow_round_trip_counts_only_if_the_next_one_is_slow_too(meter):
    for queued_ms in range(2_000, 100, -40):
        meter.slow_round_trip(2, delay(queued_ms, 10_000))
    meter.fast_round_trip(2)
    meter.slow_round_trip(2, delay(2_000, 20_000))
    assert meter.need(20_000).lease_ms == 200

    meter.slow_round_trip(2, delay(450, 20_500))
    assert meter.need(20_500).lease_ms == 2_000


def test_an_hourly_threat_is_remembered_from_its_second_occurrence_and_forgotten_when_it_ends(meter):
    meter.threatened("SQL", delay(900, 0))
    assert meter.need(HOUR_MS - 1).lease_ms == 200
    for hour in (1, 2, 3):
        meter.threatened("SQL", delay(900, hour * HOUR_MS))
        assert meter.need((hour + 1) * HOUR_MS).lease_ms == 4_000

    assert meter.need(5 * HOUR_MS).lease_ms == 200
    meter.threatened("SQL", delay(900, 24 * HOUR_MS))
    assert meter.need(24 * HOUR_MS + QUIET_MS).lease_ms == 200


def test_a_shorter_quiet_period_applies_to_what_is_already_recorded(meter):
    meter.require(LeaseNeed(lease_ms=500, because=""), 0)
    meter.quiet_ms = 2_000

    assert [500, 200] == [meter.need(1_999).lease_ms, meter.need(2_000).lease_ms]


def test_delays_that_the_minimum_lease_allows_for_are_not_remembered(meter):
    meter.minimum_ms = 6_000
    meter.threatened("SQL", delay(2_000, 0))
    meter.minimum_ms = 0

    assert meter.need(1).lease_ms == 200
