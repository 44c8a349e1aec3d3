"""Tests of the timing profile recommendation."""

from __future__ import annotations

import pytest

from clussvc.model.settings import FAST, LAN
from clussvc.quorum.membership.timing_advice import TimingMeasured, advise


def measured(*, interval_ms: int = 100, sent: int = 0, core: int = 0, gap_ms: int = 100) -> TimingMeasured:
    gaps_ms = {"NODE2": gap_ms, "NODE3": interval_ms}
    return TimingMeasured(interval_ms=interval_ms, sender_late_ms=sent, core_late_ms=core, gaps_ms=gaps_ms)


@pytest.mark.parametrize(
    ("seen", "recommended"),
    [
        (measured(), "fast"),
        (measured(gap_ms=140, core=25), "fast"),
        (measured(gap_ms=141), "lan"),
        (measured(sent=41), "lan"),
        (measured(core=26), "lan"),
        (measured(gap_ms=300, core=125), "lan"),
        (measured(gap_ms=301), "vm"),
        (measured(core=126), "vm"),
        (measured(core=1_400), "wan"),
        (measured(gap_ms=28_000), ""),
        (measured(core=2_000), "cloud"),
        (measured(interval_ms=20, gap_ms=55), "fast"),
    ],
)
def test_the_fastest_profile_that_tolerates_the_measurements_is_recommended(
    seen: TimingMeasured, recommended: str
) -> None:
    """The worst of the delays in the network, at the sender and in the core counts."""
    assert next((one.profile for one in advise(seen) if one.fits), "") == recommended


def test_an_unsuitable_profile_is_explained_with_measured_and_tolerated_delays() -> None:
    fast, lan, *_ = advise(measured(gap_ms=190, core=30))

    assert [one.profile for one in (fast, lan)] == [FAST.profile, LAN.profile]
    assert fast.because == (
        "heartbeats were up to 90 ms late, and it tolerates 40 ms; "
        "the service was up to 30 ms late, and it tolerates 25 ms"
    )
    assert lan.fits
    assert "(90 ms measured)" in lan.because
