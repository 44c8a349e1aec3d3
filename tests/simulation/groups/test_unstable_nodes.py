"""Nodes that hold no lease or keep losing it: what status reports, and where groups go."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import replace

import pytest

from clussvc.core.outage import OutageTracker
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.explain import present
from clussvc.diagnostics.history.incidents import node_incidents
from clussvc.diagnostics.status.tolerance import tolerance_obstacle
from clussvc.groups import stability
from clussvc.groups.planning import optional_moves
from clussvc.groups.planning.rebalance import rebalance
from clussvc.groups.stability import unstable_nodes
from clussvc.model.outages.interruptions import DEGRADED_MS, InterruptionKind
from clussvc.model.settings import LAN, VM
from clussvc.quorum.membership.heartbeat import HeartbeatTable
from clussvc.state.apply.outages import interruptions
from clussvc.state.updates import (
    ClearInterruptions,
    OfflineGroup,
    SetGroupProperties,
    SetPreferredOwners,
)
from tests.simulation.components.scheduler import WALL_START_MS
from tests.simulation.mutations.base import broken_by
from tests.simulation.outages.table import recorded_outages
from tests.simulation.world import World

NAMES = ("n1", "n2", "n3")


@contextmanager
def cluster(nodes=3, timing=LAN, **properties):
    """Yield a cluster and its group WEB, which runs on n1."""
    with World(nodes=nodes, seed=1, timing=timing, log="raft") as world:
        world.form()
        group = world.make_group("WEB", {"app": []}, on="n1")
        assert world.do(SetGroupProperties(group=group, common={"FailoverDelay": 0, **properties})) is None
        world.run_until(lambda: world.online_on(group) == "n1")
        world.run_for(1_000)
        yield world, group


def status(world, name, later_ms=0):
    machine = world.node(name)
    return Assessment(machine.config, machine.core.view(machine.clock.now_ms), machine.clock.wall_ms + later_ms)


def problems(world, name, later_ms=0):
    return [(problem.code, problem.node) for problem in status(world, name, later_ms).problems]


def recover(world):
    world.run_for(500)
    world.run_until(lambda: len(world.members()) == len(world.nodes))
    world.run_for(2_500)


def pause(world, *names, times=3):
    for _ in range(times):
        for name in names:
            world.suspend(name)
        world.run_for(2_000)
        for name in names:
            world.resume(name)
            world.run_for(30)
        recover(world)


def ignore_acknowledgements(monkeypatch, world, *names):
    """Let these nodes send and receive heartbeats, but get no lease from them."""
    tables = [world.node(name).core._context.table for name in names]
    record = HeartbeatTable.record

    def without_lease(table, received):
        return record(table, replace(received, acknowledged_ms=None) if table in tables else received)

    monkeypatch.setattr(HeartbeatTable, "record", without_lease)


def test_a_node_that_is_heard_but_gets_no_lease_degrades_the_cluster(monkeypatch):
    with cluster() as (world, group):
        assert world.do(OfflineGroup(group=group)) is None
        assert world.leader == 1  # A coordinator with a lease would exclude the others.
        ignore_acknowledgements(monkeypatch, world, "n1", "n2")
        world.run_for(22_000)

        assert problems(world, "n3") == [("node-without-lease", "n1"), ("node-without-lease", "n2")]
        assert "n2 holds no lease." in tolerance_obstacle(status(world, "n3")).because


def test_ties_that_a_witness_keeps_deciding_degrade_the_cluster(monkeypatch):
    with cluster(nodes=2) as (world, _):
        world.choose_witness()
        ignore_acknowledgements(monkeypatch, world, "n1")
        world.run_for(25_000)

        for _ in range(20):
            world.run_for(300)
            for name in ("n1", "n2"):
                codes = {code for code, _ in problems(world, name)}
                assert codes & {"node-unstable", "quorum-unstable", "no-quorum", "not-a-member"}


def mute(world):
    world.cut_one_way("n1", "n2")
    world.cut_one_way("n1", "n3")
    world.run_for(4_000)
    world.heal()


def crash(world):
    world.crash("n1")
    world.run_for(2_000)
    world.start("n1")


@pytest.mark.parametrize(("fault", "cause"), [(mute, "lost its lease 3 times"), (crash, "crashed 3 times")])
def test_every_node_remembers_repeated_losses_until_they_expire_or_are_cleared(fault, cause):
    with cluster() as (world, _):
        for _ in range(3):
            assert problems(world, "n2") == []
            fault(world)
            recover(world)

        for name in NAMES:
            assert problems(world, name) == [("node-unstable", "n1")]
            assert cause in status(world, name).problems[0].cause
            assert tolerance_obstacle(status(world, name)) is not None
            assert problems(world, name, DEGRADED_MS) == []
        assert world.do(ClearInterruptions(node=world.node("n1").id), on="n2") is None
        assert problems(world, "n2") == []


def test_planned_stops_count_against_nobody_even_if_they_cost_quorum():
    with cluster() as (world, _):
        for name in ("n1", "n2"):
            world.stop_service(name)
            world.run_for(4_000)
        assert not world.members()
        world.start("n1", "n2")
        recover(world)

        assert [node.interruptions for node in world.config.nodes.values()] == [(), (), ()]


def test_pauses_of_all_machines_count_against_no_node():
    with cluster() as (world, _):
        pause(world, *NAMES)

        assert unstable_nodes(world.config) == {}
        assert problems(world, "n2") == [("quorum-unstable", "")]
        advised = status(world, "n2").problems[0].next_action.values["node"]
        assert world.do(ClearInterruptions(node=world.node(advised).id), on="n2") is None
        assert problems(world, "n2") == []


def test_the_pauses_of_one_of_two_nodes_do_not_count_against_its_peer():
    with cluster(nodes=2) as (world, _):
        pause(world, "n1")

        assert problems(world, "n2") == [("node-unstable", "n1")]


def test_pauses_that_the_lease_tolerates_affect_placement_but_not_health():
    with cluster(timing=VM) as (world, group):
        pause(world, *NAMES)
        pause(world, "n1")

        assert list(unstable_nodes(world.config)) == [1]
        assert (problems(world, "n2"), world.online_on(group)) == ([], "n1")
        assert "is avoided until" in str(list(present.describe_node(status(world, "n2"), world.config.nodes[1])))
        (move,) = rebalance(world.config, now_ms=world.node("n1").clock.wall_ms)
        assert "n1 has stalled 3 times" in move.because


def moves(world):
    return sum((entry.record.name, entry.record.object) == ("group.moved", "WEB") for entry in world.status.events)


def test_recurring_pauses_end_the_failbacks_until_the_series_expires():
    with cluster(AutoFailbackType=1, FailbackDelay=0) as (world, group):
        assert world.do(SetPreferredOwners(group=group, nodes=(1, 2))) is None
        pause(world, "n1")
        before = moves(world)
        pause(world, "n1")

        assert moves(world) - before <= 1
        assert world.online_on(group) == "n2"
        with broken_by((stability, "SERIES_GAP_MS", 10_000))():
            pause(world, "n1", times=1)
            assert world.online_on(group) == "n2"
            world.run_until(lambda: world.online_on(group) == "n1", limit_ms=10_000)


def test_a_suspended_group_still_resumes_on_its_unstable_owner():
    with cluster(FailoverDelay=10) as (world, group):
        before = moves(world)
        pause(world, "n1", times=4)

        assert list(unstable_nodes(world.config)) == [1]
        assert (world.online_on(group), moves(world)) == ("n1", before)
        assert sum(entry.record.name == "group.resumed" for entry in world.status.events) == 4


def test_the_incidents_show_pauses_suspensions_failovers_and_stops():
    with cluster(FailoverDelay=2) as (world, group):
        paused_ms = world.now_ms
        pause(world, "n1", times=1)
        mute(world)
        recover(world)
        world.stop_service(world.online_on(group))
        world.run_for(3_000)

        events = [replace(entry, at_ms=WALL_START_MS + entry.at_ms) for entry in world.status.events]
        period = WALL_START_MS + paused_ms, WALL_START_MS + world.now_ms
        first, *others = node_incidents(world.config, recorded_outages(world), events, *period)

        assert [incident.kind for incident in first.incidents] == [
            "pause",
            "suspension",
            "outage",
            "suspension",
            "failover",
        ]
        assert first.incidents[0].began_ms == pytest.approx(period[0], abs=200)
        assert first.incidents[1].groups == ("WEB",)
        assert [incident.kind for node in others for incident in node.incidents] == ["stop"]


MUTATIONS = {
    "failback to an unstable node": (
        (optional_moves, "_instability", lambda *_: None),
        test_recurring_pauses_end_the_failbacks_until_the_series_expires,
    ),
    "shared pauses count": (
        (interruptions, "_is_shared", lambda *_: False),
        test_pauses_of_all_machines_count_against_no_node,
    ),
    "planned stops count": (
        (OutageTracker, "_kind_of_loss", lambda *_, **__: InterruptionKind.LEASE_LOSS),
        test_planned_stops_count_against_nobody_even_if_they_cost_quorum,
    ),
}


@pytest.mark.parametrize(("change", "story"), MUTATIONS.values(), ids=MUTATIONS)
def test_mutation_is_detected(change, story):
    with broken_by(change)(), pytest.raises(AssertionError):
        story()
