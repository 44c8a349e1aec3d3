"""What-if simulations: the planner's decisions for a hypothetical event, reported as a whole."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.reporting.what_if import (
    GroupMoved,
    Hypothesis,
    NodeDies,
    NodePaused,
    NodeResumed,
    NodeReturns,
    OwnerChange,
    ResourceFails,
    WhatIf,
    simulate,
)
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.voting.witness import Witness
from tests.unit.groups.samples import APP, N1, N2, N3, NOW_MS, SITE, SQL, WEB, cluster, group, node, resource

HEALTHY = cluster(
    group("SQL", 1, 1, 3, 2), group("WEB", 2), resource("APP", "SQL"), resource("SITE", "WEB", restart_action=1)
)


def ask(hypothesis: Hypothesis, config: Config = HEALTHY) -> WhatIf:
    """Run a simulation, and check that it leaves the configuration unchanged."""
    before = replace(config)
    answer = simulate(config, hypothesis, now_ms=NOW_MS)
    assert before == config
    return answer


def test_node_failure_moves_only_its_groups() -> None:
    answer = ask(NodeDies(node=N1))

    assert answer.event == "Node NODE1 fails."
    assert answer.quorum == "2 of 3 voters would be up, 2 are needed: the cluster keeps quorum."
    assert answer.steps == (
        "Node NODE1 would go down: it has crashed or lost power.",
        "Group SQL would move from NODE1 to NODE3: NODE1 went down; "
        "NODE3 is the next preferred owner that can take it.",
    )
    assert answer.changes == (OwnerChange(group="SQL", before="NODE1", after="NODE3"),)
    assert answer.unchanged == 1
    assert answer.blocked == answer.later == ()


def test_with_a_quorum_disk_one_node_is_enough() -> None:
    quorum = Quorum(kind=QuorumKind.DISK, device="/dev/sdb", disk="0" * 15 + "1")
    config = replace(cluster(node(1), node(2), node(3, up=False), group("SQL", 1)), quorum=quorum)

    answer = ask(NodeDies(node=N1), config)

    assert answer.quorum == "1 of 3 nodes would be up; the cluster keeps quorum with the quorum disk."
    assert [(each.group, each.after) for each in answer.changes] == [("SQL", "NODE2")]


def test_quorum_loss_stops_every_group() -> None:
    config = cluster(node(1), node(2), node(3, up=False), group("SQL", 1), group("WEB", 2))

    answer = ask(NodeDies(node=N1), config)

    assert "no node would hold quorum" in answer.quorum
    assert [(each.group, each.after) for each in answer.changes] == [("SQL", None), ("WEB", None)]


def test_nodes_without_a_vote_do_not_count() -> None:
    """Two nodes would remain up, but only one of the two voters."""
    config = cluster(node(1), node(2), node(3, voter=False), group("SQL", 1))

    assert ask(NodeDies(node=N1), config).quorum.startswith("1 of 2 voters would be up, 2 are needed")


def test_blocked_group_is_reported_with_all_reasons() -> None:
    config = cluster(group("SQL", 1), resource("APP", "SQL", 1))

    answer = ask(NodeDies(node=N1), config)

    assert answer.changes == (OwnerChange(group="SQL", before="NODE1", after=None),)
    assert answer.blocked == (
        "SQL: NODE1 is down; NODE2 is not a possible owner of APP; NODE3 is not a possible owner of APP.",
    )


def test_node_return_causes_failback() -> None:
    config = cluster(node(1, up=False), node(2), node(3), group("SQL", 2, 1, auto_failback=True))

    answer = ask(NodeReturns(node=N1), config)

    assert answer.changes == (OwnerChange(group="SQL", before="NODE2", after="NODE1"),)


def test_node_return_outside_the_failback_window_reports_a_later_failback() -> None:
    sql = group("SQL", 2, 1, auto_failback=True, failback_window_start_h=22, failback_window_end_h=6)
    config = cluster(node(1, up=False), node(2), node(3), sql)

    answer = ask(NodeReturns(node=N1), config)

    assert answer.changes == ()
    assert answer.later == ("SQL: NODE1 can take it again and is preferred to NODE2, but failback waits until 22:00.",)


def test_resume_places_a_blocked_group() -> None:
    config = cluster(node(1, paused=True), node(2), node(3), group("SQL", None), resource("APP", "SQL", 1))

    answer = ask(NodeResumed(node=N1), config)

    assert answer.changes == (OwnerChange(group="SQL", before=None, after="NODE1"),)


def test_pause_moves_nothing() -> None:
    answer = ask(NodePaused(node=N1))

    assert answer.steps == ("Node NODE1 would be paused: it would keep its groups and accept no new ones.",)
    assert answer.changes == ()
    assert answer.unchanged == 2


@pytest.mark.parametrize(("to", "after"), [(N2, "NODE2"), (None, "NODE3")])
def test_move_to_a_named_or_the_best_possible_node(to: NodeId | None, after: str) -> None:
    answer = ask(GroupMoved(group=SQL, to=to))

    assert answer.changes == (OwnerChange(group="SQL", before="NODE1", after=after),)


def test_exhausted_restarts_cause_a_failover() -> None:
    answer = ask(ResourceFails(resource=APP))

    assert answer.steps == (
        "Resource APP would fail on NODE1: a failover of the group is requested after 3 restarts within 15 min.",
        "Group SQL would move from NODE1 to NODE3: APP failed; NODE3 is the next preferred owner that can take it.",
    )


def test_resource_with_restart_action_1_leaves_its_group_in_place() -> None:
    answer = ask(ResourceFails(resource=SITE))

    assert answer.changes == ()
    assert answer.steps == (
        "Resource SITE would fail on NODE2: the resource stays failed after 3 restarts within 15 min, because"
        " RestartAction is 1.",
    )


def test_denied_failover_is_reported_with_its_reason() -> None:
    config = cluster(group("SQL", 1, failover_threshold=1, failovers=(NOW_MS,)), resource("APP", "SQL"))

    answer = ask(ResourceFails(resource=APP), config)

    assert answer.changes == ()
    assert answer.steps[-1] == (
        "Group SQL would stay on NODE1: it has reached its FailoverThreshold of 1 in 6 h; it will be retried there."
    )


def test_simulation_continues_after_a_delayed_failover() -> None:
    config = cluster(group("SQL", 1, failovers=(NOW_MS, NOW_MS, NOW_MS)), resource("APP", "SQL"))

    answer = ask(ResourceFails(resource=APP), config)

    assert answer.steps[1] == "The next failover would be delayed for 4 s."
    assert [change.before for change in answer.changes] == ["NODE1"]


@pytest.mark.parametrize(
    ("hypothesis", "obstacle"),
    [
        (NodeDies(node=N3), "NODE3 is already down."),
        (NodeReturns(node=N1), "NODE1 is already up."),
        (NodeReturns(node=N2), "NODE2 is already paused."),
        (NodePaused(node=N2), "NODE2 is already paused."),
        (GroupMoved(group=SQL, to=N1), "NODE1 already owns SQL."),
        (ResourceFails(resource=SITE), "Group WEB has no owner, so none of its resources can fail."),
        (ResourceFails(resource=APP), "APP is set to be offline, so it cannot fail."),
    ],
    ids=lambda each: type(each).__name__ if not isinstance(each, str) else "",
)
def test_impossible_event_is_reported_as_the_only_step(hypothesis: Hypothesis, obstacle: str) -> None:
    config = cluster(
        node(1),
        node(2, paused=True),
        node(3, up=False),
        group("SQL", 1),
        group("WEB"),
        resource("APP", "SQL", persistent_state=False),
        resource("SITE", "WEB"),
    )

    answer = ask(hypothesis, config)

    assert answer.steps == (obstacle,)
    assert answer.changes == ()


@pytest.mark.parametrize("hypothesis", [NodeResumed(node=N1), GroupMoved(group=WEB, to=N3)])
def test_refused_event_is_reported_with_the_refusal(hypothesis: Hypothesis) -> None:
    config = cluster(node(1), node(2), node(3, paused=True), group("WEB", 1))

    answer = ask(hypothesis, config)

    assert len(answer.steps) == 1
    assert "paused" in answer.steps[0]
    assert answer.changes == ()


def test_half_of_the_voters_hold_quorum_with_an_open_witness() -> None:
    config = replace(HEALTHY, nodes={number: HEALTHY.nodes[number] for number in (N1, N2)}, voters_version=3)
    witness = Witness(path="/mnt/witness", token="0" * 16, opened=3)

    assert "no node would hold quorum" in ask(NodeDies(node=N1), config).quorum
    assert "if this half reaches the witness" in ask(NodeDies(node=N1), replace(config, witness=witness)).quorum
    closed = replace(witness, opened=2)
    assert "no node would hold quorum" in ask(NodeDies(node=N1), replace(config, witness=closed)).quorum


def test_one_needed_vote_is_singular() -> None:
    config = cluster(node(1), node(2, voter=False), group("SQL", 1))

    assert ask(NodeDies(node=N1), config).quorum.startswith("no voter would be up, 1 is needed")
