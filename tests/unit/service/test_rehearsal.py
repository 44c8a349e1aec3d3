"""What a node says of resources that others have."""

from __future__ import annotations

import queue

import pytest

from clussvc.global_update.update import AssignGroup, CreateGroup, CreateResource, ReportUnready, SetResourceProperties
from clussvc.service.rehearsal import Rehearsal
from clussvc.service.type_inspector import TypeInspector
from tests.unit.global_update.test_types import newest
from tests.unit.global_update.world import APP, DISK, N1, N2, SQL, WEB


def program(identifier, name, group, line):
    return CreateResource(
        resource=identifier, name=name, type="Generic Application", group=group, private={"CommandLine": line}
    )


@pytest.fixture
def world():
    """NODE2 has SQL, whose program is nowhere; NODE1 has WEB."""
    world = newest().do(
        program(APP, "APP", SQL, "no-such-program --serve"),
        CreateGroup(group=WEB, name="WEB"),
        program(DISK, "SITE", WEB, "no-such-site"),
        AssignGroup(group=SQL, epoch=0, to=N2, because="a test"),
        AssignGroup(group=WEB, epoch=0, to=N1, because="a test"),
    )
    return world.do(SetResourceProperties(resource=APP, common={"PersistentState": "1"}))


@pytest.fixture
def told(world):
    """What NODE1 proposes, applied at once."""
    said, inspector = queue.Queue(), TypeInspector(patient=True)

    def execute(update):
        refusal = world.send(update).refusal
        said.put(update)
        return refusal

    rehearsal = Rehearsal(N1, ready=inspector.ready, config=lambda: world.config, execute=execute, pause_s=0)
    rehearsal.start()
    rehearsal.follow(world.config)
    yield rehearsal, said
    rehearsal.stop()
    inspector.close()


def test_a_missing_program_is_told_and_taken_back(world, told):
    rehearsal, said = told
    first = said.get(timeout=20)
    assert isinstance(first, ReportUnready) and set(first.resources) == {APP}, "what is here is not asked about"
    assert "no-such-program" in world.node(N1).unready[APP]

    world.do(SetResourceProperties(resource=APP, private={"CommandLine": "sleep 1000"}))
    rehearsal.follow(world.config)
    assert said.get(timeout=20) == ReportUnready(node=N1, resources={})
    assert world.node(N1).unready == {}
