"""References follow renames in ``apply``."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from clussvc.model.objects.resources import ReloadFailure
from clussvc.model.resources.references import references_of_type
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.constraints.conditions import unmet_condition
from clussvc.state.references import reference_ids
from clussvc.state.result import with_resources
from clussvc.state.updates import CreateResource, RegisterType, Rename, SetGroupProperties, SetNodeAttributes
from tests.unit.state.world import APP, SITE, SQL, WEB, parallel_nodes

WATCHER = TypeDeclaration(
    name="Watcher",
    description="",
    package="watcher",
    private=(
        PropertyInfo(name="Lan", kind="S", refers_to="network"),
        PropertyInfo(name="Disks", kind="M", refers_to="node"),
        PropertyInfo(name="Groups", kind="M", refers_to="group"),
        PropertyInfo(name="Rules", kind="M", refers_to="resource", name_key="of"),
        PropertyInfo(name="Comment", kind="M"),
    ),
)
VALUES = {
    "Lan": "cluster network 1",
    "Disks": ("node2=/dev/NODE2", "NODE2 eth0", "NODE22=/dev/sdb"),
    "Groups": ("WEB", "web#2", "WEB SHOP", "SITE"),
    "Rules": ("80 OF=site note='a b'", "of=SITE#1", "SITE  note=SITE", "of='SITE"),
    "Comment": ("WEB", "SITE", "NODE2", "Cluster Network 1"),
}
RENAMES = [
    (Rename(kind="network", id="network-1", name="Public LAN"), {"Lan": "Public LAN"}),
    (Rename(kind="node", id="2", name="B"), {"Disks": ("B=/dev/NODE2", "B eth0", "NODE22=/dev/sdb")}),
    (Rename(kind="group", id=WEB, name="My Web"), {"Groups": ("My Web", "My Web#2", "WEB SHOP", "SITE")}),
    (
        Rename(kind="resource", id=SITE, name="My Site"),
        {"Rules": ("80 OF='My Site' note='a b'", "of='My Site#1'", "SITE  note=SITE", "of='SITE")},
    ),
    (Rename(kind="resource", id=APP, name="Other"), {}),
]


@pytest.fixture
def world():
    creation = CreateResource(resource="watcher", name="Watcher", type="Watcher", group=SQL, private=VALUES)
    return parallel_nodes().do(RegisterType(declaration=WATCHER), creation)


@pytest.mark.parametrize(("rename", "changed"), RENAMES)
def test_the_references_of_a_package_follow_and_nothing_else_changes(world, rename, changed):
    before, ids = world.resource("watcher"), reference_ids(world.config, WATCHER, VALUES)

    after = world.do(rename).resource("watcher")

    assert replace(before, private=VALUES | changed) == after
    assert ids == reference_ids(world.config, WATCHER, after.private)


def test_the_values_with_which_a_resource_still_runs_follow(world):
    old = {"Groups": ("WEB",), "Lan": None}
    failure = ReloadFailure(node="NODE1", reason="", last_good=old)
    running = replace(world.resource("watcher"), pinned=old, replaced=old, reload_failure=failure)
    world.config = with_resources(world.config, [running])

    after = world.do(Rename(kind="group", id=WEB, name="SHOP")).resource("watcher")

    assert {"Groups": ("SHOP",), "Lan": None} == after.pinned == after.replaced == after.reload_failure.last_good


def test_node_conditions_select_the_same_nodes_after_a_rename(world):
    """A condition tests an attribute, whose value is plain text even if it resembles the node's name."""
    world.do(
        SetNodeAttributes(node=2, values={"host": "NODE2"}),
        SetGroupProperties(group=SQL, common={"NodeConditions": ("host=NODE2",)}),
        Rename(kind="node", id="2", name="B"),
    )

    assert ["B"] == [node.name for node in world.config.nodes.values() if not unmet_condition(world.group(SQL), node)]


def test_a_resource_that_names_itself_follows(world):
    creation = CreateResource(resource="own", name="Own", type="Watcher", group=SQL, private={"Rules": ("of=Own",)})

    own = world.do(creation, Rename(kind="resource", id="own", name="Self")).resource("own")

    assert ("Self", ("of=Self",)) == (own.name, own.private["Rules"])


def test_the_frozen_level_follows_only_groups_and_the_replicas_of_a_primary(world):
    address = {"Address": "192.0.2.50", "SubnetMask": "24", "Network": "Cluster Network 1"}
    world.do(
        CreateResource(resource="ip", name="IP", type="IP Address", group=SQL, private=address),
        CreateResource(resource="primary", name="Primary", type="Leadership", group=SQL, private={"Of": "SITE"}),
        SetGroupProperties(group=SQL, common={"SoftDependencies": ("WEB",)}),
    )
    world.config = replace(world.config, level=4)

    world.do(*(rename for rename, _ in RENAMES))

    assert address == world.resource("ip").private
    assert "My Site" == world.resource("primary").private["Of"]
    assert ("My Web",) == world.group(SQL).soft_dependencies


def test_every_built_in_property_that_is_described_as_a_name_is_a_reference():
    names_object = re.compile(r"\bNODE\b|resource=|^Nodes |^The (\w+ )?node |name of .*\b(resource|network)\b")
    undeclared = [
        (info.name, known.name)
        for info in built_in_declarations()
        for known in info.private
        if names_object.search(known.doc) and known.name not in {one.name for one in references_of_type(info)}
    ]

    assert undeclared == []
