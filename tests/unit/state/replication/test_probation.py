"""Probation: when a replica may enter the synchronous set."""

from __future__ import annotations

import pytest

from clussvc.model.resources.data.durability import Durability
from clussvc.model.waits import Waits
from clussvc.state.replication.durability import eligible
from clussvc.state.replication.probation import BACK_OFF_MS, FORGIVEN_AFTER_MS, Probation
from clussvc.state.replication.replica_lag import ReplicaConnection, ReplicaTracker
from clussvc.state.replication.sync_set import ReplicationView

B, NONE = frozenset("B"), frozenset()


def waits(probation, now_ms, position):
    return probation.update(
        now_ms=now_ms, written=position, confirmed={"B": position}, agreed=NONE, lost=NONE, stalled=NONE
    )


def time_to_return(probation, lost_ms, *, stalled=B):
    probation.update(now_ms=lost_ms, written=lost_ms, confirmed={}, agreed=NONE, lost=B, stalled=stalled)
    return next(ms for ms in range(0, 100_000, 100) if not waits(probation, lost_ms + ms, lost_ms + ms))


def test_idle_time_proves_nothing():
    probation = Probation()
    assert waits(probation, 0, 10) and waits(probation, 100_000, 10)
    assert not waits(probation, 100_001, 11)


def test_back_off_grows_with_each_stall_until_it_is_forgiven():
    probation = Probation()
    now_ms = time_to_return(probation, 0)
    for expected_ms in (*BACK_OFF_MS[1:], BACK_OFF_MS[-1]):
        assert expected_ms == time_to_return(probation, now_ms)
        now_ms += expected_ms
    assert BACK_OFF_MS[1] == time_to_return(probation, now_ms + FORGIVEN_AFTER_MS)


def test_restarts_cause_no_back_off():
    probation = Probation()
    assert {100} == {time_to_return(probation, now_ms, stalled=NONE) for now_ms in range(0, 5_000, 1_000)}


@pytest.mark.parametrize(
    ("mode", "streaming", "admitted"),
    [
        (Durability(), "B", ""),
        (Durability(asynchronous=True), "B", "B"),
        (Durability(strict=True), "B", "B"),
        (Durability(strict=True), "BC", "C"),
    ],
)
def test_probation_is_waived_if_it_cannot_help_commits(mode, streaming, admitted):
    view = ReplicationView(required=NONE, streaming=frozenset(streaming), caught_up=NONE, on_probation=B)
    assert frozenset(admitted) == eligible(mode, view, NONE).streaming


@pytest.mark.parametrize(("required", "on_probation"), [(B, B), (NONE, NONE)])
def test_only_a_stall_that_held_up_commits_causes_a_back_off(required, on_probation):
    tracker = ReplicaTracker(now_ms=0)

    def poll(now_ms, confirmed):
        connected = [ReplicaConnection(name="B", confirmed=confirmed)]
        return tracker.evaluate(
            stalled_ms=Waits().replica_ms,
            now_ms=now_ms,
            required=required,
            agreed=NONE,
            connected=connected,
            written=now_ms,
            mark=0,
        )

    poll(100, 100)
    poll(200, 200)
    assert B == poll(1_000, 200).lost
    poll(1_100, 1_100)
    assert on_probation == poll(1_200, 1_200).on_probation
