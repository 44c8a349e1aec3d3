"""The parts of an expected outage, and what the prediction admits that it does not know."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.prediction import expected_outages
from clussvc.diagnostics.rules.recovery_problems import recovery_problems, wait_findings
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.facts.replicas.statuses import ReplicaLag, Streaming
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.resources.starts import MEASURED_DELAY, StartRecord
from clussvc.model.states import ResourceState
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.apply.resource_types import with_types
from clussvc.state.result import with_node
from tests.unit.groups.samples import BUILT_IN_TYPES

NODE = {"addresses": ("192.0.2.1",), "port": 1, "up": True, "voter": True, "joining": False}
GROUP = Group(id="g", name="G", owner=1, epoch=1, released=False, failover_delay_s=MEASURED_DELAY)
UNCHECKED = StartRecord(latest_ms=5, proves_readiness=False)


def resource(name, start_ms, *providers, kind="Generic Application", **fields):
    online = Resource(id=name, name=name, type=kind, group="g", persistent_state=True, state=ResourceState.ONLINE)
    return replace(online, **{"depends_on": providers, "start": StartRecord(latest_ms=start_ms), **fields})


def cluster(*resources, **fields):
    config = Config(
        cluster="c",
        name="C",
        types=BUILT_IN_TYPES,
        level=LEVEL_MAX,
        nodes={number: Node(id=number, name=f"N{number}", **NODE) for number in (1, 2, 3)},
        groups={"g": replace(GROUP, **fields)},
        resources={member.id: member for member in resources},
    )
    return with_types(config, built_in_declarations())


def outage(config):
    return expected_outages(config, [config.groups["g"]], 0)["g"]


def findings(config):
    snapshot = Snapshot(config=config, view=None, now_ms=0)
    return {problem.code: problem for problem in (*recovery_problems(snapshot), *wait_findings(snapshot))}


def test_the_start_is_the_longest_chain_of_what_clients_need():
    config = cluster(
        resource("disk", 1_000),
        resource("address", 300),
        resource("server", 2_000, "disk", "address"),
        resource("name", 9_000, "address", kind="Network Name"),
        resource("stopped", 9_000, persistent_state=False),
    )

    assert (outage(config).start_ms, outage(config).total_ms) == (3_000, 6_000)


@pytest.mark.parametrize(
    ("start_ms", "fields", "silence_ms", "reason"),
    [
        (1_000, {}, 811, "cheap"),
        (20_000, {}, 8_500, "limit"),
        (20_000, {"failover_delay_s": 0}, 811, "set"),
        (50, {"failover_delay_s": 20, "recovery_time_ms": 1_000}, 20_811, "set"),
        (20_000, {"recovery_time_ms": 25_000}, 2_700, "recovery-time"),
        (20_000, {"recovery_time_ms": 5_000}, 811, "recovery-time"),
        (20_000, {"suspend_timeout_s": 3}, 3_000, "suspend-timeout"),
        (20_000, {"suspend_timeout_s": 0}, 811, "not-suspendable"),
    ],
)
def test_each_wait_has_its_reason(start_ms, fields, silence_ms, reason):
    expected = outage(cluster(resource("app", start_ms), **fields))

    assert (expected.detection_ms + expected.wait_ms, expected.wait_reason) == (silence_ms, reason)


def test_a_replica_replays_its_backlog_during_the_wait():
    behind = ReplicaStatus(node="N2", fitness=1, words=ReplicaLag(connection=Streaming(), backlog_ms=30_000))
    config = cluster(resource("db", 200, in_step=(1, 2), standings=(behind,)), recovery_time_ms=20_000)

    assert (outage(config).backlog_ms, outage(config).total_ms) == (21_500, 30_200)
    assert "speed up the replica" in findings(config)["recovery-time-missed"].next_step


def test_a_program_is_unknown_until_something_checks_it():
    program = resource("app", 0, start=UNCHECKED)
    config = cluster(program, recovery_time_ms=5_000)

    assert "at least" in outage(config).text
    assert findings(config).keys() == {"recovery-time-unknown", "failover-cost-unknown"}
    assert findings(cluster(program, resource("check", 900, "app", kind="Health Check"))) == {}


def test_a_group_that_cannot_fail_over_misses_any_recovery_time():
    pinned = cluster(resource("app", 50, possible_owners=(1,)), recovery_time_ms=60_000)
    free = cluster(resource("app", 50), recovery_time_ms=60_000)
    last_majority = with_node(free, replace(free.nodes[3], up=False))

    assert findings(free) == {}
    assert "possible owner" in findings(pinned)["recovery-time-missed"].cause
    assert "quorum" in findings(last_majority)["recovery-time-missed"].cause
