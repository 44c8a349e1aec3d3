"""The incrementally updated resources of each group, compared with a scan after every entry of simulated logs."""

from __future__ import annotations

from clussvc.groups.owner.group_changes import update_groups
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.objects.resources import Resource
from clussvc.state.updates import DeleteGroup, DeleteResource, OfflineGroup
from tests.simulation.world import World


def test_matches_a_scan_and_names_the_changed_groups() -> None:
    with World(nodes=3) as world:
        world.form()
        first = world.make_group("a", {"x": [], "y": ["x"]}, on="n2")
        second = world.make_group("b", {"x": []})
        world.crash("n2")
        world.run_until(lambda: world.online_on(first) is not None)
        assert world.do(OfflineGroup(group=second)) is None
        world.run_for(1_000)
        assert world.do(DeleteResource(resource=world.resource("b x"))) is None
        assert world.do(DeleteGroup(group=second)) is None
    by_group: dict[GroupId, list[Resource]] = {}
    before: Config | None = None

    for _, now, _ in world.entries:
        assert now is not None
        old = {each: (before.groups[each], held) for each, held in by_group.items()} if before else {}
        touched = update_groups(by_group, before, now)
        new = {each: (now.groups[each], held) for each, held in by_group.items()}

        assert by_group == now.resources_by_group()
        assert {each for each in old | new if old.get(each) != new.get(each)} <= set(touched) <= set(old | new)
        before = now
