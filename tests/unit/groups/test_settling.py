"""How long the first start of a program without checks is watched."""

from __future__ import annotations

import pytest

from clussvc.groups.progress import FIRST_RUN_MS, Operation, Stage, of_group
from clussvc.model.states import ResourceState
from tests.unit.groups.samples import cluster, group, node, resource
from tests.unit.groups.test_progress import VIEW, failed_on

STARTED_MS = 1_000_000


def stage_after(running_ms, state=ResourceState.ONLINE, owner=1, **fields):
    program = resource("APP", "SQL", type="Generic Application", state=state, unproven=1, since_ms=STARTED_MS, **fields)
    sql = group("SQL", owner)
    config = cluster(node(1), sql, program)
    return of_group(config, VIEW, sql, Operation.GROUP_SETTLE, STARTED_MS + running_ms).stage


def test_a_program_that_keeps_running_is_watched_for_less_than_two_seconds():
    assert (Stage.PENDING, Stage.DONE) == (stage_after(FIRST_RUN_MS - 1), stage_after(1_999))


@pytest.mark.parametrize("owner", [1, None])
def test_a_program_that_has_exited_is_watched_further_also_during_a_failover(owner):
    state = ResourceState.ONLINE if owner else ResourceState.OFFLINE

    assert Stage.PENDING is stage_after(5_000, state, owner, failures=failed_on(1, count=1))


def test_a_program_that_keeps_exiting_has_failed():
    assert Stage.FAILED is stage_after(100, ResourceState.FAILED, failures=failed_on(1))
