"""The planner skips a node that is up but unhealthy, whatever the reason for a move."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups.planning.planner import Plan, plan
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Move
from clussvc.model.states import MoveCause
from clussvc.state.updates import AssignGroup, MoveGroup
from tests.unit.groups.samples import N1, N2, N3, SQL, cluster, group, node, resource

DEAF = "NODE2 cannot follow the log"


def planned(config: Config, *unfit: NodeId) -> Plan:
    return plan(config, now_ms=0, unfit=dict.fromkeys(unfit, DEAF))


def released(**fields: object) -> Config:
    config = cluster(node(1), node(2), node(3), group("SQL", 1, 1, 2, 3), resource("APP", "SQL"))
    free = replace(config.groups[SQL], owner=N1, released=True, released_cause=MoveCause.NODE_DOWN, **fields)
    nodes = {**config.nodes, N1: replace(config.nodes[N1], up=False)}
    return replace(config, nodes=nodes, groups={SQL: free})


def targets(found: Plan) -> list[NodeId | None]:
    return [update.to for update in found.updates if isinstance(update, (AssignGroup, MoveGroup))]


def test_released_group_goes_to_the_next_healthy_node() -> None:
    assert targets(planned(released())) == [N2]
    found = planned(released(), N2)
    assert targets(found) == [N3]
    assert DEAF in found.updates[0].because


def test_move_to_an_unhealthy_node_is_redirected() -> None:
    request = Move(to=N2, cause=MoveCause.ADMIN, because="an administrator moved it")

    assert targets(planned(released(move=request))) == [N2]
    assert targets(planned(released(move=request), N2)) == [N3]


def test_group_is_blocked_while_no_node_is_healthy() -> None:
    found = planned(released(), N2, N3)

    assert not found.updates
    assert dict(found.blocked[0].rejected)[N2] == DEAF


def test_failback_waits_until_the_preferred_node_is_healthy() -> None:
    failback_target = group("SQL", 1, 2, 1, auto_failback=True, homecoming=True)
    config = cluster(node(1), node(2), failback_target, resource("APP", "SQL"))

    assert targets(planned(config)) == [N2]
    assert targets(planned(config, N2)) == []
