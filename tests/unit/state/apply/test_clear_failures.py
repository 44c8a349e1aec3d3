"""Resetting a group's fail count."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.objects.groups import Group
from clussvc.model.states import MoveCause
from clussvc.state.updates import (
    ClearFailures,
    MoveGroup,
    RequestFailover,
    SetResourceProperties,
    Update,
)
from tests.unit.state.apply.test_accepted_updates import world as world  # the fixture
from tests.unit.state.world import APP, DISK, N2, SQL, World


def failing(world: World) -> World:
    """Give the group earlier failovers and a pending failover request."""
    assert world.config is not None
    sql = replace(world.group(SQL), failovers=(1, 2), network_failovers=(3,))
    world.config = replace(world.config, groups={**world.config.groups, SQL: sql})
    return world.do(RequestFailover(group=SQL, epoch=1, resource=APP, because="dead", at_ms=7))


def failure_state(group: Group) -> tuple[object, ...]:
    return group.failovers, group.network_failovers, group.failover is not None


def test_clear_failures_resets_the_counts(world: World) -> None:
    """All counts are reset, and only resources that should be online are retried."""
    failing(world)
    wanted = replace(world.resource(APP), persistent_state=True)
    unwanted = replace(world.resource(DISK), persistent_state=False)
    assert world.config is not None
    world.config = replace(world.config, resources={**world.config.resources, APP: wanted, DISK: unwanted})
    world.do(ClearFailures(group=SQL))

    assert ((), (), False) == failure_state(world.group(SQL))
    assert wanted.online_ticket + 1 == world.resource(APP).online_ticket
    assert unwanted.online_ticket == world.resource(DISK).online_ticket


@pytest.mark.parametrize(
    ("update", "kept"),
    [
        (SetResourceProperties(resource=DISK, private={"CommandLine": "true"}), False),
        (SetResourceProperties(resource=APP, common={"PendingTimeout": 9_000}), False),
        (
            SetResourceProperties(
                resource=APP, private={"CurrentDirectory": "/"}, because="the resource itself set it"
            ),
            True,
        ),
    ],
    ids=["a provider", "a time limit", "by the resource itself"],
)
def test_property_change_by_an_administrator_resets_the_counts(world: World, update: Update, kept: bool) -> None:
    failing(world)
    before = failure_state(world.group(SQL))
    world.do(update)

    assert (before if kept else ((), (), False)) == failure_state(world.group(SQL))


def test_network_failovers_are_counted_separately(world: World) -> None:
    failing(world)
    world.do(MoveGroup(group=SQL, to=N2, cause=MoveCause.NETWORK_FAILURE, because="x", epoch=1, at_ms=9))

    assert ((1, 2), (3, 9), False) == failure_state(world.group(SQL))
