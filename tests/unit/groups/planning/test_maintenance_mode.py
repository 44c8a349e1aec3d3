"""Planner behaviour in maintenance mode."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.resilience import tolerates_failure
from clussvc.groups.planning.planner import plan
from clussvc.model.objects.groups import FailoverRequest
from clussvc.model.states import MoveCause
from clussvc.state.updates import ConfirmNodeDown, DenyFailover, MoveGroup, SetMaintenanceMode
from tests.unit.groups.planning.test_drain import CLUSTER, made
from tests.unit.groups.samples import N1, N2, N3, NOW_MS, SQL

END_MS = NOW_MS + 1000
HELD = replace(CLUSTER, holds={"cluster": END_MS})


@pytest.mark.parametrize("key", ["cluster", "node/1", f"group/{SQL}"])
def test_group_waits_for_its_dead_owner_until_maintenance_expires(key):
    held = made(CLUSTER, SetMaintenanceMode(key=key, until_ms=END_MS))
    assert any(
        "is in maintenance mode until" in each for each in tolerates_failure(held, "node", now_ms=NOW_MS).because
    )
    dead = made(held, ConfirmNodeDown(node=N1))
    assert dead.groups[SQL].owned is None
    assert (dead.group_named("WEB").owned is None) == (key != f"group/{SQL}")
    assert plan(dead, now_ms=NOW_MS).next_ms == END_MS
    assert made(dead, *plan(dead, now_ms=END_MS).updates).groups[SQL].owned == N3


def test_manual_move_works_in_maintenance_mode():
    move = MoveGroup(group=SQL, to=N2, cause=MoveCause.ADMIN, because="asked")
    assert made(HELD, ConfirmNodeDown(node=N1), move).groups[SQL].owned == N2
    assert made(HELD, move).groups[SQL].owned == N2


def test_no_failover_or_failback_in_maintenance_mode():
    request = FailoverRequest(resource=CLUSTER.resource_named("APP").id, because="failed", at_ms=NOW_MS)
    for fields, instead in (
        ({"failover": request}, [DenyFailover]),
        ({"owner": N2, "auto_failback": True, "homecoming": True}, []),
    ):
        groups = {**CLUSTER.groups, SQL: replace(CLUSTER.groups[SQL], **fields)}
        free, held = (
            [*map(type, plan(replace(each, groups=groups), now_ms=NOW_MS).updates)] for each in (CLUSTER, HELD)
        )
        assert (free, held) == ([MoveGroup], instead)


def test_extended_maintenance_does_not_expire_at_its_old_time():
    late = plan(HELD, now_ms=END_MS).updates
    assert made(HELD, SetMaintenanceMode(key="cluster", until_ms=END_MS + 1), *late).holds == {"cluster": END_MS + 1}
