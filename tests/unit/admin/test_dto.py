"""The API's view of a configuration."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.views.dto import group_of
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Move
from clussvc.model.states import MoveCause, ResourceState
from tests.unit.groups.samples import cluster, group, node, resource


def test_a_moving_group_reports_why_it_moves_and_not_why_it_was_placed() -> None:
    app = replace(resource("app", "SQL"), state=ResourceState.ONLINE)
    settled = replace(group("SQL", owner=1), placed_because="NODE3 failed")
    config = cluster(node(1), node(2), settled, app)
    assert group_of(config, settled, [app])["because"] == "NODE3 failed"

    moving = replace(settled, move=Move(to=NodeId(2), cause=MoveCause.ADMIN, because="root moved it"))
    assert group_of(config, moving, [app])["because"] == "root moved it; NODE1 has to take app offline first"
    released = replace(moving, released=True, released_because="NODE1 let go of it")
    assert group_of(config, released, [app])["because"] == "NODE1 let go of it"
