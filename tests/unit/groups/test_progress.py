"""Progress of operations, for each state that an object can be in."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.progress import Operation, Stage, of_all, of_group, of_node, of_quorum, of_resource
from clussvc.model.facts.resources.details import RestartDue, StartFailed
from clussvc.model.facts.resources.reports import FailedIn
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.groups import FailoverRequest, Move
from clussvc.model.resources.failures import NodeFailure
from clussvc.model.states import MoveCause, NodePhase, ResourceState
from clussvc.model.view import LiveView, LocalResourceView
from tests.unit.groups.samples import cluster, group, node, resource

VIEW = LiveView(
    node=NodeId(1),
    phase=NodePhase.MEMBER,
    incarnation=1,
    holds_quorum=True,
    quorum_lease_ms=400,
    votes_held=3,
    votes_needed=2,
    coordinator=NodeId(1),
    index=1,
)
DONE, PENDING, FAILED = Stage.DONE, Stage.PENDING, Stage.FAILED
ONLINE, MOVE, OFFLINE = Operation.GROUP_ONLINE, Operation.GROUP_MOVE, Operation.GROUP_OFFLINE
TO_TWO = Move(to=NodeId(2), cause=MoveCause.ADMIN, because="ann moved it")
REQUEST = FailoverRequest(resource=ResourceId("APP"), because="APP failed too often", at_ms=0)


def app(state="Online", **fields):
    return resource("APP", "SQL", state=ResourceState(state), **fields)


@pytest.mark.parametrize(
    ("sql", "its", "operation", "stage", "why"),
    [
        (group("SQL", 1), [app()], ONLINE, DONE, "Group 'SQL' on NODE1 is Online."),
        (group("SQL", 1), [], MOVE, DONE, "Group 'SQL' on NODE1 is Offline."),
        (group("SQL", 1), [app("Offline", persistent_state=False)], MOVE, DONE, "Group 'SQL' on NODE1 is Offline."),
        (group("SQL", 1), [app("Offline")], ONLINE, PENDING, "Group 'SQL' on NODE1 has not finished starting."),
        (group("SQL", 1), [app("Online Pending")], ONLINE, PENDING, "Group 'SQL' on NODE1 has not finished starting."),
        (
            group("SQL", 1, move=TO_TWO),
            [app()],
            MOVE,
            PENDING,
            "Group 'SQL' is still moving to NODE2 (ann moved it; NODE1 has to take APP offline first).",
        ),
        (group("SQL"), [app("Offline")], ONLINE, PENDING, "Group 'SQL' is still moving (the group was created)."),
        (
            group("SQL", 1),
            [app("Failed", detail="x")],
            ONLINE,
            FAILED,
            "APP failed on NODE1: x. Group 'SQL' is not online. For the remedy, run: cluster explain SQL.",
        ),
        (
            group("SQL", 1, failover=REQUEST),
            [app("Failed")],
            MOVE,
            PENDING,
            "APP failed on NODE1: no reason was given. Group 'SQL' is not online. For the remedy, run: cluster explain"
            " SQL.",
        ),
        (group("SQL", 1), [app("Offline")], OFFLINE, DONE, "Group 'SQL' on NODE1 is Offline."),
        (
            group("SQL", 1),
            [app("Offline Pending")],
            OFFLINE,
            PENDING,
            "Group 'SQL' on NODE1 has not finished stopping.",
        ),
    ],
    ids=[
        "online",
        "empty",
        "nothing wanted",
        "not begun",
        "starting",
        "leaving",
        "nobody has it",
        "failed",
        "failing over",
        "offline",
        "stopping",
    ],
)
def test_groups(sql, its, operation, stage, why):
    config = cluster(sql, *its)
    progress = of_group(config, VIEW, sql, operation)

    assert (progress.stage, progress.why) == (stage, why)
    assert bool(progress.waits_for) is (stage is PENDING)


def test_a_parallel_group_is_done_when_every_instance_is():
    """An instance that no node can take is not waited for."""
    base = group("WEB", group_type="Parallel")
    one = group("WEB#1", 1, instance_of=base.id, instance=1)
    two = group("WEB#2", 2, instance_of=base.id, instance=2)
    waiting = group("WEB#3", instance_of=base.id, instance=3)
    things = [node(1), node(2), base, one, two, waiting]
    sites = [resource(f"SITE#{n}", f"WEB#{n}", instance_of=ResourceId("SITE")) for n in (1, 2)]
    starting = resource("SITE#2", "WEB#2", instance_of=ResourceId("SITE"), state=ResourceState.ONLINE_PENDING)

    assert of_group(cluster(*things, *sites), VIEW, base, ONLINE).stage is DONE
    assert of_group(cluster(*things, sites[0], starting), VIEW, base, ONLINE).stage is PENDING


@pytest.mark.parametrize(
    ("state", "moving", "online", "offline"),
    [
        ("Online", False, DONE, PENDING),
        ("Offline", False, PENDING, DONE),
        ("Failed", False, FAILED, FAILED),
        ("Failed", True, PENDING, PENDING),
        ("Online Pending", False, PENDING, PENDING),
    ],
)
def test_resources(state, moving, online, offline):
    one = app(state)
    config = cluster(group("SQL", 1, failover=REQUEST if moving else None), one)

    assert of_resource(config, VIEW, one, Operation.RESOURCE_ONLINE).stage is online
    assert of_resource(config, VIEW, one, Operation.RESOURCE_OFFLINE).stage is offline


def test_progress_uses_the_owners_last_failure_if_no_detail_is_stored():
    one = app("Failed")
    seen = LocalResourceView(restarts_in_period=1, last_failure="no licence")
    config = cluster(group("SQL", 1), one)
    progress = of_resource(config, replace(VIEW, resources={one.id: seen}), one, Operation.RESOURCE_ONLINE)

    assert FailedIn.within(progress.why).error == "no licence"


@pytest.mark.parametrize(
    ("known", "pause", "stop", "evict"),
    [
        (node(1), FAILED, FAILED, FAILED),
        (node(1, paused=True), DONE, FAILED, FAILED),
        (node(1, stopping=True), FAILED, PENDING, FAILED),
        (node(1, up=False), FAILED, DONE, FAILED),
        (node(1, up=False, evicting=True), FAILED, DONE, PENDING),
        (None, FAILED, DONE, DONE),
    ],
    ids=["up", "paused", "stopping", "down", "leaving", "gone"],
)
def test_nodes(known, pause, stop, evict):
    config = cluster(*([known] if known else []), node(2))
    asked = (Operation.NODE_PAUSE, Operation.NODE_STOP, Operation.NODE_EVICT)

    assert [of_node(config, "NODE1", known, each).stage for each in asked] == [pause, stop, evict]


def test_a_node_that_stops_waits_for_its_groups():
    stopping = node(1, stopping=True)
    config = cluster(stopping, node(2), group("SQL", 1), group("WEB", 2))

    assert of_node(config, "NODE1", stopping, Operation.NODE_STOP).waits_for == "its groups to move: SQL"


def test_quorum_change_is_done_when_no_node_uses_the_old_quorum():
    assert of_quorum(cluster(), VIEW).stage is DONE
    unsettled = of_quorum(cluster(node(1), node(2, unsettled=True)), VIEW)
    assert (unsettled.stage, unsettled.waits_for) == (PENDING, "NODE2 to switch to the new quorum")


def test_combined_stage_is_pending_while_any_operation_is_pending():
    sql, web = group("SQL", 1), group("WEB", 1)
    site = resource("SITE", "WEB", state=ResourceState.ONLINE_PENDING)
    config = cluster(sql, web, app("Failed"), site)
    found = [of_group(config, VIEW, each, ONLINE) for each in (sql, web)]

    assert [of_all(found), of_all(found[:1]), of_all([])] == [PENDING, FAILED, DONE]


CAUSE = StartFailed(failure="no licence")
PAUSED = RestartDue(failure=CAUSE)


def failed_on(*nodes, count=4, recovered=False):
    return tuple(
        NodeFailure(node=NodeId(number), detail=CAUSE, first_ms=0, last_ms=0, count=count, recovered=recovered)
        for number in nodes
    )


@pytest.mark.parametrize(
    ("fields", "its", "stage"),
    [
        ({"failover": REQUEST}, app("Failed", detail=CAUSE, failures=failed_on(1, 2)), FAILED),
        ({"failover": REQUEST}, app("Failed", detail=CAUSE, failures=failed_on(1)), PENDING),
        ({"failover": REQUEST}, app("Failed", failures=failed_on(2, recovered=True) + failed_on(1)), PENDING),
        ({"failover": REQUEST, "move": TO_TWO}, app("Failed", detail=CAUSE, failures=failed_on(1, 2)), PENDING),
        ({}, app("Online Pending", detail=PAUSED, failures=failed_on(1)), FAILED),
        ({}, app("Online Pending", detail=PAUSED, failures=failed_on(1, count=1)), FAILED),
        ({}, app("Online Pending", detail=PAUSED), PENDING),
        ({}, app("Online Pending", detail=PAUSED, failures=failed_on(1, count=7), restart_threshold=20), PENDING),
        ({}, app("Online Pending", detail=PAUSED, failures=failed_on(1, count=21), restart_threshold=20), FAILED),
        ({}, app("Online Pending", failures=failed_on(1, 2)), PENDING),
    ],
    ids=[
        "failed on every node",
        "a node is left",
        "a node failed only in the past",
        "moving",
        "restart backoff",
        "backoff from an earlier start",
        "just started again",
        "within a raised threshold",
        "beyond a raised threshold",
        "another attempt is running",
    ],
)
def test_a_start_has_failed_while_it_only_waits_for_a_retry(fields, its, stage):
    sql = group("SQL", 1, **fields)
    dependent = resource("SITE", "SQL", state=ResourceState.OFFLINE, depends_on=(its.id,))
    config = cluster(node(1), node(2), node(3, up=False), sql, its, dependent)
    results = [of_group(config, VIEW, sql, operation) for operation in (ONLINE, MOVE)]
    results += [of_resource(config, VIEW, one, Operation.RESOURCE_ONLINE) for one in (its, dependent)]

    assert [progress.stage for progress in results] == [stage] * 4
    assert stage is PENDING or all(FailedIn.within(progress.why).error == "no licence" for progress in results)
    assert of_group(config, VIEW, sql, OFFLINE).stage is PENDING


@pytest.mark.parametrize(
    ("depends_on", "failures", "stage"),
    [(("APP",), failed_on(1), FAILED), ((), failed_on(1), PENDING), (("APP",), (), PENDING)],
    ids=["provider", "unrelated", "just started again"],
)
def test_the_start_of_a_resource_fails_with_its_provider(depends_on, failures, stage):
    site = resource("SITE", "SQL", state=ResourceState.OFFLINE, depends_on=depends_on)
    config = cluster(group("SQL", 1), app("Failed", failures=failures), site)

    assert of_resource(config, VIEW, site, Operation.RESOURCE_ONLINE).stage is stage
