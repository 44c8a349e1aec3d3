"""The fence devices of release 0.2.0 stay fallbacks, but only if no later release has run in the cluster."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.global_update.updates import CreateFenceDevice, RegisterType, SetNodeProperties
from clussvc.membership.fence_levels import fence_levels
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import RegisteredType, TypeFault
from clussvc.resources.types.catalogue import built_in_declarations
from clussvc.service.resource_types.registration import TypeRegistrar
from tests.unit.global_update.apply.test_resource_types import MARKER, newest
from tests.unit.global_update.world import N1

SCRIPT = next(each for each in built_in_declarations() if each.name == "Generic Script")


def device(name, order=100):
    return CreateFenceDevice(device=name, name=name, node=N1, agent="fence_apc", common={"Order": order})


def old_world(*orders):
    world = newest()
    types = {"generic script": RegisteredType(declaration=replace(SCRIPT, version=1))}
    world.config = replace(world.config, level=1, types=types)
    for name, order in zip("ZYXW", orders, strict=False):
        assert world.send(device(name, order)).refusal is None
    return world


def registrar(world, **overrides):
    defaults = {
        "installed": lambda: ((SCRIPT,), {}),
        "config": lambda: world.config,
        "execute": lambda update: world.send(update).refusal,
    }
    made = TypeRegistrar(N1, **(defaults | overrides))
    made.update_config(world.config)
    return made


def levels(world):
    return ["".join(each.name for each in level) for level in fence_levels(world.config, N1)]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ((100, 100, 200), [100, 101, 200]),
        ((101, 100, 100), [102, 100, 101]),
        ((999, 1000, 1000), [998, 999, 1000]),
        ((0, 5), [0, 5]),
    ],
)
def test_fallbacks_keep_their_sequence(before, after):
    world = old_world(*before)
    assert registrar(world)._reconcile()
    assert after == [each.order for each in world.config.fence_devices.values()]


@pytest.mark.parametrize(
    "doubt",
    [
        RegisterType(declaration=SCRIPT),
        RegisterType(declaration=MARKER),
        SetNodeProperties(node=N1, private={"fencetogether": "Z,Y"}),
    ],
)
def test_nothing_changes_without_proof(doubt):
    world = old_world(100, 100)
    assert world.send(doubt).refusal is None
    registrar(world)._reconcile()
    assert ["ZY"] == levels(world)


@pytest.mark.parametrize(
    "installed", [((SCRIPT, MARKER), {}), ((SCRIPT,), {"marker": TypeFault(reason="hangs", remedy="")})]
)
def test_a_type_package_may_have_kept_a_later_release_from_registering(installed):
    world = old_world(100, 100)
    registrar(world, installed=lambda: installed)._reconcile()
    assert ["ZY"] == levels(world)


def test_a_stale_configuration_is_no_proof():
    world = old_world(100, 100)
    stale = world.config
    late = registrar(world, config=lambda: stale)
    world.send(RegisterType(declaration=SCRIPT))
    late._reconcile()
    assert ["ZY"] == levels(world)


def test_a_device_created_since_this_release_started_is_no_fallback():
    world = old_world(100)
    started = registrar(world)
    world.send(device("B"))
    started._reconcile()
    assert ["ZB"] == levels(world)


def test_the_proof_is_kept_during_an_election():
    world = old_world(100, 100)
    refusals = [Report(code="no-quorum", status=5050, message="")]
    retrying = registrar(world, execute=lambda update: refusals.pop() if refusals else world.send(update).refusal)
    assert not retrying._reconcile()
    assert retrying._reconcile()
    assert ["Z", "Y"] == levels(world)
