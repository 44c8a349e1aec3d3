"""The lease that a node needs rises at once with a delay, and falls when the delay is a quiet period old."""

from __future__ import annotations

import pytest

from clussvc.membership.adaptive.meter import DelayMeter
from clussvc.membership.adaptive.policy import LeaseNeed

QUIET_MS = 300_000
HOUR_MS = 3_600_000


@pytest.fixture
def meter() -> DelayMeter:
    return DelayMeter(quiet_ms=QUIET_MS)


def gap(meter: DelayMeter, delay_ms: int, now_ms: int) -> int:
    meter.delayed(delay_ms, "saw a gap", down_after_ms=361, now_ms=now_ms)
    return meter.need(now_ms).lease_ms


@pytest.mark.parametrize(
    ("stall_ms", "lease_ms"), [(50, 200), (51, 350), (125, 500), (300, 1_400), (3_700, 6_000), (30_000, 200)]
)
def test_a_stall_counts_for_one_quiet_period_unless_no_lease_would_help(meter, stall_ms, lease_ms):
    meter.stalled(stall_ms, 1_000)

    assert [lease_ms, lease_ms, 200] == [meter.need(1_000 + ms).lease_ms for ms in (0, QUIET_MS - 1, QUIET_MS)]


def test_the_need_falls_to_what_more_recent_delays_require(meter):
    meter.stalled(1_000, 0)
    meter.stalled(100, 200_000)

    assert LeaseNeed(lease_ms=4_000, because="stalled for 1000 ms") == meter.need(200_000)
    assert LeaseNeed(lease_ms=500, because="stalled for 100 ms") == meter.need(QUIET_MS)


def test_one_partition_is_not_jitter_however_many_peers_return(meter):
    assert [200, 200, 200] == [gap(meter, 2_000, 10_000), gap(meter, 2_050, 10_050), gap(meter, 300, 10_100)]
    assert gap(meter, 2_000, 10_001 + QUIET_MS) == 200


def test_a_second_outage_within_the_quiet_period_counts(meter):
    assert [200, 2_800] == [gap(meter, 600, 10_000), gap(meter, 600, 70_000)]


def test_a_lasting_long_round_trip_counts_after_a_second(meter):
    needs = [gap(meter, 450, now_ms) for now_ms in range(10_000, 11_200, 50)]

    assert (200, 2_000) == (needs[0], needs[-1])


def test_an_hourly_stall_is_remembered_from_its_second_occurrence_and_forgotten_when_it_ends(meter):
    meter.stalled(900, 0)
    assert meter.need(HOUR_MS - 1).lease_ms == 200
    for hour in (1, 2, 3):
        meter.stalled(900, hour * HOUR_MS)
        assert meter.need((hour + 1) * HOUR_MS).lease_ms == 4_000

    assert meter.need(5 * HOUR_MS).lease_ms == 200
    meter.stalled(900, 24 * HOUR_MS)
    assert meter.need(24 * HOUR_MS + QUIET_MS).lease_ms == 200


def test_a_shorter_quiet_period_applies_to_what_is_already_recorded(meter):
    meter.assume(LeaseNeed(lease_ms=500, because=""), 0)
    meter.quiet_ms = 2_000

    assert [500, 200] == [meter.need(1_999).lease_ms, meter.need(2_000).lease_ms]


def test_delays_that_the_minimum_lease_allows_for_are_not_remembered(meter):
    meter.minimum_ms = 6_000
    meter.stalled(2_000, 0)
    meter.minimum_ms = 0

    assert meter.need(1).lease_ms == 200
