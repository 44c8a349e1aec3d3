"""A new or just reconfigured resource that cannot start fails alone while its group serves."""

from __future__ import annotations

import pytest

from clussvc.groups.owner.unproven import CHANGED_ONLINE_MS
from clussvc.groups.resources.state_machine import STABLE_AFTER_MS
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from clussvc.state.updates import ResourcesStable, SetResourceProperties
from tests.unit.groups.owner.test_sequencer import EPOCH, Bench, one
from tests.unit.state.world import APP, SQL, resource, three_nodes


def running(*resources) -> Bench:
    bench = Bench(*resources)
    bench.step()
    bench.online(*(each.id for each in resources))
    return bench


def add(bench: Bench, *needs: str, **fields) -> None:
    bench.resources["new"] = one("new", *needs, restart_threshold=0, **fields)
    assert bench.step() == ["online new"]


def fails_over(bench: Bench) -> bool:
    return bool(bench.last.failover_requests)


@pytest.mark.parametrize("mark", [0, 5], ids=["mark not applied yet", "marked"])
@pytest.mark.parametrize("needs", [(), ("server",)])
def test_a_resource_added_to_a_running_group_fails_alone(mark, needs):
    bench = running(one("server"))
    add(bench, *needs, unproven=mark)
    bench.fails("new")
    assert not fails_over(bench)
    assert "is new or changed and has not run yet" in bench.sequencer.locals["new"].detail
    assert bench.state("server") is ResourceState.ONLINE


def test_unproven_resource_also_fails_alone_on_the_next_owner():
    bench = Bench(one("server"), one("new", unproven=5, restart_threshold=0))
    bench.step()
    bench.fails("new")
    assert not fails_over(bench)


@pytest.mark.parametrize(
    ("after_ms", "exited", "moves"), [(50, True, False), (50, False, True), (STABLE_AFTER_MS, True, True)]
)
def test_a_program_that_exits_at_once_has_not_started(after_ms, exited, moves):
    bench = running(one("server"))
    add(bench, unproven=5)
    bench.online("new")
    bench.now_ms += after_ms
    report = ResourceReported(resource="new", epoch=EPOCH, state=ResourceState.FAILED, exited=exited)
    bench.sequencer.handle_report(report, bench.resources["new"], bench.now_ms)
    bench.step()
    assert fails_over(bench) == moves
    assert bench.last.stable == ({"new": 5} if moves else {})


def test_a_new_group_that_is_started_as_a_whole_tries_other_nodes():
    bench = Bench(one("server", unproven=4), one("new", "server", unproven=5, restart_threshold=0))
    bench.step()
    bench.online("server")
    bench.fails("new")
    assert fails_over(bench)


@pytest.mark.parametrize(
    ("other", "after_ms", "moves"),
    [("File Share", 0, False), ("File Share", CHANGED_ONLINE_MS, True), ("IP Address", 0, True)],
)
def test_a_changed_resource_fails_alone_while_the_change_is_recent_and_others_serve(other, after_ms, moves):
    bench = running(one("other", type=other), one("app", restart_threshold=1))
    bench.change("app", unproven=9)
    bench.step()
    bench.now_ms += after_ms
    bench.step()
    bench.fails("app")
    assert bench.offline("app") == ["online app"]
    bench.fails("app")
    assert fails_over(bench) == moves


def test_the_proof_is_reported_once():
    bench = running(one("app", unproven=5))
    assert (bench.last.stable, bench.last.next_ms) == ({}, bench.now_ms + STABLE_AFTER_MS)
    bench.now_ms += STABLE_AFTER_MS
    bench.step()
    assert bench.last.stable == {"app": 5}
    bench.step()
    assert bench.last.stable == {}


def test_apply_marks_created_and_changed_resources():
    world = three_nodes()
    world.do(ResourcesStable(changes={APP: world.resource(APP).unproven}))
    world.do(resource("new", SQL), SetResourceProperties(resource=APP, private={"CommandLine": "a"}, because="itself"))
    assert (bool(world.resource("new").unproven), world.resource(APP).unproven) == (True, 0)
    first = world.do(SetResourceProperties(resource=APP, private={"CommandLine": "b"})).resource(APP).unproven
    world.do(SetResourceProperties(resource=APP, private={"CommandLine": "c"}), ResourcesStable(changes={APP: first}))
    second = world.resource(APP).unproven
    assert second
    assert world.do(ResourcesStable(changes={APP: second})).resource(APP).unproven == 0
