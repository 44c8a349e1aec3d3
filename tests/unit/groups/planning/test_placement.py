"""Placement rules of Microsoft KB 299631. The planner scenarios cover many more cases."""

from __future__ import annotations

from collections import Counter

import pytest

from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import Choice, choose_target, node_list, rejection
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Move
from clussvc.model.resources.failures import NodeFailure
from clussvc.model.states import MoveCause
from tests.unit.groups.samples import N1, N2, N3, N4, SQL, WEB, cluster, group, node, resource


def choose(config: Config, name: GroupId, cause: MoveCause, *exclude: NodeId) -> Choice:
    return choose_target(
        config,
        config.groups[name],
        cause,
        resources=list(config.resources_of(name)),
        hosting=Hosting.of(config),
        exclude=frozenset(exclude),
    )


def test_node_list() -> None:
    """Preferred owners come first, then the other nodes by number. An evicted preferred owner is skipped."""
    nodes = [node(number) for number in (1, 2, 3, 4)]
    config = cluster(*nodes, group("SQL", 1, 4, 9, 2))

    assert (N4, N2, N1, N3) == node_list(config, config.groups[SQL])


@pytest.mark.parametrize(
    ("fields", "why"),
    [
        ({}, None),
        ({"up": False}, "NODE2 is down"),
        ({"up": False, "joining": True}, "NODE2 is joining"),
        ({"stopping": True}, "NODE2 is being stopped"),
        ({"paused": True}, "NODE2 is paused"),
        ({"paused": True, "up": False}, "NODE2 is down"),
    ],
)
def test_rejection_names_the_first_reason_that_applies(fields: dict[str, bool], why: str | None) -> None:
    assert why == rejection(cluster(node(1), node(2, **fields)), [], N2)


def test_evicted_node_is_rejected_by_number() -> None:
    assert rejection(cluster(), [], NodeId(9)) == "node 9 is not a member of the cluster"


def test_rejection_names_the_first_resource_that_excludes_the_node() -> None:
    resources = [resource("DISK", "SQL"), resource("APP", "SQL", 1, 3), resource("IP", "SQL", 1)]

    assert rejection(cluster(), resources, N1) is None
    assert rejection(cluster(), resources, N2) == "NODE2 is not a possible owner of APP"
    assert rejection(cluster(), resources, N3) == "NODE3 is not a possible owner of IP"


def test_paused_node_can_be_allowed() -> None:
    config = cluster(node(1), node(2, paused=True))

    assert rejection(config, [], N2, allow_paused=True) is None


@pytest.mark.parametrize(
    ("owner", "cause", "chosen"),
    [
        (1, MoveCause.RESOURCE_FAILURE, N3),
        (3, MoveCause.RESOURCE_FAILURE, N2),
        (2, MoveCause.RESOURCE_FAILURE, N4),
        (4, MoveCause.RESOURCE_FAILURE, N1),
        (3, MoveCause.NODE_DOWN, N2),
        (3, MoveCause.NODE_STOPPING, N2),
        (3, MoveCause.ADMIN, N1),
        (3, MoveCause.OWNERS_CHANGED, N1),
    ],
)
def test_search_starts_after_the_owner_or_at_the_top(owner: int, cause: MoveCause, chosen: NodeId) -> None:
    """The node list is 1 3 2 4. Failures continue after the owner, and "best possible" starts at the top."""
    nodes = [node(number) for number in (1, 2, 3, 4)]
    config = cluster(*nodes, group("SQL", owner, 1, 3, 2))

    assert chosen == choose(config, SQL, cause, NodeId(owner)).node


def test_search_starts_at_the_top_if_the_owner_was_evicted() -> None:
    config = cluster(group("SQL", 9, 3, 2))

    choice = choose(config, SQL, MoveCause.NODE_DOWN)

    assert choice.node == N3
    assert choice.because == "NODE3 is the first preferred owner that can take it"


def test_choice_without_preferred_owners_is_spread_and_repeatable() -> None:
    names = [f"G{number}" for number in range(200)]
    config = cluster(node(1, up=False), node(2), node(3), node(4), *(group(name, 1) for name in names))
    first = [choose(config, GroupId(name), MoveCause.NODE_DOWN).node for name in names]
    again = [choose(config, GroupId(name), MoveCause.NODE_DOWN).node for name in names]

    assert first == again
    counts = Counter(first)
    assert {N2, N3, N4} == set(counts)
    assert min(counts.values()) > 40


def test_group_has_no_anti_affinity_with_itself() -> None:
    config = cluster(group("SQL", 2, anti_affinity=("db",)))

    assert Hosting.of(config).anti_affinity_conflict(config.groups[SQL], N2) is None


@pytest.mark.parametrize(
    ("failed", "recovered", "age_ms", "expected", "ignored"),
    [
        pytest.param((), False, 0, N3, False, id="an untried node is free"),
        pytest.param((N3,), True, 3_600_000, N3, False, id="an earlier incident"),
        pytest.param((N3,), True, 35_000, N1, True, id="it starts everywhere and then fails"),
        pytest.param((N3,), False, 3_600_000, N1, True, id="all free nodes have failed"),
        pytest.param((N1, N3), False, 0, N3, True, id="all nodes have failed"),
    ],
)
def test_anti_affinity_yields_to_repeated_failures(
    failed: tuple[NodeId, ...], recovered: bool, age_ms: int, expected: NodeId, ignored: bool
) -> None:
    earlier = (NodeFailure(node=each, detail="x", first_ms=1, last_ms=1, recovered=recovered) for each in failed)
    failures = (*earlier, NodeFailure(node=N2, detail="x", first_ms=1, last_ms=1 + age_ms))
    config = cluster(
        *(node(number) for number in (1, 2, 3)),
        group("SQL", 1, anti_affinity=("db",)),
        group("WEB", 2, anti_affinity=("db",)),
        resource("APP", "WEB", failures=failures),
    )

    choice = choose(config, WEB, MoveCause.RESOURCE_FAILURE, N2)

    assert expected == choice.node
    assert ignored == ("anti-affinity is ignored" in choice.because)


def test_hosting_uses_the_latest_target_of_a_group() -> None:
    moving = Move(to=N3, cause=MoveCause.ADMIN, because="a test")
    config = cluster(group("SQL", 1, anti_affinity=("db",)), group("WEB", 2, anti_affinity=("db",), move=moving))
    hosting, sql, web = Hosting.of(config), config.groups[SQL], config.groups[WEB]

    assert [None, None, WEB] == [hosting.anti_affinity_conflict(sql, each) for each in (N1, N2, N3)]
    hosting.put(web, N2)
    assert [None, WEB, None] == [hosting.anti_affinity_conflict(sql, each) for each in (N1, N2, N3)]
    hosting.remove(web)
    assert [None, None, None] == [hosting.anti_affinity_conflict(sql, each) for each in (N1, N2, N3)]


def test_excluded_nodes_are_not_explained() -> None:
    config = cluster(node(1), group("SQL", 1))

    assert choose(config, SQL, MoveCause.ADMIN, N1).because == "there is no other node"


def test_choice_without_a_candidate_lists_all_reasons() -> None:
    config = cluster(node(1, up=False), node(2, paused=True), group("SQL", 1))

    choice = choose(config, SQL, MoveCause.NODE_DOWN)

    assert choice.node is None
    assert choice.because == "no node can take it: NODE1 is down; NODE2 is paused"
    assert choice.rejected == ((N1, "NODE1 is down"), (N2, "NODE2 is paused"))
