"""The order of changes between durability modes, and the proof that precedes a promotion after quorum commit."""

from __future__ import annotations

import itertools

import pytest

from clussvc.model.resources.data.durability import Durability
from clussvc.resources.types.postgresql.replication.sync import priorities_in, standby_settings
from clussvc.resources.types.postgresql.server.layout import DUMMY_STANDBY
from clussvc.state.replication.durability import CommitRule, SyncSet, commit_rule, next_step
from clussvc.state.replication.read_quorum import PeerReport, Verdict, decide
from clussvc.state.replication.sync_set import ReplicationView

MODES = [Durability(count=count, strict=strict) for count in range(4) for strict in (False, True)]
ANY_1 = Durability(count=1)
THREE = SyncSet(nodes=frozenset("ABC"), read_quorum=2)


def states(old, before, new, after, *, behind=""):
    """Return each set and rule of the primary A, while its mode and its running replicas change."""
    nodes, up = frozenset("A" + before), frozenset(after)
    agreed = SyncSet(nodes=nodes, read_quorum=old.read_quorum(nodes))
    found = [(agreed, commit_rule(old, frozenset(before), agreed))]
    for _ in range(20):
        agreed, rule = found[-1]
        view = ReplicationView(required=rule.replicas, streaming=up, caught_up=up - {*behind}, lost={*"BCDE"} - up)
        if (step := next_step("A", new, agreed, None, rule, view)) is None:
            return found
        found.append((agreed, step) if isinstance(step, CommitRule) else (step, rule))
    pytest.fail("the steps do not end")


def test_every_commit_quorum_overlaps_every_read_quorum_after_each_step():
    sets = ("", "B", "BC", "CD", "BCD", "BCDE")
    for old, before, new, after in itertools.product(MODES, sets, MODES, sets):
        for agreed, rule in states(old, before, new, after):
            for acknowledging in itertools.combinations(rule.replicas, rule.count):
                assert len(agreed.nodes - {"A", *acknowledging}) < agreed.read_quorum <= len(agreed.nodes)
        assert {"A", *after} == agreed.nodes
        assert max(min(new.count or 4, len(after)), new.minimum) == rule.count


def test_no_quorum_commit_waits_for_a_replica_that_joins():
    assert {1} == {rule.count for _, rule in states(ANY_1, "B", ANY_1, "BC", behind="C")}


def test_a_failover_stays_possible_while_a_replica_leaves_a_quorum():
    assert all(agreed.read_quorum < len(agreed.nodes) for agreed, _ in states(ANY_1, "BC", ANY_1, "B"))
    assert THREE == states(ANY_1, "BC", ANY_1, "B", behind="B")[-1][0]


def test_the_read_quorum_stays_until_the_replicas_have_the_earlier_commits():
    agreed, rule = states(ANY_1, "BC", Durability(), "BC", behind="C")[-1]
    assert (2, 2) == (agreed.read_quorum, rule.count)


@pytest.mark.parametrize(
    ("node", "end", "detached", "can_supply", "expected"),
    [
        ("C", (2, 50), True, True, Verdict.PROMOTE),
        ("C", (1, 90), True, False, Verdict.PROMOTE),
        ("C", (2, 51), True, True, Verdict.CATCH_UP),
        ("C", (3, 40), True, False, Verdict.YIELD),
        ("C", (2, 50), False, True, Verdict.WAIT),
        ("D", (2, 50), True, True, Verdict.WAIT),
    ],
)
def test_the_verdict_on_a_candidate(node, end, detached, can_supply, expected):
    assert expected is decide((2, 50), THREE, {node: PeerReport(end=end, detached=detached, can_supply=can_supply)})[0]


def test_every_new_setting_shows_in_the_priority_of_each_sender():
    before = DUMMY_STANDBY
    for names, count in (("BC", 1), ("BCD", 1), ("BCD", 2), ("BCD", 3), ("B", 2), ("BC", 2), ("BC", 1)):
        for setting in standby_settings(names, count, before):
            assert {*names} == priorities_in(setting).keys()
            assert not priorities_in(setting).items() & priorities_in(before).items()
            before = setting
    assert 'ANY 1 ("B", "C")' == before


def test_strict_mode_without_replicas_differs_from_a_server_that_is_not_promoted():
    assert standby_settings((), 1, DUMMY_STANDBY)[-1] not in ("", DUMMY_STANDBY)
