"""Pauses under the profile ``auto``: they cost little more than their own length, and do not slow the next failover."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from clussvc.core import coordination, timing
from clussvc.core.events import SlowDisksChanged, WitnessChecked
from clussvc.groups.owner.exposure import UnsuspendableGroups
from clussvc.model.ids import GroupId
from clussvc.model.settings import AUTO_START_MS, auto_timing
from clussvc.quorum.membership.adaptive import meter
from clussvc.quorum.membership.adaptive.delays import RecentDelays
from clussvc.state.updates import SetClusterProperties, SetGroupProperties
from tests.simulation.mutations.base import broken_by
from tests.simulation.world import World

WEB = GroupId("g-web")


@contextmanager
def cluster(nodes=3, *, owner="n1", log="raft", seed=1, **properties) -> Iterator[World]:
    """Yield a cluster at its shortest lease, with the group WEB. The leader is n1, and two nodes have a witness."""
    with World(nodes=nodes, seed=seed, log=log, timing=auto_timing(AUTO_START_MS)) as world:
        world.form()
        if nodes == 2:
            world.choose_witness()
        world.make_group("web", {"a": []}, on=owner)
        assert world.do(SetGroupProperties(group=WEB, common=properties)) is None
        assert world.do(SetClusterProperties(common={"TimingQuietPeriod": 1})) is None
        world.run_for(4_000)
        assert world.do(SetClusterProperties(common={"TimingQuietPeriod": 300})) is None
        assert world.timing.profile == ("auto:200" if log == "raft" else "auto:500")
        yield world


def pause(world: World, what: str, pause_ms: int) -> None:
    """Pause ``all`` machines, the ``network``, a machine such as ``n1``, or its network as in ``link n1``."""
    names = [machine.name for machine in world.nodes.values()]
    if what == "network" or what.startswith("link"):
        isolated = names if what == "network" else [what.removeprefix("link ")]
        world.partition(set(names) - set(isolated), *({name} for name in isolated))
        world.witness.cut_off = {world.node(name).id for name in isolated}
        world.run_for(pause_ms)
        world.witness.cut_off = set()
        world.heal()
        return
    paused = names if what == "all" else [what]
    for name in paused:
        world.suspend(name)
    world.run_for(pause_ms)
    for name in world.random.sample(paused, len(paused)):
        world.resume(name)
        world.run_for(world.random.randrange(25))


def crash_outage_ms(world: World) -> int:
    owner = world.online_on(WEB)
    began_ms = world.now_ms
    world.crash(owner)
    world.run_until(lambda: world.online_on(WEB) not in (None, owner), limit_ms=15_000)
    return world.now_ms - began_ms


@pytest.mark.parametrize(
    ("nodes", "what", "pause_ms", "times"),
    [
        (3, "all", 100, 1),
        (3, "all", 300, 3),
        (3, "all", 5_000, 1),
        (3, "network", 500, 3),
        (3, "n1", 2_000, 2),
        (2, "all", 500, 2),
        (2, "network", 2_000, 1),
        (5, "network", 500, 3),
    ],
)
def test_pauses_do_not_slow_the_next_failover(nodes, what, pause_ms, times):
    with cluster(nodes) as world:
        ordinary_ms = crash_outage_ms(world)
    with cluster(nodes) as world:
        for _ in range(times):
            pause(world, what, pause_ms)
            world.run_for(1_000)

        assert world.timing.lease_ms == 200, world.config.lease_because
        assert crash_outage_ms(world) <= 1.5 * ordinary_ms


def test_a_pause_is_not_blamed_on_the_witness_or_the_local_disk():
    with cluster(2) as world:
        node = world.node("n2")
        for _ in range(2):
            pause(world, "all", 2_000)
            world.post(node, WitnessChecked(problem="", response_ms=2_050, decision_ms=2_050))
            world.post(node, SlowDisksChanged(sync_ms={node.id: 2_050}))
            world.run_for(3_000)
        world.post(node, WitnessChecked(problem="", response_ms=1, decision_ms=2_050))
        world.run_for(500)

        assert world.timing.lease_ms == 200


def test_a_pause_is_not_blamed_on_the_quorum_disk():
    with cluster(log="disk-leases") as world:
        (disk,) = world.log.disks.values()
        disk.stalled_until_us[world.leader] = world.scheduler.now_us + 330_000
        world.run_for(140)
        pause(world, "all", 250)
        world.run_for(1_000)

        assert world.timing.profile == "auto:500"


@pytest.mark.parametrize("what", ["all", "n1", "link n1"])
@pytest.mark.parametrize("obstacle", ["setting", "type"])
def test_a_group_that_cannot_be_suspended_survives_the_second_pause(obstacle, what):
    with cluster(SuspendTimeout=0 if obstacle == "setting" else 60) as world:
        if obstacle == "type":
            world.behaviour.unsuspendable.add(world.resource("web a"))
        pause(world, what, 500)
        world.run_for(2_000)
        assert world.config.lease_because.endswith("and group web cannot be suspended")
        epoch = world.config.groups[WEB].epoch

        pause(world, "all", 500)
        world.run_for(1_000)

        assert world.config.groups[WEB].epoch == epoch


def test_pauses_cannot_keep_a_slow_group_from_starting():
    with cluster() as world:
        world.behaviour.start_ms = (3_000, 3_000)
        slow = world.make_group("slow", {"a": []})
        world.run_for(500)
        leases_ms = []
        for _ in range(3):
            pause(world, "all", 500)
            world.run_for(2_000)
            leases_ms.append(world.timing.lease_ms)

        assert leases_ms[0] == 200
        assert world.online_on(slow) is not None


@pytest.mark.parametrize("what", ["network", "n1"])
def test_frequent_pauses_lengthen_the_lease(what):
    with cluster(FailoverDelay=10) as world:
        for _ in range(10):
            pause(world, what, 300)
            world.run_for(700)

        assert world.timing.lease_ms == 1_400


@pytest.mark.parametrize("nodes", [2, 3])
def test_the_pauses_of_a_standby_never_count(nodes):
    with cluster(nodes, SuspendTimeout=0) as world:
        for _ in range(11):
            pause(world, "n2", 300)
            world.run_for(1_000)

        assert world.timing.lease_ms == 200, world.config.lease_because


@pytest.mark.parametrize(("delay_ms", "loss"), [((1, 120), 0.0), ((40, 41), 0.0), ((0.1, 1), 0.3)])
def test_jitter_latency_and_loss_lengthen_the_lease(delay_ms, loss):
    with cluster() as world:
        world.network.delay_ms = delay_ms
        world.network.loss = loss

        world.run_until(lambda: world.timing.lease_ms > 200, limit_ms=3_000)


@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize(
    ("what", "pause_ms"), [("n1", 500), ("n2", 2_000), ("link n1", 2_000), ("link n2", 500), ("link n2", 5_000)]
)
def test_a_waiting_group_resumes_soon_after_its_owner_returns(nodes, what, pause_ms):
    owner = what.removeprefix("link ")
    with cluster(nodes, owner=owner, FailoverDelay=10) as world:
        data = world.behaviour.data

        pause(world, what, pause_ms)

        world.run_until(lambda: data.resumes == 1 and world.online_on(WEB) == owner, limit_ms=500)
        world.run_for(2_000)
        assert (data.resumes, data.terminations, world.online_on(WEB)) == (1, 0, owner)


THREE_PAUSES = partial(test_pauses_do_not_slow_the_next_failover, 5, "network", 500, 3)
MUTATIONS = {
    "every pause counts": ((meter, "FREQUENT_PAUSES", 1), THREE_PAUSES),
    "a pause counts once for each peer": ((RecentDelays, "covers", lambda *_: False), THREE_PAUSES),
    "no pause counts": ((meter, "FREQUENT_PAUSES", 1_000), partial(test_frequent_pauses_lengthen_the_lease, "n1")),
    "standbys count": ((timing, "is_standby", lambda *_: False), partial(test_the_pauses_of_a_standby_never_count, 3)),
    "latency is ignored": (
        (meter.DelayMeter, "slow_round_trip", lambda *_: None),
        partial(test_jitter_latency_and_loss_lengthen_the_lease, (40, 41), 0.0),
    ),
    "devices are blamed for pauses": (
        (timing.TimingMonitor, "_was_paused_within", lambda *_: False),
        test_a_pause_is_not_blamed_on_the_quorum_disk,
    ),
    "refusals of monitors are ignored": (
        (UnsuspendableGroups, "learn_obstacles", lambda *_: None),
        partial(test_a_group_that_cannot_be_suspended_survives_the_second_pause, "type", "all"),
    ),
    "a node returns to the log slowly": (
        (coordination, "QUICK_CHANGE_PAUSE_MS", 500),
        partial(test_a_waiting_group_resumes_soon_after_its_owner_returns, 2, "n2", 2_000),
    ),
    "interrupted starts are ignored": (
        (UnsuspendableGroups, "lease_lost", lambda *_: None),
        test_pauses_cannot_keep_a_slow_group_from_starting,
    ),
}


@pytest.mark.parametrize("name", MUTATIONS)
def test_the_mutation_is_caught(name):
    change, scenario = MUTATIONS[name]
    with broken_by(change)(), pytest.raises(AssertionError):
        scenario()
