"""Random load-balancing scenarios: no invariant is violated, and the hosts converge."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.nlb.protocol.messages import HostsOnline, NodesUp
from tests.simulation.balancing.ageing import FIRST_AGED_SEED
from tests.simulation.balancing.lasting import FIRST_LASTING_SEED, patterns
from tests.simulation.balancing.mutations import MUTATIONS, detect, mutation_named
from tests.simulation.balancing.runners import run_scenario
from tests.simulation.balancing.scenario import (
    FIRST_ARBITRATION_SEED,
    FIRST_STALL_SEED,
    RunResult,
    ScenarioRunner,
    draw_scenario,
)

SEEDS = range(20)
RECEIVE_FAULT_SEEDS = range(3)
QUICK_MUTATIONS = tuple(mutation.name for mutation in MUTATIONS if mutation.seeds_max <= 60)
"""The mutations that are detected within a few seeds. The option ``--mutations`` runs all of them."""


def assert_passed(result: RunResult) -> None:
    """Fail with the trace if the run violated an invariant."""
    assert not result.rule, "\n".join([f"seed {result.scenario.seed}: {result.scenario}", *result.trace])


@pytest.mark.parametrize("seed", SEEDS)
def test_random_scenario_passes(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize("seed", range(FIRST_ARBITRATION_SEED, FIRST_ARBITRATION_SEED + 15))
def test_lost_heartbeats_never_let_two_hosts_accept_a_client(seed: int) -> None:
    """The cluster network works throughout, so no cut of the segment excuses an overlap."""
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize("seed", range(FIRST_STALL_SEED, FIRST_STALL_SEED + 6))
def test_stalls_keep_the_map_and_the_connections(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize("seed", [*range(FIRST_LASTING_SEED, FIRST_LASTING_SEED + 68, 13), 3_000_311, 3_000_539])
def test_every_bucket_is_served_while_links_stay_broken(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize("seed", range(FIRST_AGED_SEED, FIRST_AGED_SEED + 4))
def test_hosts_outlive_their_sequence_numbers(seed: int) -> None:
    assert_passed(run_scenario(draw_scenario(seed)))


def test_link_patterns_are_complete() -> None:
    """There are 3, 16 and 218 directed graphs of these sizes, including the one without a cut."""
    assert [2, 15, 217] == [sum(size == hosts for size, _ in patterns()) for hosts in (2, 3, 4)]


def test_seed_determines_the_run() -> None:
    one, two = run_scenario(draw_scenario(7)), run_scenario(draw_scenario(7))

    assert one == two
    assert one.frames > 100


@pytest.mark.parametrize("seed", RECEIVE_FAULT_SEEDS)
def test_other_hosts_serve_all_buckets_while_one_receives_nothing(seed: int) -> None:
    """When the host receives frames again, all hosts converge on one map."""
    runner = ScenarioRunner(replace(draw_scenario(seed), cluster=True))
    segment, period_us = runner.segment, runner.scenario.period_ms * 1_000
    all_hosts = frozenset(runner.hosts)
    for host in runner.hosts.values():
        segment.post(segment.add(host, runner.cluster_parameters()), NodesUp(hosts=all_hosts))
    segment.run(30 * period_us)
    for sim_host in segment.sim_hosts.values():
        segment.post(sim_host, HostsOnline(hosts=all_hosts))
    victim = runner.random.choice(sorted(all_hosts))
    for other in all_hosts - {victim}:
        segment.cut(other, victim, both_ways=False)
    segment.run(segment.now_us + 20 * period_us)

    for bucket in range(runner.scenario.buckets):
        accepting_hosts = [sim_host.host.host for sim_host in segment.accepting_hosts(80, bucket)]
        assert len(accepting_hosts) == 1 and accepting_hosts[0] != victim, (bucket, accepting_hosts)
    segment.heal()
    segment.run(segment.now_us + 20 * period_us)
    assert not runner.checker.unsettled()
    assert segment.sim_hosts[victim].filtering(segment.now_us) is not None


@pytest.mark.parametrize("name", QUICK_MUTATIONS)
def test_mutation_is_detected_and_its_scenario_passes_without_it(name: str) -> None:
    caught = detect(mutation_named(name))

    assert caught is not None, "the mutation was not detected"
    assert_passed(run_scenario(caught.scenario))


def test_seeds_cover_all_segment_configurations() -> None:
    """The seeds include small and large maps, hosts with and without a cluster, and every loss rate."""
    scenarios = [draw_scenario(seed) for seed in SEEDS]

    assert {scenario.hosts for scenario in scenarios} == {2, 3, 4, 5}
    assert {scenario.buckets for scenario in scenarios} == {60, 960}
    assert {scenario.cluster for scenario in scenarios} == {False, True}
    assert {scenario.loss for scenario in scenarios} == {0.0, 0.02, 0.1, 0.3}
