"""Traits of type declarations: how they are checked and stored."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.resources.resource_type import (
    PropertyInfo,
    TypeDeclaration,
    declaration_problem,
    for_level,
)
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.format_versions import NEW_TRAITS, allowed_at_level
from clussvc.state.resources.known_types import find_type
from clussvc.state.updates import RegisterType, SetLevel
from clussvc.system import codec
from tests.unit.state.world import CREATE_CLUSTER, World

BUILT_IN = {info.name: info for info in built_in_declarations()}
STORE = TypeDeclaration(
    name="Store", description="", package="store", private=(PropertyInfo(name="Wait", kind="D", unit="s"),)
)


def cluster_at(level):
    return World().do(replace(CREATE_CLUSTER, level=level, types=tuple(BUILT_IN.values())))


def test_traits_survive_encoding():
    config = cluster_at(LEVEL_MAX).do(RegisterType(declaration=STORE)).config

    assert codec.decode_config(codec.encode_config(config)) == config


@pytest.mark.parametrize("level", [LEVEL_MIN, LEVEL_MAX])
def test_built_in_types_have_their_traits_at_every_level(level):
    info = find_type(cluster_at(level).config, "container")

    assert info.property_named("MemoryLimit").unit == "MiB"


def test_changed_traits_need_a_new_version():
    world = cluster_at(LEVEL_MAX).do(RegisterType(declaration=STORE))

    assert world.send(RegisterType(declaration=replace(STORE, reloadable=True))).refusal.code == "type-refused"


@pytest.mark.parametrize(
    ("traits", "problem"),
    [
        ({"kind": "D", "unit": "seconds"}, "has the unit 'seconds'; use one of: ms, s,"),
        ({"kind": "S", "unit": "s"}, "must be of kind D"),
        ({"kind": "S", "state": True}, "has the state True"),
        ({"kind": "S", "syntax": "settings"}, "must be of kind M"),
        ({"kind": "M", "item_start": "("}, "not a regular expression"),
        ({"kind": "S", "refers_to": "disk"}, "use one of: network, node, group, resource"),
        ({"kind": "D", "refers_to": "node"}, "must be of kind S or M"),
        ({"kind": "S", "refers_to": "node", "secret": True}, "not secret"),
        ({"kind": "M", "name_key": "peer"}, "needs refers_to"),
    ],
)
def test_a_wrong_trait_is_refused(traits, problem):
    assert problem in declaration_problem(replace(STORE, private=(PropertyInfo(name="X", **traits),)))


def test_the_default_of_a_new_property_is_registered_with_its_level():
    declared = replace(STORE, private=(*STORE.private, PropertyInfo(name="Later", kind="D", default=7, level=5)))
    world = cluster_at(4).do(RegisterType(declaration=for_level(declared, 4)))
    assert world.config.types[STORE.name.casefold()].declaration.property_named("Later").default is None

    world.do(SetLevel(level=5)).do(RegisterType(declaration=for_level(declared, 5)))
    assert world.config.types[STORE.name.casefold()].declaration == declared


@pytest.mark.parametrize("trait", NEW_TRAITS)
def test_a_later_trait_is_neither_stored_nor_proposed_at_the_previous_level(trait):
    name = {"words": "File Share", "locates_data": "Physical Disk"}.get(trait, "Network Load Balancing")
    farm, world = BUILT_IN[name], cluster_at(4)
    assert any(getattr(known, trait) for known in farm.private)

    assert not any(getattr(known, trait) for known in find_type(world.config, farm.name).private)
    assert not allowed_at_level(world.config, RegisterType(declaration=farm))
    assert allowed_at_level(world.config, RegisterType(declaration=for_level(farm, 4)))
    assert repr(trait) not in str(codec.without_unused_traits(for_level(farm, 4)))
    assert farm == find_type(world.do(SetLevel(level=5, types=(farm,))).config, farm.name)
