"""Nodes that say that they could not run something, and whether any one node may fail."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.explain import explain_group
from clussvc.groups.resilience import QUICK_S, VALID_S, Outlook, any_node_may_fail
from clussvc.groups.what_if import NodeDies, simulate
from tests.unit.groups.samples import APP, N1, N2, N3, NOW_MS, SQL, cluster, group, node, resource

HEALTHY = cluster(group("SQL", 1, 1, 3, 2), group("WEB", 2), resource("APP", "SQL"), resource("SITE", "WEB"))


def doubting(config, *nodes):
    """These nodes have no program for APP."""
    changed = {each: replace(config.nodes[each], unready={APP: "there is no program sqld."}) for each in nodes}
    return replace(config, nodes={**config.nodes, **changed})


def owner_after(config, dead):
    answer = simulate(config, NodeDies(node=dead), now_ms=NOW_MS)
    return {change.group: change.after for change in answer.changes}, answer


def test_who_is_not_ready_is_the_last_choice():
    assert owner_after(HEALTHY, N1)[0] == {"SQL": "NODE3"}
    assert owner_after(doubting(HEALTHY, N3), N1)[0] == {"SQL": "NODE2"}

    owners, answer = owner_after(doubting(HEALTHY, N2, N3), N1)
    assert owners == {"SQL": "NODE3"}, "a group that may not start is better off than one that nobody has"
    assert answer.doubts == ("SQL: NODE3 is not ready for APP: there is no program sqld.",)
    said = [each.words for each in explain_group(doubting(HEALTHY, N3), SQL, now_ms=NOW_MS).candidates]
    assert any("NODE3 can take it as the last resort: NODE3 is not ready for APP" in words for words in said), said


def test_any_node_may_fail():
    assert any_node_may_fail(HEALTHY, now_ms=NOW_MS).safe
    assert any_node_may_fail(doubting(HEALTHY, N2), now_ms=NOW_MS).safe, "NODE3 is ready"


def test_what_speaks_against_it():
    """No majority, no possible owner, and nobody who is ready, each named for the node that must not fail."""
    two = cluster(node(1), node(2), node(3, up=False), group("SQL", 1), resource("APP", "SQL"))
    said = any_node_may_fail(two, now_ms=NOW_MS)
    assert not said.safe and [line[:13] for line in said.because] == ["Without NODE1", "Without NODE2"]

    bound = cluster(group("SQL", 1), resource("APP", "SQL", possible_owners=(N1,)))
    said = any_node_may_fail(bound, now_ms=NOW_MS)
    assert len(said.because) == 1 and said.because[0].startswith("Without NODE1, nobody could take SQL: "), said

    said = any_node_may_fail(doubting(HEALTHY, N2, N3), now_ms=NOW_MS)
    assert len(said.because) == 1 and "NODE3 is not ready for APP" in said.because[0], said


def test_what_is_to_be_offline_is_no_reason():
    idle = cluster(group("SQL", 1), resource("APP", "SQL", possible_owners=(N1,), persistent_state=False))
    assert any_node_may_fail(idle, now_ms=NOW_MS).safe


def test_an_answer_is_kept_while_nothing_changes(monkeypatch):
    """And in a large cluster, where it takes long, for a while although something did."""
    asked, now_s, takes_s = [], 0.0, 0.0

    def losses(config, *, now_ms):
        nonlocal now_s
        asked.append(config)
        now_s += takes_s
        return {N1: ()}

    monkeypatch.setattr("clussvc.groups.resilience.losses", losses)
    outlook, other = Outlook(lambda: now_s), doubting(HEALTHY, N2)
    for config in (HEALTHY, HEALTHY, other):
        assert outlook.any_node_may_fail(config, now_ms=NOW_MS).safe
    assert asked == [HEALTHY, other]

    now_s, takes_s = VALID_S, 10 * QUICK_S
    outlook.losses(other, now_ms=NOW_MS)
    outlook.losses(HEALTHY, now_ms=NOW_MS)
    assert asked == [HEALTHY, other, other], "it took long"
    now_s += 1_000
    outlook.losses(HEALTHY, now_ms=NOW_MS)
    assert asked == [HEALTHY, other, other, HEALTHY]
