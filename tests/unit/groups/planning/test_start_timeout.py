"""Start timeout: a group that its owner does not start is moved, if another node can take it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.planning.start_timeout import POLL_MS, START_TIMEOUT_MS, StartTimeouts, move_unstarted
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import Move
from clussvc.model.states import MoveCause, ResourceState
from tests.unit.groups.samples import N2, N3, NOW_MS, SQL, cluster, group, node, resource


def waiting(**of_group: object) -> Config:
    """Return a cluster in which node 1 owns a group and has started none of its resources."""
    disk = resource("DISK", "SQL", state=ResourceState.OFFLINE)
    app = resource("APP", "SQL", state=ResourceState.OFFLINE, depends_on=(ResourceId("DISK"),))
    return cluster(node(1), node(2), node(3), group("SQL", 1, 1, 2, 3, **of_group), disk, app)


def overdue(config: Config) -> bool:
    """Return whether the group is overdue after the timeout, and check that it is not overdue earlier."""
    timeouts = StartTimeouts()
    early = [timeouts.overdue(config, now_ms) for now_ms in range(0, START_TIMEOUT_MS, POLL_MS)]
    assert not any(early)
    return SQL in timeouts.overdue(config, START_TIMEOUT_MS + POLL_MS)


def test_unstarted_group_is_overdue_after_the_timeout() -> None:
    assert overdue(waiting())


@pytest.mark.parametrize(
    "config",
    [
        waiting(halted=True),
        waiting(move=Move(to=N2, cause=MoveCause.ADMIN, because="somebody asked")),
        replace(waiting(), resources={}),
        *(
            replace(waiting(), resources={**waiting().resources, ResourceId("DISK"): changed})
            for changed in (
                resource("DISK", "SQL", state=ResourceState.ONLINE_PENDING),
                resource("DISK", "SQL", state=ResourceState.FAILED),
                # The other resource depends on this one, which is not wanted online.
                resource("DISK", "SQL", state=ResourceState.OFFLINE, persistent_state=False),
            )
        ),
    ],
    ids=["halted", "moving", "empty", "starting", "failed", "unwanted"],
)
def test_group_that_has_started_or_need_not_start_is_not_overdue(config: Config) -> None:
    assert not overdue(config)


def test_timeout_restarts_with_each_owner() -> None:
    timeouts, config = StartTimeouts(), waiting()
    timeouts.overdue(config, 0)
    moved = replace(config, groups={SQL: replace(config.groups[SQL], owner=N2, epoch=2)})

    assert timeouts.overdue(moved, START_TIMEOUT_MS + POLL_MS) == ()


def test_overdue_group_moves_to_the_next_healthy_node_as_a_failover() -> None:
    config = waiting()
    (move,) = move_unstarted(config, [SQL], unfit={N2: "NODE2 cannot act"}, wall_ms=NOW_MS)

    assert (move.to, move.cause, move.epoch) == (N3, MoveCause.RESOURCE_FAILURE, 1)
    assert "NODE1 did not start it" in move.because
    often = waiting(failovers=(NOW_MS - 1_000,), failover_threshold=1)
    assert move_unstarted(often, [SQL], unfit={}, wall_ms=NOW_MS) == ()
    assert move_unstarted(config, [SQL], unfit={N2: "x", N3: "y"}, wall_ms=NOW_MS) == ()
