"""Two nodes whose tie-breaker is fencing: who fences whom, who continues, and who must not."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.model.ids import FenceDeviceId, GroupId
from clussvc.state.updates import (
    Batch,
    ConfirmNodeDown,
    CreateGroup,
    DeleteFenceDevice,
    SetClusterProperties,
    SetFenceDeviceProperties,
    SetWitness,
    StopNode,
)
from tests.simulation.components.administrator import Administrator
from tests.simulation.faults.tie_fencing import choose_fencing
from tests.simulation.run import FENCING, draw_scenario, run_scenario
from tests.simulation.test_seeds import assert_passed
from tests.simulation.ties.test_witness import create, group_on, leader_and_others, recover, voting
from tests.simulation.world import FenceAgent, World

DELAY_S = 3
FIRST_TURN_MS = DELAY_S * 1_000
"""The turn of a node that still hears its peer, which passes unused after a crash or a split."""


@pytest.fixture
def two() -> Iterator[World]:
    """Two nodes with a fence device each. A fenced node stays off until the test starts it."""
    with World(nodes=2, seed=1, log="raft") as world:
        world.form()
        choose_fencing(world, delay_s=DELAY_S)
        assert world.do(SetClusterProperties(common={"FencingDelay": 1})) is None
        yield world


def roles(world: World, *, busy_leads: bool = False) -> tuple[str, str, GroupId]:
    """Start a group, and return its node, the idle node and the group."""
    leader, (other,) = leader_and_others(world)
    busy, idle = (leader, other) if busy_leads else (other, leader)
    group = group_on(world, "sql", busy)
    world.run_for(500)
    return busy, idle, group


def power_cycles(world: World) -> int:
    return sum(machine.power for machine in world.nodes.values())


@pytest.mark.parametrize("busy_leads", [True, False])
def test_the_busy_node_wins_a_split_without_an_interruption(two: World, busy_leads: bool) -> None:
    busy, idle, group = roles(two, busy_leads=busy_leads)
    two.agents[f"pdu-{idle}"] = FenceAgent(takes_ms=2_000)
    incarnation = two.config.nodes[two.node(busy).id].incarnation
    two.partition({busy}, {idle})
    two.run_until(lambda: voting(two) == {busy} or two.running_on(group) != {busy}, limit_ms=FIRST_TURN_MS + 5_000)
    two.run_for(5_000)

    assert (two.online_on(group), two.config.nodes[two.node(busy).id].incarnation) == (busy, incarnation)
    assert (two.node(busy).power, two.node(idle).power) == (0, 1)
    assert "to break a tie" in two.config.nodes[two.node(idle).id].down_because
    recover(two)


@pytest.mark.parametrize("busy_leads", [True, False])
def test_the_idle_node_takes_over_after_the_delay_with_every_acknowledged_change(two: World, busy_leads: bool) -> None:
    busy, idle, group = roles(two, busy_leads=busy_leads)
    create(two, "last", on=busy)
    two.crash(busy)
    two.run_for(FIRST_TURN_MS + DELAY_S * 1_000)
    assert two.running_on(group) == set()
    two.run_until(lambda: two.online_on(group) == idle, limit_ms=3_000)

    assert two.config.group_named("last") is not None
    create(two, "alone", on=idle)
    recover(two)


def test_a_short_cut_changes_nothing(two: World) -> None:
    busy, idle, group = roles(two)
    before = two.config
    two.partition({busy}, {idle})
    two.run_for(1_000)
    two.heal()
    two.run_for(6_000)

    assert power_cycles(two) == 0
    assert two.config.groups[group].epoch == before.groups[group].epoch
    assert two.config.voters_version == before.voters_version


def test_a_fenced_node_that_boots_behind_the_cut_neither_fences_nor_starts(two: World) -> None:
    busy, idle, group = roles(two)
    two.restarts = True
    two.partition({busy}, {idle})
    two.run_for(30_000)

    assert two.node(idle).alive
    assert (power_cycles(two), two.members(), two.online_on(group)) == (1, {busy}, busy)
    refusal = two.do(ConfirmNodeDown(node=two.node(busy).id), on=idle)
    assert refusal is not None
    assert refusal.code == "no-quorum"
    recover(two)


def test_a_late_off_stops_both_and_the_stale_log_does_not_win(two: World) -> None:
    """Both fence. The loser's request is still under way when the winner has committed alone."""
    busy, idle, group = roles(two)
    two.agents = {f"pdu-{idle}": FenceAgent(takes_ms=DELAY_S * 1_000 + 500), f"pdu-{busy}": FenceAgent(takes_ms=4_000)}
    two.partition({busy}, {idle})
    two.run_until(lambda: voting(two) == {busy}, limit_ms=FIRST_TURN_MS + 7_000)
    create(two, "alone", on=busy)
    two.run_until(lambda: not two.node(busy).alive, limit_ms=5_000)
    two.start(idle)
    two.run_for(15_000)
    assert two.members() == set()

    recover(two)
    two.run_until(lambda: two.online_on(group) is not None)
    assert two.config.group_named("alone") is not None


def test_a_result_that_arrives_after_the_peer_has_rejoined_decides_nothing(two: World) -> None:
    busy, idle, _ = roles(two)
    two.agents[f"pdu-{idle}"] = FenceAgent(reports_after_ms=5_000)
    two.partition({busy}, {idle})
    two.run_until(lambda: not two.node(idle).alive, limit_ms=FIRST_TURN_MS + 3_000)
    opened = two.config.witness.opened
    two.heal()
    two.start(idle)
    two.run_for(8_000)

    assert two.config.witness_open
    assert two.config.witness.opened > opened
    assert not two.checker.witness


@pytest.mark.parametrize("cause", ["broken", "deleted", "unverified"])
def test_without_a_confirmed_fence_there_is_no_quorum_until_an_administrator_confirms(two: World, cause: str) -> None:
    busy, idle, group = roles(two)
    device = FenceDeviceId(f"pdu-{idle}")
    if cause == "broken":
        two.agents[device] = FenceAgent(works=False)
    elif cause == "deleted":
        assert two.do(DeleteFenceDevice(device=device)) is None
    else:
        assert two.do(SetFenceDeviceProperties(device=device, common={"Verify": 0})) is None
    two.run_for(200)
    two.crash(idle)
    two.run_for(15_000)
    assert (two.members(), two.running_on(group)) == (set(), set())
    refusal = two.do(CreateGroup(group=GroupId("g-refused"), name="refused"), on=busy)
    assert refusal is not None
    assert f"'cluster node confirm-down {idle} --force'" in refusal.message

    assert two.do(ConfirmNodeDown(node=two.node(idle).id), on=busy) is None
    two.run_until(lambda: two.online_on(group) == busy, limit_ms=3_000)
    recover(two)


def test_a_node_that_was_confirmed_down_but_kept_its_process_can_rejoin(two: World) -> None:
    """The confirmation is about one loss of contact. It must not declare every later incarnation down."""
    busy, idle, group = roles(two)
    two.agents = {f"pdu-{name}": FenceAgent(works=False) for name in (busy, idle)}
    two.partition({busy}, {idle})
    two.run_until(lambda: not two.members(), limit_ms=FIRST_TURN_MS + 8_000)
    two.run_for(1_000)
    assert two.do(ConfirmNodeDown(node=two.node(idle).id), on=busy) is None
    two.run_until(lambda: two.online_on(group) == busy, limit_ms=3_000)
    incarnation = two.config.nodes[two.node(idle).id].incarnation
    two.heal()
    two.run_for(4_000)

    returned = two.config.nodes[two.node(idle).id]
    assert (True, incarnation + 1) == (returned.up, returned.incarnation)
    assert two.config.witness_open


def test_the_idle_node_wins_if_the_busy_one_cannot_fence(two: World) -> None:
    busy, idle, group = roles(two)
    two.agents[f"pdu-{idle}"] = FenceAgent(works=False)
    two.partition({busy}, {idle})
    two.run_until(lambda: two.online_on(group) == idle, limit_ms=FIRST_TURN_MS + 8_000)

    assert not two.node(busy).alive


def test_a_false_success_is_not_believed_while_heartbeats_arrive(two: World) -> None:
    busy, idle, _ = roles(two)
    two.agents = {f"pdu-{idle}": FenceAgent(false_success=True), f"pdu-{busy}": FenceAgent(works=False)}
    two.cut_one_way(busy, idle)
    two.run_for(FIRST_TURN_MS + 8_000)

    assert not two.checker.witness
    assert two.members() == set()


@pytest.mark.parametrize("busy_leads", [True, False])
@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_service_that_ends_is_not_fenced(two: World, how: str, busy_leads: bool) -> None:
    busy, idle, group = roles(two, busy_leads=busy_leads)
    if how == "stop":
        two.stop_service(busy)
    else:
        two.crash_service(busy, noticed=True)
    two.run_until(lambda: two.online_on(group) == idle and voting(two) == {idle}, limit_ms=2_500)
    two.run_for(6_000)

    assert power_cycles(two) == 0
    recover(two)


@pytest.mark.parametrize("after_ms", [0, 800])
def test_a_node_that_is_stopped_during_a_split_lets_its_peer_win(two: World, after_ms: int) -> None:
    """It would otherwise power off the only node that is going to stay, and then exit."""
    busy, idle, group = roles(two)
    two.partition({busy}, {idle})
    two.run_for(after_ms)
    two.stop_service(busy)
    two.run_until(lambda: two.online_on(group) == idle or not two.node(idle).alive, limit_ms=FIRST_TURN_MS + 8_000)

    assert two.online_on(group) == idle


def test_a_shutdown_of_both_nodes_fences_neither(two: World) -> None:
    _, _, group = roles(two)
    two.command(Batch(updates=tuple(StopNode(node=node) for node in two.nodes), whole=True))
    two.run_for(15_000)
    assert not any(machine.alive for machine in two.nodes.values())
    assert power_cycles(two) == 0

    recover(two)
    two.run_until(lambda: two.online_on(group) is not None)


def test_a_witness_takes_over_from_fencing_and_hands_back(two: World) -> None:
    busy, idle, group = roles(two)
    two.choose_witness()
    two.partition({busy}, {idle})
    two.run_for(8_000)
    assert (two.members(), two.online_on(group)) == ({busy}, busy)
    assert "to break a tie" not in two.config.nodes[two.node(idle).id].down_because
    recover(two)

    assert two.do(SetWitness(path="", token="")) is None
    two.run_until(lambda: two.config.witness_open)
    two.run_for(200)
    two.partition({busy}, {idle})
    two.run_for(8_000)
    assert (two.members(), two.online_on(group)) == ({busy}, busy)
    assert "to break a tie" in two.config.nodes[two.node(idle).id].down_because


def test_a_service_that_restarts_during_a_split_does_not_fence(two: World) -> None:
    busy, idle, group = roles(two)
    two.partition({busy}, {idle})
    two.crash_service(busy, noticed=True)
    two.start(busy)
    two.run_until(lambda: two.online_on(group) == idle, limit_ms=FIRST_TURN_MS + 8_000)

    assert (two.node(busy).power, two.node(idle).power) == (1, 0)


def test_with_a_third_node_the_majority_decides(two: World) -> None:
    two.join_new_machine(Administrator(two).run)
    two.run_until(lambda: len(two.config.voters) == 3, limit_ms=10_000)
    assert not two.config.witness_open
    group = group_on(two, "sql", "n1")
    two.partition({"n1"}, {"n2", "n3"})
    two.run_until(lambda: two.online_on(group) in ("n2", "n3"), limit_ms=3_000)
    two.run_for(6_000)

    assert two.node("n2").power == 0


# In seed 98, a resource stopped while its node could not commit, and the status showed it online.
@pytest.mark.parametrize("seed", [1, 98])
def test_random_scenario_passes(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed, log=FENCING)))
