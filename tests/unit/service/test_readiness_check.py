"""The readiness check: what a node reports about resources that run on other nodes."""

from __future__ import annotations

import queue
from dataclasses import replace

import pytest

from clussvc.groups.providers import readiness_values
from clussvc.model.objects.networks import Interface
from clussvc.model.states import ResourceState
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.service.resource_types.readiness_check import ReadinessChecker
from clussvc.state.updates import AssignGroup, CreateGroup, CreateResource, ReportUnready, SetResourceProperties
from tests.unit.state.apply.test_resource_types import newest
from tests.unit.state.world import APP, DISK, N1, N2, SQL, WEB


def program(identifier, name, group, line):
    return CreateResource(
        resource=identifier, name=name, type="Generic Application", group=group, private={"CommandLine": line}
    )


@pytest.fixture
def world():
    """NODE2 owns SQL, whose program is not installed anywhere. NODE1 owns WEB."""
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
    """NODE1's readiness checker, and a queue of its proposals, which are applied at once."""
    said, inspector = queue.Queue(), TypeInspector(background=True)

    def execute(update):
        refusal = world.send(update).refusal
        said.put(update)
        return refusal

    rehearsal = ReadinessChecker(N1, ready=inspector.ready, config=lambda: world.config, execute=execute, pause_s=0)
    rehearsal.start()
    rehearsal.update_config(world.config)
    yield rehearsal, said
    rehearsal.stop()
    inspector.close()


def test_the_directory_of_a_confined_server_is_resolved_against_its_disk():
    disk = {"Disk": "/dev/sdb", "MountPoint": "/srv/P/"}
    world = newest().do(
        CreateResource(resource=DISK, name="D", type="Physical Disk", group=SQL, private=disk),
        CreateResource(resource=APP, name="P", type="Print Spooler", group=SQL, private={}),
    )
    spooler = world.config.resources[APP]
    assert "DefaultSpoolDirectory" not in readiness_values(world.config, spooler, N1)
    spooler = replace(spooler, depends_on=(DISK,))
    assert "/srv/P/spool" == readiness_values(world.config, spooler, N1)["DefaultSpoolDirectory"]


def test_a_missing_program_is_reported_until_it_is_fixed(world, told):
    rehearsal, said = told
    first = said.get(timeout=20)
    assert isinstance(first, ReportUnready) and set(first.resources) == {APP}, "what is here is not asked about"
    assert "no-such-program" in world.node(N1).unready[APP]

    world.do(SetResourceProperties(resource=APP, private={"CommandLine": "sleep 1000"}))
    rehearsal.update_config(world.config)
    assert said.get(timeout=20) == ReportUnready(node=N1, resources={})
    assert world.node(N1).unready == {}


@pytest.mark.parametrize(
    ("state", "fixed", "unready"),
    [
        (ResourceState.FAILED, False, True),
        (ResourceState.OFFLINE, False, True),
        (ResourceState.ONLINE_PENDING, True, True),
        (ResourceState.FAILED, True, False),
        (ResourceState.ONLINE, False, False),
    ],
)
def test_a_node_does_not_become_ready_merely_by_receiving_the_group(world, state, fixed, unready):
    world.do(ReportUnready(node=N1, resources={APP: "no program"}))
    config = world.config
    world.config = replace(
        config,
        groups={**config.groups, SQL: replace(config.groups[SQL], owner=N1)},
        resources={**config.resources, APP: replace(config.resources[APP], state=state)},
    )
    checker = ReadinessChecker(
        N1,
        ready=lambda questions: [() if fixed else ("no program",) for _ in questions],
        config=lambda: world.config,
        execute=lambda update: world.send(update).refusal,
    )
    checker._round(world.config)
    assert world.node(N1).unready == ({APP: "no program"} if unready else {})


def test_a_group_that_arrives_during_the_check_is_not_reported_for_its_own_port(world):
    def ready(questions):
        group = world.config.groups[SQL]
        arrived = replace(group, owner=N1, epoch=group.epoch + 1)
        world.config = replace(world.config, groups={**world.config.groups, SQL: arrived})
        return [("port 80 is taken",) for _ in questions]

    checker = ReadinessChecker(
        N1, ready=ready, config=lambda: world.config, execute=lambda update: world.send(update).refusal
    )
    checker._round(world.config)
    assert {} == world.node(N1).unready


def test_a_reconnected_link_is_checked_without_the_usual_delay(world):
    def set_link(trouble):
        node = replace(world.node(N1), interfaces=(Interface(position=0, address="10.0.0.1", trouble=trouble),))
        world.config = replace(world.config, nodes={**world.config.nodes, N1: node})

    def execute(update):
        refusal = world.send(update).refusal
        said.put(update)
        return refusal

    def ready(questions):
        trouble = world.node(N1).interfaces[0].trouble
        return [(trouble,) if trouble else () for _ in questions]

    said = queue.Queue()
    checker = ReadinessChecker(N1, ready=ready, config=lambda: world.config, execute=execute, pause_s=600)
    set_link("eth0 is down")
    checker.start()
    try:
        checker.check_now()
        assert said.get(timeout=20).resources == {APP: "eth0 is down"}
        set_link("")
        checker.update_config(world.config)
        assert said.get(timeout=20).resources == {}
    finally:
        checker.stop()


def test_a_long_reason_is_cut_between_words(world):
    checker = ReadinessChecker(
        N1,
        ready=lambda questions: [("delivers " * 50,) for _ in questions],
        config=lambda: world.config,
        execute=lambda update: world.send(update).refusal,
    )
    checker._round(world.config)
    assert world.node(N1).unready[APP].endswith(" delivers [...]")
