"""What a node says of its resource types when it becomes a member, and when the cluster learns of others."""

from __future__ import annotations

import queue
from dataclasses import replace

import pytest

from clussvc.global_update.update import RegisterType, ReportLacking
from clussvc.resources.types.catalogue import built_in_declarations
from clussvc.service.type_keeper import TypeKeeper
from tests.unit.global_update.test_types import MARKER, newest
from tests.unit.global_update.world import N1

BUILT_IN = built_in_declarations()


@pytest.fixture
def told():
    """Keepers are given what is installed and a world; what they propose is applied there and comes out here."""
    keepers = []

    def start(world, installed):
        said = queue.Queue()

        def execute(update):
            refusal = world.send(update).refusal
            said.put(update)
            return refusal

        keeper = TypeKeeper(N1, installed=lambda: (installed, {}), config=lambda: world.config, execute=execute)
        keepers.append(keeper)
        keeper.start()
        keeper.follow(world.config)
        return keeper, said

    yield start
    for keeper in keepers:
        keeper.stop()


def test_it_tells_what_it_lacks_and_takes_it_back(told):
    world = newest(MARKER)
    _, said = told(world, BUILT_IN)
    assert said.get(timeout=10) == ReportLacking(node=N1, types=("marker file",))

    _, said = told(world, (*BUILT_IN, MARKER))
    assert said.get(timeout=10) == ReportLacking(node=N1, types=())
    assert world.node(N1).lacking == ()


def test_it_brings_newer_and_missing_declarations_of_the_product(told):
    world = newest()
    newer = replace(BUILT_IN[0], version=BUILT_IN[0].version + 1, description="newer")
    new = replace(BUILT_IN[1], name="Brand New")
    _, said = told(world, (newer, *BUILT_IN[1:], new, MARKER))

    assert [said.get(timeout=10), said.get(timeout=10)] == [RegisterType(declaration=each) for each in (newer, new)]
    assert "marker file" not in world.config.types, "a package's type is registered by an administrator"
