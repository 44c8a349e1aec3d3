"""Placement on nodes that failed a readiness check, and the single point of failure analysis."""

from __future__ import annotations

from dataclasses import replace

from clussvc.diagnostics.explain.placement import explain_group
from clussvc.diagnostics.resilience import QUICK_S, VALID_S, ResilienceCache, tolerates_failure
from clussvc.groups.reporting.what_if import NodeDies, simulate
from tests.unit.groups.samples import APP, N1, N2, N3, NOW_MS, SQL, cluster, group, node, resource

HEALTHY = cluster(group("SQL", 1, 1, 3, 2), group("WEB", 2), resource("APP", "SQL"), resource("SITE", "WEB"))


def doubting(config, *nodes):
    """Return the configuration in which these nodes are not ready for APP."""
    changed = {each: replace(config.nodes[each], unready={APP: "there is no program sqld."}) for each in nodes}
    return replace(config, nodes={**config.nodes, **changed})


def owner_after(config, dead):
    answer = simulate(config, NodeDies(node=dead), now_ms=NOW_MS)
    return {change.group: change.after for change in answer.changes}, answer


def test_unready_node_is_the_last_choice():
    assert owner_after(HEALTHY, N1)[0] == {"SQL": "NODE3"}
    assert owner_after(doubting(HEALTHY, N3), N1)[0] == {"SQL": "NODE2"}

    owners, answer = owner_after(doubting(HEALTHY, N2, N3), N1)
    assert owners == {"SQL": "NODE3"}, "a group that may not start is better off than one that nobody has"
    assert answer.doubts == ("SQL: NODE3 is not ready for APP: there is no program sqld.",)
    result = [each.words for each in explain_group(doubting(HEALTHY, N3), SQL, now_ms=NOW_MS).candidates]
    assert any("NODE3 can take it as a last resort: NODE3 is not ready for APP" in words for words in result), result


def test_healthy_cluster_tolerates_a_node_failure():
    assert tolerates_failure(HEALTHY, "node", now_ms=NOW_MS).safe
    assert tolerates_failure(doubting(HEALTHY, N2), "node", now_ms=NOW_MS).safe, "NODE3 is ready"


def test_problems_name_the_node_whose_failure_is_not_tolerated():
    """The three problems are no majority, no possible owner, and no ready node."""
    two = cluster(node(1), node(2), node(3, up=False), group("SQL", 1), resource("APP", "SQL"))
    result = tolerates_failure(two, "node", now_ms=NOW_MS)
    assert not result.safe and [line[:13] for line in result.because] == ["Without NODE1", "Without NODE2"]

    bound = cluster(group("SQL", 1), resource("APP", "SQL", possible_owners=(N1,)))
    result = tolerates_failure(bound, "node", now_ms=NOW_MS)
    assert len(result.because) == 1 and result.because[0].startswith("Without NODE1, no node could take SQL: "), result

    result = tolerates_failure(doubting(HEALTHY, N2, N3), "node", now_ms=NOW_MS)
    assert len(result.because) == 1 and "NODE3 is not ready for APP" in result.because[0], result


def test_offline_group_is_not_a_single_point_of_failure():
    idle = cluster(group("SQL", 1), resource("APP", "SQL", possible_owners=(N1,), persistent_state=False))
    assert tolerates_failure(idle, "node", now_ms=NOW_MS).safe


def test_result_is_cached_while_the_configuration_is_unchanged(monkeypatch):
    """If the analysis is slow, its result is also kept for a while after a change."""
    asked, now_s, takes_s = [], 0.0, 0.0

    def losses(config, *, now_ms):
        nonlocal now_s
        asked.append(config)
        now_s += takes_s
        return {N1: ()}

    monkeypatch.setattr("clussvc.diagnostics.resilience.node_failure_problems", losses)
    cache, other = ResilienceCache(lambda: now_s), doubting(HEALTHY, N2)
    for config in (HEALTHY, HEALTHY, other):
        assert cache.tolerates_node_failure(config, now_ms=NOW_MS).safe
    assert asked == [HEALTHY, other]

    now_s, takes_s = VALID_S, 10 * QUICK_S
    cache.node_failure_problems(other, now_ms=NOW_MS)
    cache.node_failure_problems(HEALTHY, now_ms=NOW_MS)
    assert asked == [HEALTHY, other, other], "it took long"
    now_s += 1_000
    cache.node_failure_problems(HEALTHY, now_ms=NOW_MS)
    assert asked == [HEALTHY, other, other, HEALTHY]
    reduced = replace(HEALTHY, nodes={**HEALTHY.nodes, N2: replace(HEALTHY.nodes[N2], up=False)})
    cache.node_failure_problems(reduced, now_ms=NOW_MS)
    assert asked[-1] is reduced, "the loss of a node must not leave an outdated all-clear"
