"""Live migration: which node may prepare to receive a resource, and for how long."""

from dataclasses import replace

import pytest

from clussvc.groups.live_migration import migrations
from clussvc.groups.planning.planner import plan
from clussvc.model.objects.groups import Move
from clussvc.model.resources.resource_type import RegisteredType, TypeDeclaration
from clussvc.model.states import MoveCause
from tests.unit.groups.samples import N1, N2, N3, NOW_MS, SQL, cluster, group, resource

TYPES = {"guest": RegisteredType(declaration=TypeDeclaration(name="Guest", description="", travels=True))}
GUEST = replace(resource("VM", "SQL"), type="Guest", persistent_state=True)
RUNNING = replace(cluster(replace(group("SQL", 1, 1, 3, 2), epoch=5), GUEST), types=TYPES)


def to(node, cause=MoveCause.ADMIN):
    return Move(to=node, cause=cause, because="")


def after(**changes):
    return replace(RUNNING, groups={SQL: replace(RUNNING.groups[SQL], **changes)})


def migrations_on(node, *configs):
    found = {}
    for config in configs:
        found = migrations(config, node, config.resources_by_group(), found)
    return [(each.epoch, bool(each.address)) for each in found.values()]


def test_only_source_and_target_of_a_planned_move_take_part():
    assert [migrations_on(node, after(move=to(N2))) for node in (N1, N2, N3)] == [[(6, False)], [(6, True)], []]
    assert migrations_on(N2, after(move=to(N2, MoveCause.RESOURCE_FAILURE))) == []


@pytest.mark.parametrize(
    ("then", "kept"),
    [
        (after(move=to(N2), released=True), True),
        (after(owner=N2, epoch=6), True),
        (after(owner=N3, epoch=6), False),
        (after(owner=N2, epoch=7), False),
        (after(move=to(N3), released=True), False),
        (replace(after(move=to(N2)), resources={}), False),
    ],
    ids=["released", "assigned", "assigned to another", "another owner between", "sent elsewhere", "deleted"],
)
def test_incoming_migration_is_valid_only_for_the_next_epoch(then, kept):
    assert migrations_on(N2, after(move=to(N2)), then) == ([(6, True)] if kept else [])


def test_a_move_without_a_target_gets_one_before_the_release():
    (named,) = plan(after(move=to(None, MoveCause.NODE_STOPPING)), now_ms=NOW_MS).updates
    assert (named.to, named.cause) == (N3, MoveCause.NODE_STOPPING)
