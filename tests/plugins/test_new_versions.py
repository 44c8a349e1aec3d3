"""A version of a type under which stored values would be invalid, or mean something else, is not used."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from clussvc.model.resources.resource_type import PropertyInfo, TypeFault
from clussvc.state.checks import eligibility
from clussvc.state.instances import possible_nodes
from clussvc.state.updates import RegisterType, SetResourceProperties
from tests.plugins.test_faulty_packages import declared, registrar_of, status, world_with
from tests.unit.state.world import N1

SIZE = PropertyInfo(name="Size", kind="D", unit="MiB")
KEY = PropertyInfo(name="Key", kind="S", secret=True)
STORE = declared("Store", private=(SIZE, KEY), api_version=1, version=2)
INCOMPATIBLE = {
    "another kind": (SIZE, replace(KEY, kind="D")),
    "range": (replace(SIZE, maximum=64), KEY),
    "KiB": (replace(SIZE, unit="KiB"), KEY),
    "leaves out": (KEY,),
    "requires Port": (SIZE, KEY, PropertyInfo(name="Port", kind="D", required=True)),
    "secret": (SIZE, replace(KEY, secret=False)),
}


@pytest.fixture
def world():
    return world_with(STORE).do(SetResourceProperties(resource="Store 1", private={"Size": 128, "Key": "hunter2"}))


def install(world, *types, broken=None):
    assert registrar_of(world, SimpleNamespace(installed=lambda _: (types, broken or {})))._reconcile()
    return world.config.types["store"].declaration


@pytest.mark.parametrize("reason", INCOMPATIBLE)
def test_it_is_not_registered_and_its_node_gets_no_group(world, reason):
    new = replace(STORE, version=3, private=INCOMPATIBLE[reason])

    assert STORE == install(world, new)

    said = status(world.config)["Store"]
    assert reason in said and "'Store 1'" in said and "install version 2" in said and "hunter2" not in said
    assert (reason == "secret") == (N1 in possible_nodes(world.config, "Store"))
    assert "type-refused" == world.send(RegisterType(declaration=new)).refusal.code


def test_it_is_registered_once_the_value_is_reset(world):
    new = replace(STORE, version=3, private=INCOMPATIBLE["KiB"])
    install(world, new)
    world.do(SetResourceProperties(resource="Store 1", private={"Size": None}))

    assert new == install(world, new)
    assert not status(world.config) and N1 in possible_nodes(world.config, "Store")


@pytest.mark.parametrize(("private", "is_usable"), [((KEY,), False), (INCOMPATIBLE["secret"], True)])
def test_an_older_version_is_used_only_if_it_can_run_the_resources(world, private, is_usable):
    install(world, replace(STORE, version=1, private=private))

    assert is_usable == (N1 in possible_nodes(world.config, "Store"))


def test_a_refused_move_has_the_reason(world):
    install(world, broken={"store": TypeFault(reason="cannot be loaded: SyntaxError", remedy="fix it")})

    refusal = eligibility.check_possible_owner(world.config, world.config.groups["Store"], N1)

    assert "SyntaxError" in refusal.message and "not installed" not in refusal.message
