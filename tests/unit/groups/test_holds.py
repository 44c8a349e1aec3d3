"""What the planner leaves undone during a hold."""

from dataclasses import replace

import pytest

from clussvc.global_update.update import ConfirmNodeDown, DenyFailover, MoveGroup, SetHold
from clussvc.groups.planner import plan
from clussvc.groups.resilience import any_node_may_fail
from clussvc.model.config import FailoverRequest
from clussvc.model.states import MoveCause
from tests.unit.groups.samples import N1, N2, N3, NOW_MS, SQL
from tests.unit.groups.test_draining import CLUSTER, made

END_MS = NOW_MS + 1000
HELD = replace(CLUSTER, holds={"cluster": END_MS})


@pytest.mark.parametrize("key", ["cluster", "node/1", f"group/{SQL}"])
def test_a_group_waits_for_its_dead_owner_until_the_time_is_over(key):
    held = made(CLUSTER, SetHold(key=key, until_ms=END_MS))
    assert any("is held until" in each for each in any_node_may_fail(held, now_ms=NOW_MS).because)
    dead = made(held, ConfirmNodeDown(node=N1))
    assert dead.groups[SQL].owned is None
    assert (dead.group_named("WEB").owned is None) == (key != f"group/{SQL}")
    assert plan(dead, now_ms=NOW_MS).next_ms == END_MS
    assert made(dead, *plan(dead, now_ms=END_MS).updates).groups[SQL].owned == N3


def test_a_command_still_moves_it():
    move = MoveGroup(group=SQL, to=N2, cause=MoveCause.ADMIN, because="asked")
    assert made(HELD, ConfirmNodeDown(node=N1), move).groups[SQL].owned == N2
    assert made(HELD, move).groups[SQL].owned == N2


def test_it_neither_fails_over_nor_back():
    wish = FailoverRequest(resource=CLUSTER.resource_named("APP").id, because="failed", at_ms=NOW_MS)
    for fields, instead in (
        ({"failover": wish}, [DenyFailover]),
        ({"owner": N2, "auto_failback": True, "homecoming": True}, []),
    ):
        groups = {**CLUSTER.groups, SQL: replace(CLUSTER.groups[SQL], **fields)}
        free, held = (
            [*map(type, plan(replace(each, groups=groups), now_ms=NOW_MS).updates)] for each in (CLUSTER, HELD)
        )
        assert (free, held) == ([MoveGroup], instead)


def test_one_that_was_prolonged_does_not_end_at_its_former_time():
    late = plan(HELD, now_ms=END_MS).updates
    assert made(HELD, SetHold(key="cluster", until_ms=END_MS + 1), *late).holds == {"cluster": END_MS + 1}
