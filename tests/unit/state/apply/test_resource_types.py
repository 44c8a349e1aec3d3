"""Registered resource types, which all nodes use regardless of what they have installed."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import choose_target
from clussvc.model.resources.resource_type import ExclusiveClaim, PropertyInfo, TypeDeclaration
from clussvc.model.states import MoveCause
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.resources.known_types import find_type
from clussvc.state.updates import (
    AddDependency,
    AssignGroup,
    CreateGroup,
    CreateResource,
    DeleteType,
    OnlineGroup,
    RegisterType,
    RemoveDependency,
    ReportMissingTypes,
    SetResourceProperties,
    SetTypeProperties,
)
from clussvc.system.codec import config_digest, decode_config, encode_config
from tests.unit.state.world import APP, CREATE_CLUSTER, DISK, N1, N2, SQL, WEB, World, join

BUILT_IN = built_in_declarations()
MARKER = TypeDeclaration(
    name="Marker File",
    description="",
    private=(PropertyInfo(name="Path", kind="S", required=True), PropertyInfo(name="Mode", kind="D", maximum=511)),
    claims=(ExclusiveClaim(kind="disk", properties=("Path",)),),
    package="markers",
)


def newest(*types):
    """Return a two-node cluster with a group and these additional types."""
    world = World().do(CREATE_CLUSTER)
    join(world, "NODE2")
    return (
        world.up(N1).up(N2).do(*(RegisterType(declaration=each) for each in types), CreateGroup(group=SQL, name="SQL"))
    )


def mark(path="/srv/a", **more):
    return CreateResource(resource=DISK, name="mark", type="MARKER file", group=SQL, private={"path": path, **more})


def refused(world, update, words):
    before = world.config
    refusal = world.send(update).refusal

    assert refusal is not None and words in refusal.message
    assert replace(world.config, recent={}) == replace(before, recent={})


def test_registered_types_are_stored():
    world = World().do(CREATE_CLUSTER, RegisterType(declaration=MARKER))

    assert {known.name for known in world.config.types.values()} == {each.name for each in (*BUILT_IN, MARKER)}
    assert decode_config(encode_config(world.config)) == world.config
    assert config_digest(world.config) != config_digest(replace(world.config, types={}))


def test_resource_of_a_packaged_type_is_checked_against_the_declaration():
    world = newest(MARKER)
    refused(world, mark(Size=3), "Size is not a property of the type Marker File")
    refused(world, mark(mode=512), "Mode is 512")
    world.do(mark())

    assert world.resource(DISK).type == "Marker File"
    assert world.resource(DISK).private == {"Path": "/srv/a"}


def test_claimed_item_belongs_to_one_resource():
    world = newest(MARKER).do(mark(), CreateGroup(group=WEB, name="WEB"))
    other = replace(mark("/srv/b"), resource=APP, name="other", group=WEB)
    refused(world, replace(other, private={"Path": "/srv/a"}), "belongs to resource 'mark'")
    world.do(other)
    refused(world, SetResourceProperties(resource=APP, private={"Path": " /srv/a "}), "belongs to resource 'mark'")


def test_port_can_be_used_once_per_address():
    def made(name, of_type, **private):
        return CreateResource(resource=name, name=name, type=of_type, group=SQL, private=private)

    world = newest().do(
        *(made(f"ip{n}", "IP Address", Address=f"192.0.2.5{n}", SubnetMask="24") for n in (1, 2)),
        *(made(name, "PostgreSQL", DataFolder=name) for name in "ab"),
        *(AddDependency(resource=name, provider="ip1") for name in "ab"),
    )
    online = OnlineGroup(group=SQL)
    refused(world, online, "cannot have the port 5432: it belongs to resource 'b'")
    world.do(RemoveDependency(resource="b", provider="ip1"), AddDependency(resource="b", provider="ip2"), online)

    world.do(made("all", "PostgreSQL Copy", Folder="/a", LeaderAddress="192.0.2.60", Password="x"))
    refused(world, online, "port 5432")
    world.do(SetResourceProperties(resource="all", private={"Port": 5433}), online)


def test_conflicting_declarations_of_a_type():
    """The higher version wins, and one version cannot have two different declarations."""
    world = newest(MARKER).do(mark(mode=7), SetTypeProperties(type="marker file", common={"Description": "ours"}))
    other = replace(MARKER, is_alive_interval_ms=5_000)
    refused(world, RegisterType(declaration=other), "raise the version")
    refused(world, RegisterType(declaration=replace(other, version=2, private=MARKER.private[:1])), "leaves out Mode")
    refused(world, RegisterType(declaration=replace(other, version=2, package="fakes")), "from package markers")
    world.do(RegisterType(declaration=replace(other, version=2)))
    refused(world, RegisterType(declaration=MARKER), "has version 2")

    found = find_type(world.config, "MARKER FILE")
    assert (found.is_alive_interval_ms, found.description) == (5_000, "ours")


def test_intervals_that_administrators_set_are_kept_and_reset():
    world = newest(MARKER).do(SetTypeProperties(type="Marker File", common={"IsAlivePollInterval": "20000"}))
    assert find_type(world.config, "Marker File").is_alive_interval_ms == 20_000
    refused(world, SetTypeProperties(type="Marker File", common={"IsAlivePollInterval": 0}), "outside")
    world.do(SetTypeProperties(type="Marker File", common={"isalivepollinterval": None}))

    assert find_type(world.config, "Marker File") is world.config.types["marker file"].declaration


def test_type_in_use_cannot_be_deleted():
    world = newest(MARKER).do(mark())
    refused(world, DeleteType(type="marker file"), "used by mark")
    refused(world, DeleteType(type="IP Address"), "is built in")
    refused(world, DeleteType(type="Toaster"), "There is no resource type 'Toaster'")


@pytest.mark.parametrize("lacks", ["Marker File", "Generic Script"])
def test_group_is_placed_only_where_its_types_are_installed(lacks):
    world = newest(MARKER).do(mark(), ReportMissingTypes(node=N2, types=(lacks, "never heard of")))
    assert world.node(N2).lacking == (lacks.casefold(),)
    world.do(AssignGroup(group=SQL, epoch=0, to=N1, because="a test"))
    config = world.config
    resources = list(config.resources_of(SQL))
    choice = choose_target(
        config,
        config.groups[SQL],
        MoveCause.ADMIN,
        resources=resources,
        hosting=Hosting.of(config),
        exclude=frozenset({N1}),
    )

    if lacks == "Marker File":
        assert choice.node is None
        assert "not installed on NODE2" in choice.because
    else:
        assert choice.node == N2
