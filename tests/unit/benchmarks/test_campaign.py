"""The verdicts and the plan of the fault campaign, ``benchmarks.campaign``."""

import itertools

import pytest

from benchmarks.campaign.checks import is_served, missing, overlaps, violations
from benchmarks.campaign.faults import KINDS, plan
from benchmarks.faults.servers import Span

PASSED = {
    "lost": 0,
    "committed_twice": [],
    "writable_twice": [],
    "pauses_node": False,
    "served": True,
    "recovery_s": 0.0,
    "converged": True,
    "error": "",
}
OVERLAP = [{"nodes": ["NODE1", "NODE2"], "from_s": 2, "for_s": 1}]


def test_only_acknowledged_commits_must_be_stored():
    assert [2] == missing([1, 2, 4], {1, 3, 4})


def test_a_failover_and_a_failback_do_not_overlap():
    assert not overlaps([Span("NODE1", 0, 11), Span("NODE1", 15, 20), Span("NODE2", 12, 14)], since_s=10)


def test_an_old_primary_that_keeps_writing_overlaps():
    assert OVERLAP == overlaps([Span("NODE2", 12, 20), Span("NODE1", 0, 13)], since_s=10)


def test_a_single_write_on_another_node_overlaps():
    assert overlaps([Span("NODE2", 0, 20), Span("NODE1", 15.01, 15.0)], since_s=10)


def test_service_needs_steady_commits_after_the_fault():
    answers_s = [tenth / 10 for tenth in range(100)]

    assert is_served(answers_s, since_s=5, now_s=10)
    assert not is_served(answers_s, since_s=9.5, now_s=10)
    assert not is_served(answers_s, since_s=5, now_s=11)
    assert not is_served([], since_s=5, now_s=10)


@pytest.mark.parametrize(
    ("observed", "expected"),
    [
        ({}, []),
        ({"served": None}, []),
        ({"served": False}, ["no service during the fault"]),
        ({"lost": 1}, ["commits lost"]),
        ({"writable_twice": OVERLAP}, ["two servers writable"]),
        ({"writable_twice": OVERLAP, "pauses_node": True}, []),
        ({"committed_twice": OVERLAP, "pauses_node": True}, ["two servers committed"]),
        ({"converged": False}, ["replicas differ"]),
        ({"recovery_s": None, "converged": None}, ["no recovery"]),
    ],
)
def test_violations(observed, expected):
    assert expected == violations(PASSED | observed)


def test_a_hundred_trials_hit_every_target_of_every_kind_and_depend_only_on_the_seed():
    first, again, other = (list(itertools.islice(plan(seed, list(KINDS)), 100)) for seed in (1, 1, 2))

    assert first == again != other
    assert {(name, role) for name, kind in KINDS.items() for role in kind.targets} == {
        (trial.kind, trial.role) for trial in first
    }
