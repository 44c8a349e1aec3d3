"""What ends the count of a group's failures; below functional level 1 as in earlier releases."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.global_update.update import (
    ClearFailures,
    MoveGroup,
    RequestFailover,
    SetLevel,
    SetResourceProperties,
    Update,
)
from clussvc.model.config import Group
from clussvc.model.states import MoveCause
from tests.unit.global_update.test_apply import world as world  # the fixture
from tests.unit.global_update.world import APP, DISK, N2, SQL, World


def failing(world: World, level: int) -> World:
    """A group with a past that asks for another failover."""
    if level:
        world.do(SetLevel(level=level))
    assert world.config is not None
    sql = replace(world.group(SQL), failovers=(1, 2), network_failovers=(3,) * level)
    world.config = replace(world.config, groups={**world.config.groups, SQL: sql})
    return world.do(RequestFailover(group=SQL, epoch=1, resource=APP, because="dead", at_ms=7))


def past(group: Group) -> tuple[object, ...]:
    return group.failovers, group.network_failovers, group.failover is not None


def test_by_command(world: World) -> None:
    """Everything is forgotten, and who is wanted online gets another try; nobody else."""
    failing(world, 1)
    wanted = replace(world.resource(APP), persistent_state=True)
    unwanted = replace(world.resource(DISK), persistent_state=False)
    assert world.config is not None
    world.config = replace(world.config, resources={**world.config.resources, APP: wanted, DISK: unwanted})
    world.do(ClearFailures(group=SQL))

    assert ((), (), False) == past(world.group(SQL))
    assert wanted.online_ticket + 1 == world.resource(APP).online_ticket
    assert unwanted.online_ticket == world.resource(DISK).online_ticket


@pytest.mark.parametrize(
    ("level", "update", "kept"),
    [
        (1, SetResourceProperties(resource=DISK, private={"CommandLine": "true"}), False),
        (1, SetResourceProperties(resource=APP, common={"PendingTimeout": 9_000}), False),
        (
            1,
            SetResourceProperties(
                resource=APP, private={"CurrentDirectory": "/"}, because="the resource itself set it"
            ),
            True,
        ),
        (0, SetResourceProperties(resource=DISK, private={"CommandLine": "true"}), True),
    ],
    ids=["a provider", "a time limit", "by the resource itself", "as at fab5760"],
)
def test_by_a_mended_property(world: World, level: int, update: Update, kept: bool) -> None:
    failing(world, level)
    before = past(world.group(SQL))
    world.do(update)

    assert (before if kept else ((), (), False)) == past(world.group(SQL))


@pytest.mark.parametrize(("level", "own", "of_networks"), [(0, (1, 2, 9), ()), (1, (1, 2), (3, 9))])
def test_lost_networks_are_counted_apart(
    world: World, level: int, own: tuple[int, ...], of_networks: tuple[int, ...]
) -> None:
    failing(world, level)
    world.do(MoveGroup(group=SQL, to=N2, cause=MoveCause.NETWORK_FAILURE, because="x", epoch=1, at_ms=9))

    assert (own, of_networks, False) == past(world.group(SQL))
