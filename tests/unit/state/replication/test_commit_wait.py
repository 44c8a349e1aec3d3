"""When the commits of a primary count as blocked."""

from clussvc.state.replication.commit_wait import BlockedCommits, CommitWatch
from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.replica_lag import Observation, ReplicaConnection

BOTH = CommitRule(replicas=frozenset("BC"), count=2)
EITHER = CommitRule(replicas=frozenset("BC"), count=1)


def seen(written, **confirmed):
    replicas = [ReplicaConnection(name=name, confirmed=position) for name, position in confirmed.items()]
    return Observation(written=written, replicas=replicas)


def test_a_silent_replica_blocks_commits_from_its_last_progress_until_it_is_removed():
    watch = CommitWatch(0)
    assert watch.poll(BOTH, seen(10, B=10, C=10), 200) is None
    assert watch.poll(BOTH, seen(20, B=20, C=15), 400) is None
    assert watch.poll(BOTH, seen(20, B=20, C=15), 600) is None

    blocked = watch.poll(BOTH, seen(20, B=20, C=15), 900)

    assert BlockedCommits(replicas=("C",), earliest_ms=200, latest_ms=400) == blocked
    assert watch.poll(CommitRule(replicas=frozenset("B"), count=1), seen(20, B=20, C=15), 1_000) is None


def test_a_disconnected_replica_blocks_even_an_idle_primary():
    watch = CommitWatch(0)
    watch.poll(BOTH, seen(10, B=10, C=10), 200)

    assert BlockedCommits(replicas=("C",), earliest_ms=200, latest_ms=400) == watch.poll(BOTH, seen(10, B=10), 400)


def test_a_commit_in_progress_does_not_date_a_later_disconnection():
    watch = CommitWatch(0)
    watch.poll(BOTH, seen(10, B=10, C=5), 200)

    for now_ms in (400, 430):
        assert 400 == watch.poll(BOTH, seen(20, B=20), now_ms).latest_ms


def test_a_lagging_replica_that_advances_blocks_nothing():
    watch = CommitWatch(0)

    for poll in range(1, 20):
        assert watch.poll(BOTH, seen(100 * poll, B=100 * poll, C=poll), 200 * poll) is None


def test_quorum_commit_and_asynchronous_commit_do_without_a_replica():
    watch = CommitWatch(0)

    for now_ms in (200, 2_000):
        assert watch.poll(EITHER, seen(20, B=20), now_ms) is None
        assert watch.poll(CommitRule(), seen(20), now_ms) is None


def test_strict_mode_without_a_replica_blocks_commits():
    assert () == CommitWatch(0).poll(CommitRule(count=1), seen(10), 200).replicas
