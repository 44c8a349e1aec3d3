"""Multi-subnet groups on their owner: a name that needs one of three addresses, of which the node can have some."""

import pytest

from clussvc.model.facts.resources.details import IdleAlternative, StartFailed
from clussvc.model.facts.resources.readiness import NoInterfaceInSubnet
from clussvc.model.facts.resources.restarts import FailoverRequested, Replaced
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from tests.unit.groups.owner.test_sequencer import EPOCH, Bench, one

NO_SUBNET = StartFailed(failure=NoInterfaceInSubnet(address="192.0.2.1", host_prefix=32))
IDLE = (ResourceState.OFFLINE, IdleAlternative())


def make_bench(**of_addresses):
    name = one("name", "a", "b", "c", alternatives=(("a",), ("b",), ("c",)))
    addresses = [one(each, **{"restart_threshold": 0} | of_addresses.get(each, {})) for each in "abc"]
    bench = Bench(*addresses, name)
    bench.first_commands = bench.step()
    return bench


def lacks_subnet(bench, name):
    """Fail a start as the monitor does, and complete the termination. Return the commands after that."""
    bench.report(name, ResourceState.ONLINE_PENDING)
    report = ResourceReported(resource=ResourceId(name), epoch=EPOCH, state=ResourceState.FAILED, detail=NO_SUBNET)
    bench.sequencer.handle_report(report, bench.resources[name], bench.now_ms)
    commands = bench.step()
    commands.remove(f"terminate {name}")
    return commands + bench.offline(name)


def failovers(bench):
    return [each.resource for each in bench.last.failover_requests]


@pytest.fixture
def serving():
    bench = make_bench()
    assert bench.online("a") + lacks_subnet(bench, "b") + lacks_subnet(bench, "c") == ["online name"]
    bench.online("name")
    return bench


def test_foreign_addresses_are_offline_and_never_retried(serving):
    serving.now_ms += 3_600_000
    assert serving.step() == []
    assert not failovers(serving)
    for local in map(serving.sequencer.locals.get, "bc"):
        assert (local.reported_state, local.untold) == (IDLE, [])


def test_group_fails_over_when_the_local_address_fails(serving):
    assert serving.fails("a") == ["terminate name"]
    assert failovers(serving) == ["a"]


def test_group_stays_until_the_last_local_address_fails():
    bench = make_bench()
    lacks_subnet(bench, "c")
    bench.online("a", "b", "name")
    assert bench.fails("a") + bench.offline("a") == ["terminate a"]
    assert not failovers(bench)
    bench.fails("b")
    assert "b" in failovers(bench)


def test_group_leaves_a_node_without_any_of_the_subnets():
    bench = make_bench()
    for name in "abc":
        lacks_subnet(bench, name)
    assert bench.state("c") is ResourceState.FAILED
    lacks_subnet(bench, "a")
    lacks_subnet(bench, "b")
    assert failovers(bench) == ["a", "b", "c"]


def test_foreign_address_that_something_requires_fails():
    name = one("name", "a", "b", alternatives=(("a",), ("b",)))
    bench = Bench(one("a"), one("b", restart_threshold=0), name, one("server", "b"))
    bench.step()
    lacks_subnet(bench, "b")
    assert failovers(bench) == ["b"]


def test_alternative_does_not_start_outside_its_possible_owners():
    bench = make_bench(b={"possible_owners": (NodeId(2),)}, c={"possible_owners": (NodeId(3),)})
    assert bench.first_commands == ["online a"]
    assert bench.online("a") == ["online name"]
    assert bench.sequencer.locals["b"].reported_state == IDLE


def test_online_command_tries_foreign_addresses_again(serving):
    serving.change("b", online_ticket=1)
    assert serving.step() == ["online b"]


def test_address_that_never_ran_still_causes_a_failover():
    """An address is unproven until the group first comes to its subnet."""
    server = one("server", "a", "b", alternatives=(("a",), ("b",)))
    bench = Bench(one("a", restart_threshold=0, unproven=1), one("b"), server)
    bench.step()
    lacks_subnet(bench, "b")
    bench.fails("a")
    assert failovers(bench) == ["a"]


def test_stopped_resource_that_needs_a_foreign_address_does_not_disturb_the_group(serving):
    serving.resources["new"] = one("new", "a", "b", persistent_state=False)
    assert serving.step() == []
    assert serving.sequencer.locals["b"].reported_state == IDLE


def test_only_the_last_local_address_announces_a_failover():
    bench = make_bench()
    lacks_subnet(bench, "c")
    bench.online("a", "b", "name")
    bench.fails("a")
    bench.fails("b")
    spare, last = (bench.sequencer.locals[each] for each in "ab")
    assert Replaced.occurs_in(spare.detail) and Replaced.occurs_in(spare.untold[0].because)
    assert FailoverRequested.occurs_in(last.detail)
