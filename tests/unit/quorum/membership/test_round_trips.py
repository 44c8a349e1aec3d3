"""Tests of round-trip measurement and of the timing profiles that it rules out."""

from __future__ import annotations

import pytest

from clussvc.model.ids import NodeId
from clussvc.model.states import NodePhase
from clussvc.quorum.membership.heartbeat import Heartbeat, PeerReport, ReceivedHeartbeat
from clussvc.quorum.membership.round_trips import VALID_MS, RoundTrips
from clussvc.quorum.membership.timing_advice import TimingMeasured, advise

N1, N2 = NodeId(1), NodeId(2)


def heard(sent_ms: int, *, round_trip_ms: int, held_ms: int) -> ReceivedHeartbeat:
    hearing = PeerReport(node=N1, boot=1, seq=1, silent_ms=held_ms)
    heartbeat = Heartbeat(
        sender=N2,
        boot=1,
        seq=1,
        incarnation=1,
        phase=NodePhase.MEMBER,
        attempt=0,
        index=1,
        voters_version=1,
        reports=(hearing,),
    )
    return ReceivedHeartbeat(
        heartbeat=heartbeat, received_ms=sent_ms + round_trip_ms + held_ms, acknowledged_ms=sent_ms
    )


def test_the_median_ignores_the_peers_wait_and_one_late_heartbeat() -> None:
    measured = RoundTrips(N1)
    for number, (round_trip_ms, held_ms) in enumerate([(105, 0), (105, 90), (900, 10), (105, 40)]):
        measured.record(heard(100 * number, round_trip_ms=round_trip_ms, held_ms=held_ms))

    assert measured.medians_ms(1_000) == {N2: 105}
    assert measured.medians_ms(1_000 + VALID_MS) == {}


@pytest.mark.parametrize(
    ("round_trip_ms", "gap_ms", "recommended"),
    [(1, 100, "fast"), (105, 100, "lan"), (30, 115, "lan"), (250, 100, "vm")],
)
def test_the_advice_counts_round_trip_and_jitter_together(round_trip_ms: int, gap_ms: int, recommended: str) -> None:
    measured = TimingMeasured(
        interval_ms=100,
        sender_late_ms=0,
        core_late_ms=0,
        gaps_ms={"B": gap_ms},
        round_trips_ms={"A and B": round_trip_ms},
    )

    assert next(each.profile for each in advise(measured) if each.fits) == recommended
