"""Slow and full data directories that stay so, on the real Raft log, and the mutations that these scenarios catch."""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial

import pytest

from clussvc.consensus.raft.protocol import elections
from clussvc.consensus.raft.protocol.sync_times import SyncTimes
from clussvc.core import health, links, node
from clussvc.core.events import CommandArrived, WitnessChecked
from clussvc.core.timing import TimingMonitor
from clussvc.diagnostics.assessment import Assessment
from clussvc.model.records import Author
from clussvc.model.settings import find_profile
from clussvc.quorum.membership.links.working_set import find_handover
from clussvc.state.updates import Batch, CreateGroup, SetClusterProperties, SetGroupProperties
from tests.simulation.mutations.base import broken_by
from tests.simulation.test_node_health import move, online
from tests.simulation.world import World

ALL = "n1 n2 n3"
CHANGE = CreateGroup(group="g-new", name="new")


@contextmanager
def cluster(owner="n1", *, nodes=3, profile="auto", log="raft", **options):
    """Yield a world that n1 coordinates, at the shortest lease of ``auto`` where that applies, and a running group."""
    with World(nodes=nodes, seed=1, log=log, timing=find_profile(profile), **options) as world:
        world.form()
        group = online(world, owner)
        if nodes == 2:
            world.choose_witness()
        elif (profile, log) == ("auto", "raft"):
            assert world.do(SetClusterProperties(common={"TimingQuietPeriod": 1})) is None
            world.run_until(lambda: world.timing.lease_ms == 200)
            assert world.do(SetClusterProperties(common={"TimingQuietPeriod": 300})) is None
        world.run_for(1_000)
        assert world.leader == 1
        yield world, group


def set_disks(world, names, **state):
    for name in names.split():
        vars(world.node(name).disk).update(state)


def problems(world, name):
    machine = world.node(name)
    return Assessment(machine.config, machine.core.view(machine.clock.now_ms), machine.clock.wall_ms).problems


def assert_reported(world, code, names):
    for name in ALL.split():
        assert [(each.code, each.node) for each in problems(world, name)] == [(code, each) for each in names.split()]


def administer(world, update):
    request = world.new_request()
    world.checker.command_sent(request)
    world.post(world.node("n2"), CommandArrived(request=request, update=update, author=Author(who="alice")))
    world.run_until(lambda: request in world.replies)
    return world.replies[request]


def fail_over(world, group, owner, *, extra_ms):
    world.crash(owner)
    world.run_until(lambda: world.running_on(group), limit_ms=world.timing.down_after_ms() + extra_ms)
    world.run_until(lambda: world.online_on(group))


@pytest.mark.parametrize(
    ("nodes", "profile", "slow", "sync_ms", "owner"),
    [
        (3, "auto", ALL, 150, "n1"),
        (3, "auto", ALL, 400, "n1"),
        (3, "auto", "n3", 400, "n2"),
        (3, "fast", ALL, 400, "n1"),
        (3, "lan", ALL, 3_000, "n1"),
        (2, "lan", "n1 n2", 1_000, "n1"),
        (5, "lan", "n3 n4 n5", 1_000, "n1"),
    ],
)
def test_suddenly_slow_disks_delay_a_failover_by_a_few_syncs(nodes, profile, slow, sync_ms, owner):
    with cluster(owner, nodes=nodes, profile=profile) as (world, group):
        set_disks(world, slow, sync_ms=sync_ms)
        fail_over(world, group, owner, extra_ms=10 * sync_ms)


def test_slow_disks_are_reported_and_the_coordinator_stays():
    with cluster() as (world, group):
        set_disks(world, ALL, sync_ms=400)
        world.run_for(10_000)

        assert_reported(world, "disk-slow", ALL)
        assert world.config.lease_because.endswith("took 400 ms to sync its disk")
        assert (world.do(CHANGE), world.leader, world.online_on(group)) == (None, 1, "n1")
        world.crash("n1")
        world.run_for(2_000)
        (unreachable,) = (each for each in problems(world, "n2") if each.code == "node-unreachable")
        assert "syncs" in unreachable.next_step
        world.run_until(lambda: world.running_on(group), limit_ms=2_300)
        set_disks(world, ALL, sync_ms=0)
        world.run_for(3_000)
        assert [each.code for each in problems(world, "n2")] == ["node-down"]


def test_slow_candidates_do_not_compete():
    with cluster(nodes=5, profile="lan") as (world, group):
        set_disks(world, f"{ALL} n4 n5", sync_ms=400)
        world.run_for(10_000)
        fail_over(world, group, "n1", extra_ms=7 * 400)


def test_a_leader_that_alone_is_slow_is_replaced_and_keeps_its_group():
    with cluster(profile="lan") as (world, group):
        epoch = world.config.groups[group].epoch
        set_disks(world, "n1", sync_ms=3_000)
        for _ in range(12):
            request = world.command(Batch(updates=()), on="n2")
            world.run_for(1_000)

        assert world.replies[request] is None
        assert (world.online_on(group), world.config.groups[group].epoch) == ("n1", epoch)


def test_the_coordinator_passes_over_a_successor_with_a_slow_disk():
    with cluster(nodes=4, profile="lan") as (world, _):
        set_disks(world, "n3", sync_ms=400)
        world.run_for(10_000)
        world.partition({"n1"}, {"n2"})
        world.run_until(lambda: world.leader not in (None, 1))

        assert world.leader == 4


def test_elections_back_off_for_a_slow_voter_whose_disk_is_not_measured():
    unmeasured = broken_by((SyncTimes, "measured", lambda *_: False), (SyncTimes, "refresh", lambda _: None))
    with unmeasured(), cluster() as (world, group):
        set_disks(world, ALL, sync_ms=400)
        fail_over(world, group, "n1", extra_ms=15_000)


@pytest.mark.parametrize("full", [ALL, "n1 n2"])
def test_full_disks_refuse_changes_but_move_and_fail_over(full):
    with cluster("n2", profile="lan") as (world, group):
        set_disks(world, full, full=True)
        world.run_for(8_000)

        assert_reported(world, "disk-full", full)
        assert world.online_on(group) == "n2"
        assert getattr(administer(world, CHANGE), "code", "") == "disk-full"
        assert administer(world, move(world, group, "n1")) is None
        world.run_until(lambda: world.online_on(group) == "n1")
        fail_over(world, group, "n1", extra_ms=200)


def test_groups_resume_on_full_disks_after_a_stall_of_the_network():
    with cluster(profile="lan") as (world, group):
        set_disks(world, ALL, full=True)
        world.run_for(2_000)
        world.partition({"n1"}, {"n2"}, {"n3"})
        world.run_until(lambda: not world.members())
        world.heal()
        world.run_until(lambda: len(world.members()) == 3 and world.online_on(group), limit_ms=5_000)


@pytest.mark.parametrize("full", [ALL, "n2 n3"])
def test_groups_keep_running_when_the_reserve_is_used_up(full):
    with cluster("n2", profile="lan", compaction_entries=10) as (world, group):
        epoch = world.config.groups[group].epoch
        set_disks(world, full, full=True)
        for _ in range(12):
            assert world.do(Batch(updates=())) is None
        set_disks(world, full, reserve_bytes=0)
        assert world.do(Batch(updates=())) is not None
        world.run_for(8_000)

        disks = [("disk-full", name) for name in full.split()]
        for name in ALL.split():
            unknown = [] if name == "n2" else [("owner-unreachable", "n2")]
            assert [(each.code, each.node) for each in problems(world, name)] == disks + unknown
        assert administer(world, move(world, group, "n1")).code == "disk-full"
        set_disks(world, full, full=False)
        world.run_for(3_000)
        assert administer(world, CHANGE) is None
        assert (world.online_on(group), world.config.groups[group].epoch) == ("n2", epoch)
        assert_reported(world, "", "")


def test_a_snapshot_waits_for_space():
    with cluster(profile="lan", compaction_entries=10) as (world, _):
        set_disks(world, "n3", full=True, reserve_bytes=0)
        for _ in range(30):
            assert world.do(Batch(updates=())) is None
        set_disks(world, "n3", reserve_bytes=10_000)
        world.run_for(2_000)
        assert world.node("n3").core.index < world.node("n1").core.index
        set_disks(world, "n3", full=False)
        world.run_until(lambda: world.node("n3").core.index == world.node("n1").core.index, limit_ms=5_000)


def test_auto_leaves_time_for_a_slow_witness():
    with cluster(nodes=2) as (world, _):
        leases = []
        for response_ms in (10, 900, 10, 150, 150):
            world.post(world.node("n2"), WitnessChecked(problem="", response_ms=response_ms))
            world.run_for(400)
            leases.append(world.timing.lease_ms)

        assert leases == [500, 500, 500, 500, 1_000]


def test_auto_leaves_time_for_a_slow_quorum_disk():
    with cluster(log="disk-leases") as (world, _):
        (disk,) = world.log.disks.values()
        disk.stalled_until_us[world.leader] = world.scheduler.now_us + 290_000
        world.run_until(lambda: "ms for the quorum disk" in world.config.lease_because, limit_ms=2_000)


def test_maximum_lease_keeps_a_failover_fast_after_a_pause():
    with cluster() as (world, group):
        assert world.do(SetClusterProperties(common={"MaximumLease": 600})) is None
        assert world.do(SetGroupProperties(group=group, common={"SuspendTimeout": 0})) is None
        for machine in world.nodes.values():
            world.stall(machine, 2_300)
        world.run_for(7_000)

        assert world.timing.lease_ms == 600
        fail_over(world, group, world.online_on(group), extra_ms=200)


MUTATIONS = {
    "timeouts ignore syncs": (
        (SyncTimes, "allowance_s", lambda *_: 0.0),
        partial(test_suddenly_slow_disks_delay_a_failover_by_a_few_syncs, 3, "auto", ALL, 400, "n1"),
    ),
    "no back-off": (
        (elections, "BACKOFF_S_MAX", 0.0),
        test_elections_back_off_for_a_slow_voter_whose_disk_is_not_measured,
    ),
    "a slow successor is as good as any": (
        (links, "find_handover", lambda *arguments: find_handover(*arguments[:-1], doubtful=set())),
        test_the_coordinator_passes_over_a_successor_with_a_slow_disk,
    ),
    "full nodes always stay out": (
        (health, "space_shortage", lambda *_: ()),
        test_groups_resume_on_full_disks_after_a_stall_of_the_network,
    ),
    "changes use up the reserve": (
        (node, "refusal_for_space", lambda *_: None),
        partial(test_full_disks_refuse_changes_but_move_and_fail_over, ALL),
    ),
    "auto ignores quorum devices": (
        (TimingMonitor, "_require", lambda *_, **__: None),
        test_auto_leaves_time_for_a_slow_quorum_disk,
    ),
}


@pytest.mark.parametrize("name", MUTATIONS)
def test_the_mutation_is_caught(name):
    change, scenario = MUTATIONS[name]
    with broken_by(change)(), pytest.raises(AssertionError):
        scenario()
