"""A group that its owner does not begin is taken back after a while, if another node can take it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.unbegun import BEGIN_MS, LOOK_MS, Beginnings, take_back
from clussvc.model.config import Config, Move
from clussvc.model.ids import ResourceId
from clussvc.model.states import MoveCause, ResourceState
from tests.unit.groups.samples import N2, N3, NOW_MS, SQL, cluster, group, node, resource


def waiting(**of_group: object) -> Config:
    """Given to node 1, which has begun nothing of it."""
    disk = resource("DISK", "SQL", state=ResourceState.OFFLINE)
    app = resource("APP", "SQL", state=ResourceState.OFFLINE, depends_on=(ResourceId("DISK"),))
    return cluster(node(1), node(2), node(3), group("SQL", 1, 1, 2, 3, **of_group), disk, app)


def overdue(config: Config) -> bool:
    """Whether it is taken back when it has been so for long, and not before."""
    beginnings = Beginnings()
    early = [beginnings.overdue(config, now_ms) for now_ms in range(0, BEGIN_MS, LOOK_MS)]
    assert not any(early)
    return SQL in beginnings.overdue(config, BEGIN_MS + LOOK_MS)


def test_a_group_of_which_nothing_was_begun_is_overdue_after_a_while() -> None:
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
                # The rest stands on it, and nobody wants it online.
                resource("DISK", "SQL", state=ResourceState.OFFLINE, persistent_state=False),
            )
        ),
    ],
    ids=["halted", "moving", "empty", "starting", "failed", "unwanted"],
)
def test_what_is_begun_or_need_not_be_is_left_alone(config: Config) -> None:
    assert not overdue(config)


def test_the_wait_begins_anew_with_each_owner() -> None:
    beginnings, config = Beginnings(), waiting()
    beginnings.overdue(config, 0)
    moved = replace(config, groups={SQL: replace(config.groups[SQL], owner=N2, epoch=2)})

    assert beginnings.overdue(moved, BEGIN_MS + LOOK_MS) == ()


def test_it_goes_to_the_next_node_that_can_act_and_that_counts() -> None:
    config = waiting()
    (move,) = take_back(config, [SQL], unfit={N2: "NODE2 cannot act"}, wall_ms=NOW_MS)

    assert (move.to, move.cause, move.epoch) == (N3, MoveCause.RESOURCE_FAILURE, 1)
    assert "NODE1 has not begun it" in move.because
    often = waiting(failovers=(NOW_MS - 1_000,), failover_threshold=1)
    assert take_back(often, [SQL], unfit={}, wall_ms=NOW_MS) == ()
    assert take_back(config, [SQL], unfit={N2: "x", N3: "y"}, wall_ms=NOW_MS) == ()
