"""Traits of type declarations: where they are stored, and that built-in types have them at every functional level."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc import codec
from clussvc.compat.type_traits import _TRAITS, with_traits
from clussvc.configdb.rows import later_row
from clussvc.global_update.format_versions import level_of
from clussvc.global_update.updates import Proposal, RegisterType, SetLevel
from clussvc.model.resources.resource_type import (
    PROPERTY_TRAITS,
    TYPE_TRAITS,
    PropertyInfo,
    TypeDeclaration,
    declaration_problem,
    for_level,
    without_traits,
)
from clussvc.model.resources.traits import Capability
from clussvc.resource_manager.known_types import find_type
from clussvc.resources.types.catalogue import built_in_declarations
from tests.unit.global_update.world import CREATE_CLUSTER, World

BUILT_IN = {info.name: info for info in built_in_declarations()}
QUICK_FROM_LEVEL_3 = {"Health Check", "Node Address"}
STORE = TypeDeclaration(
    name="Store", description="", package="store", private=(PropertyInfo(name="Wait", kind="D", unit="s"),)
)


def cluster_at(level):
    return World().do(replace(CREATE_CLUSTER, level=level, types=tuple(BUILT_IN.values())))


@pytest.mark.parametrize("name", _TRAITS)
def test_the_table_for_old_levels_agrees_with_the_declaration(name):
    declared = BUILT_IN[name]
    if name in QUICK_FROM_LEVEL_3:
        assert declared.capabilities[-1] is Capability.QUICK_RELEASE
        declared = replace(declared, capabilities=declared.capabilities[:-1])
    unlabelled = tuple(replace(known, label="") for known in declared.private)

    assert with_traits(without_traits(declared)) == replace(declared, private=unlabelled, api_version=0)


def test_no_trait_is_written_below_level_3():
    config = cluster_at(2).config
    update = RegisterType(declaration=for_level(BUILT_IN["IP Address"], 2))
    proposal = codec.encode_proposal(Proposal(request="r", proposer=1, at_ms=0, update=update))
    keys = {*PROPERTY_TRAITS, *TYPE_TRAITS} - {"level", "state"}  # Other objects have fields with these names.

    assert level_of(update) == 1
    for key in keys:
        assert bytes([0xA0 + len(key)]) + key.encode() not in codec.encode_config(config) + proposal
        assert f"'{key}':" not in repr(later_row(config))


def test_traits_need_level_3_and_survive_encoding():
    config = cluster_at(3).do(RegisterType(declaration=STORE)).config

    assert level_of(RegisterType(declaration=STORE)) == 3
    assert level_of(SetLevel(level=2, types=(STORE,))) == 3
    assert codec.decode_config(codec.encode_config(config)) == config


@pytest.mark.parametrize("level", [1, 2, 3])
def test_built_in_types_have_their_traits_at_every_level(level):
    info = find_type(cluster_at(level).config, "container")

    assert info.property_named("MemoryLimit").unit == "MiB"


def test_the_upgrade_stores_the_traits():
    world = cluster_at(2).do(RegisterType(declaration=for_level(STORE, 2)))
    world.do(SetLevel(level=3, types=tuple(BUILT_IN.values())), RegisterType(declaration=STORE))

    assert {known.name: known.declaration for known in world.config.types.values()} == {**BUILT_IN, "Store": STORE}


def test_changed_traits_need_a_new_version():
    world = cluster_at(3).do(RegisterType(declaration=STORE))

    assert world.send(RegisterType(declaration=replace(STORE, reloadable=True))).refusal.code == "type-refused"


def test_a_package_that_states_its_api_version_is_not_registered_without_its_traits():
    assert level_of(RegisterType(declaration=for_level(replace(STORE, api_version=1), 2))) == 3


@pytest.mark.parametrize(
    ("traits", "problem"),
    [
        ({"kind": "D", "unit": "seconds"}, "has the unit 'seconds'; use one of: ms, s,"),
        ({"kind": "S", "unit": "s"}, "must be of kind D"),
        ({"kind": "S", "state": True}, "has the state True"),
        ({"kind": "S", "syntax": "settings"}, "must be of kind M"),
        ({"kind": "M", "item_start": "("}, "not a regular expression"),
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
