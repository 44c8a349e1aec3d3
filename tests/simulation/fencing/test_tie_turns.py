"""When each of two nodes fences the other, with the default settings."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from clussvc.diagnostics.rules.node_problems import quorum_problems
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.state.updates import SetGroupProperties
from tests.simulation.faults.tie_fencing import choose_fencing
from tests.simulation.ties.test_fencing import power_cycles, roles
from tests.simulation.ties.test_witness import create, voting
from tests.simulation.world import FenceAgent, World


@pytest.fixture
def two() -> Iterator[World]:
    with World(nodes=2, seed=1, log="raft") as world:
        world.form()
        choose_fencing(world, delay_s=0)
        world.agents = {f"pdu-{name}": FenceAgent(takes_ms=3_000) for name in ("n1", "n2")}
        yield world


@pytest.mark.parametrize(("both_ways", "gap_ms"), [(False, 4_500), (True, 8_000)])
def test_a_gap_that_ends_before_the_turn_changes_nothing(two: World, both_ways: bool, gap_ms: int) -> None:
    busy, idle, group = roles(two)
    two.cut_one_way(idle, busy)
    if both_ways:
        two.cut_one_way(busy, idle)
    two.run_for(gap_ms)
    two.heal()
    two.run_for(6_000)

    assert (0, busy) == (power_cycles(two), two.online_on(group))


@pytest.mark.parametrize("busy_leads", [True, False])
@pytest.mark.parametrize("busy_is_deaf", [True, False])
def test_a_node_that_receives_nothing_loses(two: World, busy_is_deaf: bool, busy_leads: bool) -> None:
    busy, idle, group = roles(two, busy_leads=busy_leads)
    deaf, other = (busy, idle) if busy_is_deaf else (idle, busy)
    two.restarts = True
    two.cut_one_way(other, deaf)
    two.run_for(2_000)
    machine = two.node(other)
    situation = Snapshot(config=machine.config, view=machine.core.view(machine.clock.now_ms), now_ms=0)
    assert any("will be fenced" in problem.cause for problem in quorum_problems(situation))
    two.run_until(lambda: voting(two) == {other} and two.online_on(group) == other, limit_ms=12_000)
    two.run_for(15_000)

    assert (1, 0, other) == (two.node(deaf).power, two.node(other).power, two.online_on(group))
    create(two, "alone", on=other)


@pytest.mark.parametrize("busy_is_deaf", [True, False])
def test_failover_delay_postpones_the_fence_and_keeps_the_turns(two: World, busy_is_deaf: bool) -> None:
    busy, idle, group = roles(two)
    assert two.do(SetGroupProperties(group=group, common={"FailoverDelay": 30})) is None
    two.run_for(500)
    two.cut_one_way(idle, busy)
    if not busy_is_deaf:
        two.cut_one_way(busy, idle)
    two.run_for(30_000)
    assert 0 == two.checker.counts["fence orders"]
    two.run_for(12_000)

    assert (1, idle if busy_is_deaf else busy) == (power_cycles(two), two.online_on(group))
