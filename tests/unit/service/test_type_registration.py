"""Type registration: what a node reports about its resource types on becoming a member and when types change."""

from __future__ import annotations

import queue
from dataclasses import replace

import pytest

from clussvc.resources.catalogue import built_in_declarations
from clussvc.service.resource_types.registration import TypeRegistrar
from clussvc.state.updates import RegisterType, ReportMissingTypes
from tests.unit.state.apply.test_resource_types import MARKER, newest
from tests.unit.state.world import N1

BUILT_IN = built_in_declarations()


@pytest.fixture
def told():
    """Factory for registrars. Their proposals are applied to the given world and put into a queue."""
    keepers = []

    def start(world, installed):
        said = queue.Queue()

        def execute(update):
            refusal = world.send(update).refusal
            said.put(update)
            return refusal

        keeper = TypeRegistrar(N1, installed=lambda: (installed, {}), config=lambda: world.config, execute=execute)
        keepers.append(keeper)
        keeper.start()
        keeper.update_config(world.config)
        return keeper, said

    yield start
    for keeper in keepers:
        keeper.stop()


def test_missing_types_are_reported_until_they_are_installed(told):
    world = newest(MARKER)
    _, said = told(world, BUILT_IN)
    assert said.get(timeout=10) == ReportMissingTypes(node=N1, types=("marker file",))

    _, said = told(world, (*BUILT_IN, MARKER))
    assert said.get(timeout=10) == ReportMissingTypes(node=N1, types=())
    assert world.node(N1).lacking == ()


def test_newer_and_new_built_in_types_are_registered(told):
    world = newest()
    newer = replace(BUILT_IN[0], version=BUILT_IN[0].version + 1, description="newer")
    new = replace(BUILT_IN[1], name="Brand New")
    _, said = told(world, (newer, *BUILT_IN[1:], new, MARKER))

    expected = [RegisterType(declaration=info) for info in (newer, new)]
    assert [said.get(timeout=10), said.get(timeout=10)] == expected
    assert "marker file" not in world.config.types, "a package's type is registered by an administrator"


def test_a_package_that_is_stored_without_traits_gets_them(told):
    world, with_traits = newest(MARKER), replace(MARKER, reloadable=True)
    _, said = told(world, (*BUILT_IN, with_traits))

    assert said.get(timeout=10) == RegisterType(declaration=with_traits)
