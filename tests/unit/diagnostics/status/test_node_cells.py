"""The status overview: its summary, the order of the groups, and the cell for each node."""

from __future__ import annotations

from dataclasses import replace

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.status import overview as overviews
from clussvc.model.states import ResourceState
from tests.unit.diagnostics.samples import MEMBER
from tests.unit.groups.samples import APP, N2, cluster, group, node, resource


def overview(config, lines_max):
    return overviews.overview(Assessment(config, MEMBER, 0), lines_max=lines_max)


def places(config):
    return {line["group"]: tuple(line["places"]) for line in overview(config, lines_max=9)["lines"]}


def test_cells_show_the_state_on_the_owner_and_availability_elsewhere():
    nodes = (node(1), node(2, unready={APP: "there is no program."}), node(3), node(4, paused=True), node(5, up=False))
    config = cluster(*nodes, group("SQL", 1), resource("APP", "SQL", 1, 2, 4, 5))
    assert places(config) == {"SQL": ("Online", "not ready", "not allowed", "-", "-")}


def test_instances_are_shown_on_their_nodes():
    whole = group("WEB", None, group_type="parallel")
    one = group("WEB#1", 1, instance_of=whole.id, instance=1)
    two = group("WEB#2", 2, instance_of=whole.id, instance=2)
    site = resource("SITE", "WEB", state=ResourceState.OFFLINE)
    copies = (
        resource("SITE#1", "WEB#1", instance_of=site.id),
        resource("SITE#2", "WEB#2", instance_of=site.id, state=ResourceState.FAILED),
    )
    config = cluster(whole, one, two, site, *copies)
    assert places(config) == {"WEB": ("Online", "Failed", "ready")}


def test_groups_with_problems_come_first():
    failed = resource("APP", "SQL", state=ResourceState.FAILED, detail="port 80 is taken.")
    config = cluster(group("A", 1), group("SQL", 1), group("IDLE", 1), resource("SITE", "A"), failed)
    shown = overview(config, lines_max=2)
    assert (shown["sentence"], shown["problems"]) == ("SQL has failed.", ["APP failed on NODE1: port 80 is taken."])
    assert [line["group"] for line in shown["lines"]] == ["SQL", "A"] and shown["groups"] == 3

    well = replace(config, resources={key: each for key, each in config.resources.items() if key != APP})
    assert overview(well, lines_max=9)["sentence"] == "The only started group is online."
    assert overview(cluster(), lines_max=9)["sentence"] == "No group is set to be online."
    assert overview(well, lines_max=0)["nodes"][N2 - 1] == "NODE2"
