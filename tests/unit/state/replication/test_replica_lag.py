"""Replica tracking: which replicas a primary can rely on, from one poll of its database to the next."""

from __future__ import annotations

import pytest

from clussvc.model.facts.replicas.statuses import IsPrimary
from clussvc.model.resources.data.durability import Durability
from clussvc.model.settings import CLOUD, LAN, PROFILES
from clussvc.state.replication.replica_lag import (
    DISCONNECTED_TIMEOUT_MS,
    LAG_BYTES_MAX,
    REPLAY_TIMEOUT_MS,
    ReplayWatch,
    ReplicaConnection,
    ReplicationProgress,
    ReplicaTracker,
)
from clussvc.state.replication.statuses import replica_statuses

BOTH = frozenset("BC")
STALLED_TIMEOUT_MS = LAN.waits.replica_ms


def look(
    followers,
    now_ms,
    *,
    written=100,
    mark=0,
    coming=(),
    stalled_ms=STALLED_TIMEOUT_MS,
    down=(),
    had_time=False,
    **confirmed,
):
    """Evaluate one poll at which these replicas are connected. B and C are required and agreed."""
    connected = [ReplicaConnection(name=name, confirmed=at) for name, at in confirmed.items()]
    return followers.evaluate(
        now_ms=now_ms,
        required=BOTH,
        agreed=BOTH | {"A"},
        connected=connected,
        connecting=coming,
        written=written,
        mark=mark,
        stalled_ms=stalled_ms,
        had_time_to_connect=had_time,
        down=down,
    )


def test_a_disconnected_replica_is_lost_after_the_timeout():
    followers = ReplicaTracker(now_ms=0)
    look(followers, 0, B=100, C=100)
    assert "C" not in look(followers, DISCONNECTED_TIMEOUT_MS, B=100).lost
    seen = look(followers, DISCONNECTED_TIMEOUT_MS + 1, B=100)
    assert "C" in seen.lost and "B" not in seen.lost
    assert {"B"} == seen.streaming


def test_a_replica_that_never_connected_may_be_paused_until_heartbeats_show_otherwise():
    followers = ReplicaTracker(now_ms=0)
    assert "C" not in look(followers, STALLED_TIMEOUT_MS, B=100).lost
    assert "C" in look(followers, STALLED_TIMEOUT_MS + 1, B=100).lost
    assert "C" in look(ReplicaTracker(now_ms=0), 1, had_time=True, B=100).lost
    assert "C" not in look(ReplicaTracker(now_ms=0), 1, had_time=True, B=100, coming={"C"}).lost


def test_a_connecting_replica_gets_the_longer_timeout():
    followers = ReplicaTracker(now_ms=0)
    seen = look(followers, STALLED_TIMEOUT_MS, B=100, coming={"C"})
    assert "C" not in seen.lost and {"B"} == seen.streaming
    assert "C" in look(followers, STALLED_TIMEOUT_MS + 1, B=100, coming={"C"}).lost


def test_a_node_known_to_be_down_is_lost_at_once():
    followers = ReplicaTracker(now_ms=0, down={"C"})
    assert {"C"} == look(followers, 0, B=100).lost & BOTH
    assert not look(followers, 1, B=100, C=100).lost & BOTH, "it is back"


def test_a_replica_stalls_only_while_writes_are_outstanding():
    followers = ReplicaTracker(now_ms=0)
    look(followers, 0, B=100, C=100)
    assert not look(followers, 10_000, B=100, C=100).lost & BOTH

    assert not look(followers, 10_000 + STALLED_TIMEOUT_MS, written=200, B=200, C=100).lost & BOTH
    seen = look(followers, 10_001 + STALLED_TIMEOUT_MS, written=200, B=200, C=100)
    assert {"C"} == seen.lost & BOTH and {"B"} == seen.streaming
    assert {"B", "C"} == look(followers, 20_000, written=300, B=300, C=150).streaming, "it confirms again"


def test_a_replica_has_caught_up_once_it_reaches_the_mark():
    seen = look(ReplicaTracker(now_ms=0), 0, written=200, mark=150, B=150, C=149)
    assert ({"B", "C"}, {"B"}) == (seen.streaming, seen.caught_up)


def test_a_lagging_replica_does_not_count_as_streaming():
    seen = look(ReplicaTracker(now_ms=0), 0, written=LAG_BYTES_MAX + 101, B=101, C=100)
    assert {"B"} == seen.streaming


def test_replica_progress_is_dated_by_the_last_sample_it_has_reached():
    progress = ReplicationProgress()
    for wall_ms, written, confirmed in ((1_000, 10, 10), (2_000, 20, 10), (3_000, 30, 25), (9_000, 30, 25)):
        progress.sample(written, [ReplicaConnection(name="B", confirmed=confirmed)], wall_ms)
    assert (progress.written, progress.replicas) == ((30, 3_000), {"B": (25, 2_000)})
    progress.sample(40, [], 10_000)
    assert (progress.connected, progress.replicas) == (frozenset(), {"B": (25, 2_000)})


def test_idle_time_is_not_lag():
    """B stalls and C disconnects during an idle hour. Both are behind only from the next write on."""
    progress = ReplicationProgress()
    both = [ReplicaConnection(name=name, confirmed=10) for name in "BC"]
    progress.sample(10, both, 1_000)
    progress.sample(10, both[:1], 3_600_000)
    assert {"B": (10, 1_000), "C": (10, 1_000)} == progress.replicas, "an idle database adds nothing to the Raft log"

    for wall_ms, written in ((3_600_200, 20), (3_602_000, 30), (7_200_000, 30)):
        progress.sample(written, both[:1], wall_ms)
    assert (30, 3_602_000) == progress.written
    assert {"B": (10, 3_600_000), "C": (10, 3_600_000)} == progress.replicas


def test_replay_is_late_only_while_old_wal_is_outstanding():
    watch, limit_ms = ReplayWatch(), REPLAY_TIMEOUT_MS
    assert not watch.is_late(100, 100, 5 * limit_ms)
    assert not watch.is_late(200, 100, 9 * limit_ms), "the idle time before a write does not count"
    assert not watch.is_late(300, 150, 10 * limit_ms)
    assert watch.is_late(300, 199, 10 * limit_ms + 1)
    assert not watch.is_late(400, 200, 10 * limit_ms + 2)


def test_the_lag_of_a_late_replay_grows_although_everything_is_received():
    progress = ReplicationProgress()
    for written, wall_ms in ((100, 100_000), (100, 105_000), (300, 105_200), (300, 150_000)):
        progress.sample(written, [ReplicaConnection(name="B", confirmed=written, replayed=100)], wall_ms)

    primary, replica = replica_statuses(
        "A",
        IsPrimary(),
        progress,
        in_sync=["A", "B"],
        backlog_ms=lambda _: 0,
        late={"B": 100},
        excluded={},
        wall_ms=150_000,
    )

    assert (200, 45_000, True) == (replica.words.lag_bytes, replica.words.lag_ms, replica.words.is_replay_late)
    assert 45_000 == primary.until_ms - replica.until_ms


def test_the_backlog_of_a_disconnected_replica_counts_as_lag_unless_it_is_in_sync():
    progress = ReplicationProgress()
    progress.sample(100, [], 1_000)
    replayed = {"B": 100, "C": 100, "D": 50}
    progress.sample(
        900, [ReplicaConnection(name=name, confirmed=900, replayed=at) for name, at in replayed.items()], 2_000
    )
    progress.sample(900, [], 3_000)

    progress.discount_backlogs(frozenset("C"))

    assert {"B": (100, 1_000), "C": (900, 2_000), "D": (50, 0)} == progress.replicas


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
def test_a_replica_outlasts_the_pause_that_the_profile_tolerates(timing):
    followers, stalled_ms = ReplicaTracker(now_ms=0), Durability().stalled_ms(timing.waits)
    look(followers, 0, B=100, C=100)
    # The pause may begin just before the next poll, and the acknowledgement arrive just after one.
    last_poll_ms = 200 + timing.waits.pause_ms + 200

    assert not look(followers, last_poll_ms, stalled_ms=stalled_ms, written=200, B=200, C=100).lost & BOTH
    assert look(followers, stalled_ms + 1, stalled_ms=stalled_ms, written=200, B=200, C=100).lost & BOTH == {"C"}


def test_the_property_overrides_the_profile():
    assert Durability.of({"ReplicaTimeout": 900}).stalled_ms(CLOUD.waits) == 900
    assert Durability.of({"ReplicaTimeout": 0}).stalled_ms(CLOUD.waits) == 27_950


def test_a_replica_that_looks_connected_is_lost_as_soon_as_its_node_is_down():
    followers, stalled_ms = ReplicaTracker(now_ms=0), CLOUD.waits.replica_ms
    look(followers, 0, B=100, C=100)

    assert look(followers, 1, stalled_ms=stalled_ms, down={"C"}, B=100, C=100).lost & BOTH == {"C"}
    assert not look(followers, 2, stalled_ms=stalled_ms, B=100, C=100).lost & BOTH


def test_a_closed_connection_is_not_taken_for_a_stall():
    followers = ReplicaTracker(now_ms=0)
    look(followers, 0, B=100, C=100)

    assert "C" in look(followers, DISCONNECTED_TIMEOUT_MS + 1, stalled_ms=CLOUD.waits.replica_ms, B=100).lost
