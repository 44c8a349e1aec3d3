"""Timing in the simulator: a profile that the network cannot sustain is reverted, and ``auto`` follows the network."""

from __future__ import annotations

import pytest

from clussvc.core.events import ProcessesCounted, WitnessChecked
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.settings import PROFILES
from clussvc.state.updates import ReportStall, SetClusterProperties
from tests.simulation.world import World

FASTER = SetClusterProperties(common={"TimingProfile": "fast"}, quicker=True)


@pytest.mark.parametrize(
    ("nodes", "one_way_ms", "seed"),
    [(4, 52.0, 1), (3, 52.0, 3), (2, 40.0, 2), (3, 110.0, 4)],
    ids=["witness", "majority", "lease comes and goes", "no leader can be elected"],
)
def test_a_profile_that_gives_no_lease_is_reverted(nodes: int, one_way_ms: float, seed: int) -> None:
    with World(nodes=nodes, seed=seed, log="raft") as world:
        world.form()
        if nodes == 4:
            world.choose_witness()
        group = world.make_group("web", {"a": []})
        world.network.delay_ms = (one_way_ms, one_way_ms + 1)
        world.run_for(1_000)

        world.command(FASTER)
        world.run_until(lambda: world.config.timing.profile == "fast", limit_ms=2_000)

        world.run_until(lambda: world.config.timing.profile == "lan", limit_ms=10_000)
        world.settle()
        world.run_until(lambda: world.online_on(group) is not None)


def test_a_partition_during_the_trial_does_not_revert_a_good_profile() -> None:
    with World(nodes=3, seed=1) as world:
        world.form()
        assert world.do(FASTER) is None
        world.run_for(1_500)
        world.partition({"n1", "n2"}, {"n3"})
        world.run_for(2_000)
        world.heal()
        world.run_for(3_000)

        assert (world.config.timing.profile, len(world.members())) == ("fast", 3)


# --- the profile auto -------------------------------------------------------------------------------------------------

QUIET_S = 5


def adaptive(world: World) -> GroupId:
    """Form the cluster with the profile ``auto``, and return a group that runs on n1."""
    world.form()
    assert world.do(SetClusterProperties(common={"TimingProfile": "auto", "TimingQuietPeriod": QUIET_S})) is None
    group = world.make_group("web", {"a": []}, on="n1")
    world.run_until(lambda: world.online_on(group) == "n1")
    return group


def lease_ms(world: World) -> int:
    return world.config.timing.lease_ms


def await_floor(world: World, floor_ms: int = 200) -> None:
    world.run_until(lambda: lease_ms(world) == floor_ms, limit_ms=4_000 * QUIET_S, what="the shortest lease")
    world.run_until(lambda: len(world.members()) == len(world.nodes))


def incarnations(world: World) -> list[int]:
    return [node.incarnation for node in world.config.nodes.values()]


def stall_reports(world: World) -> list[str]:
    updates = {proposal.request: proposal.update for proposal, _, _ in world.entries}
    return [each.message for each in updates.values() if isinstance(each, ReportStall)]


def test_auto_follows_a_network_that_degrades_slowly_in_one_direction() -> None:
    with World(nodes=3, seed=1, log="raft") as world:
        group = adaptive(world)
        await_floor(world)
        before, leases = incarnations(world), []
        for delay_ms in range(20, 620, 40):
            world.network.slow_ms = {(NodeId(1), NodeId(peer)): float(delay_ms) for peer in (2, 3)}
            world.run_for(400)
            leases.append(lease_ms(world))

        assert leases == sorted(leases)
        world.run_until(lambda: lease_ms(world) == 2_800, limit_ms=3_000)
        assert "round trip" in world.config.lease_because
        world.network.slow_ms = {}
        await_floor(world)
        assert (incarnations(world), world.online_on(group)) == (before, "n1")


def test_auto_recovers_from_a_round_trip_that_allows_neither_a_lease_nor_an_election() -> None:
    with World(nodes=3, seed=2, log="raft") as world:
        group = adaptive(world)
        await_floor(world)

        world.network.delay_ms = (250.0, 251.0)

        world.run_until(lambda: lease_ms(world) >= 2_000, limit_ms=20_000)
        world.run_until(lambda: len(world.members()) == 3 and world.online_on(group) is not None)


def test_auto_learns_from_bursts_of_loss_but_not_from_a_crash_or_a_long_outage() -> None:
    with World(nodes=3, seed=1, log="raft") as world:
        group = adaptive(world)
        await_floor(world)
        world.run_for(1_000)
        world.crash("n1")
        world.run_until(lambda: world.config.groups[group].owner not in (None, NodeId(1)), limit_ms=450)
        world.start("n1")
        world.run_until(lambda: len(world.members()) == 3)
        world.partition({"n1"}, {"n2"}, {"n3"})
        world.run_for(12_000)
        world.heal()
        world.run_until(lambda: len(world.members()) == 3 and world.online_on(group) is not None)
        world.run_for(1_500)
        assert lease_ms(world) == 200

        seen = []
        for _ in range(11):
            world.network.loss = 1.0
            world.run_for(700)
            world.network.loss = 0.0
            world.run_for(1_000)
            seen.append(incarnations(world))

        assert lease_ms(world) >= 2_800
        assert seen[-2] == seen[-1]


def test_a_pause_is_reported_after_the_lease_was_lost() -> None:
    with World(nodes=3, seed=1) as world:
        adaptive(world)
        await_floor(world)
        for _ in range(2):
            world.suspend("n1")
            world.run_for(900)
            world.resume("n1")
            world.run_for(2_000)

        (message,) = stall_reports(world)
        assert message.startswith("n1 stalled for ")


def test_a_pause_immediately_after_the_first_admission_is_reported() -> None:
    with World(nodes=3, seed=1) as world:
        world.form()
        world.crash("n3")
        world.run_until(lambda: len(world.members()) == 2)
        world.start("n3")
        while len(world.members()) < 3:
            assert world.now_ms < 60_000
            world.run_for(1)

        world.suspend("n3")
        world.run_for(900)
        world.resume("n3")

        world.run_until(lambda: any(each.startswith("n3 stalled") for each in stall_reports(world)), limit_ms=10_000)


def test_the_witness_breaks_a_tie_immediately_after_a_change_of_the_lease() -> None:
    with World(nodes=2, seed=1, log="raft") as world:
        group = adaptive(world)
        world.choose_witness()
        world.command(SetClusterProperties(common={"MinimumLease": 700}))
        world.run_until(lambda: all(each.config.timing.lease_ms > 500 for each in world.nodes.values()))

        world.crash("n1")

        world.run_until(lambda: world.online_on(group) == "n2", limit_ms=10_000)


def test_many_processes_get_the_release_budget_of_lan_until_they_are_gone() -> None:
    with World(nodes=3, seed=1) as world:
        adaptive(world)
        await_floor(world)
        budgets_ms = []
        for count in (128, 129):
            world.post(world.node("n1"), ProcessesCounted(count=count))
            world.run_for(400)
            budgets_ms.append(world.config.timing.release_budget_ms)

        assert budgets_ms == [150, 300]
        await_floor(world)


def two_with_the_daemon(world: World) -> GroupId:
    """Return a group on n1, once both nodes have confirmed the shortest lease."""
    group = adaptive(world)
    world.choose_witness()
    await_floor(world)
    world.run_for(1_000)
    return group


@pytest.mark.parametrize(("crashed", "survivor"), [("n1", "n2"), ("n2", "n1")], ids=["owner", "standby"])
@pytest.mark.parametrize("phase_ms", [0, 13, 27])
def test_the_witness_daemon_decides_within_the_shortest_lease(crashed: str, survivor: str, phase_ms: int) -> None:
    with World(nodes=2, seed=1, log="raft") as world:
        group, node = two_with_the_daemon(world), world.node(survivor).id
        world.witness.round_trip_ms = 15
        world.run_for(phase_ms)
        incarnation = world.config.nodes[node].incarnation

        world.crash(crashed)

        world.run_until(lambda: not world.config.nodes[world.node(crashed).id].up, limit_ms=420)
        world.run_for(1_000)
        assert (world.config.nodes[node].incarnation, world.online_on(group)) == (incarnation, survivor)


@pytest.mark.parametrize(
    ("response_ms", "decision_ms", "wanted_ms"), [(15, 30, 200), (16, 0, 350), (1, 31, 350), (1, 900, 500)]
)
def test_a_slow_witness_daemon_rules_out_the_shortest_lease(response_ms: int, decision_ms: int, wanted_ms: int) -> None:
    with World(nodes=2, seed=1, log="raft") as world:
        two_with_the_daemon(world)
        for _ in range(2):
            world.post(world.node("n2"), WitnessChecked(problem="", response_ms=response_ms, decision_ms=decision_ms))
            world.run_for(400)

        assert lease_ms(world) == wanted_ms


@pytest.mark.parametrize("seed", [2, 5, 8])
def test_a_change_of_the_lease_is_not_mistaken_for_a_tie(seed: int) -> None:
    with World(nodes=2, seed=seed, log="raft") as world:
        two_with_the_daemon(world)
        for minimum_ms in (6_000, 0):
            assert world.do(SetClusterProperties(common={"MinimumLease": minimum_ms}, quicker=True)) is None
            world.run_for(7_000)

        assert (lease_ms(world), world.witness.decisions) == (200, {})


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_hiccup_at_the_shortest_lease_with_the_daemon_moves_nothing_and_keeps_the_tie_breaker(node: str) -> None:
    with World(nodes=2, seed=1, log="raft") as world:
        group = two_with_the_daemon(world)
        before = incarnations(world)

        world.suspend(node)
        world.run_for(95)
        world.resume(node)
        world.run_for(7_000)

        assert (incarnations(world), world.online_on(group)) == (before, "n1")
        world.crash("n1")
        world.run_until(lambda: world.online_on(group) == "n2", limit_ms=5_000)


@pytest.mark.parametrize(("profile", "pause_ms"), [("vm", 4_000), ("cloud", 27_000)])
def test_a_profile_for_virtual_machines_tolerates_their_pauses(profile: str, pause_ms: int) -> None:
    with World(nodes=3, seed=1, log="raft", timing=PROFILES[profile]) as world:
        world.form(limit_ms=120_000)
        owner = f"n{world.leader}"
        group = world.make_group("web", {"a": []}, on=owner)
        world.run_until(lambda: world.online_on(group) == owner)
        before = incarnations(world)

        world.suspend(owner)
        world.run_for(pause_ms)
        world.resume(owner)
        world.run_for(20_000)

        assert (incarnations(world), world.online_on(group)) == (before, owner)
