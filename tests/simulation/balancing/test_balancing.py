"""Random stories of load-balancing hosts: no promise is broken, and all of them end well."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.nlb.protocol.messages import HostsOnline, NodesUp
from tests.simulation.balancing.mutations import MUTATIONS, detect, mutation_named
from tests.simulation.balancing.scenario import (
    FIRST_ARBITRATION_SEED,
    RunResult,
    ScenarioRunner,
    draw_scenario,
    run_scenario,
)

SEEDS = range(20)
RECEIVE_FAULT_SEEDS = range(3)
QUICK_MUTATIONS = tuple(mutation.name for mutation in MUTATIONS if mutation.seeds_max <= 60)
"""Those that are caught at once; ``python -m tests.simulation.balancing --mutations`` tries all."""


def assert_passed(result: RunResult) -> None:
    """Fail with the story in words unless it ended well."""
    assert not result.rule, "\n".join([f"seed {result.scenario.seed}: {result.scenario}", *result.trace])


@pytest.mark.parametrize("seed", SEEDS)
def test_a_random_story_breaks_no_promise_and_ends_well(seed: int) -> None:
    """One taker, connections stay, service goes on, no traffic without quorum, and one map in the end."""
    assert_passed(run_scenario(draw_scenario(seed)))


@pytest.mark.parametrize("seed", range(FIRST_ARBITRATION_SEED, FIRST_ARBITRATION_SEED + 15))
def test_lost_heartbeats_never_give_a_client_two_takers(seed: int) -> None:
    """The cluster network works throughout, so no cut of the segment excuses an overlap."""
    assert_passed(run_scenario(draw_scenario(seed)))


def test_a_seed_tells_the_same_story() -> None:
    """Nothing but the seed decides."""
    one, two = run_scenario(draw_scenario(7)), run_scenario(draw_scenario(7))

    assert one == two
    assert one.frames > 100


@pytest.mark.parametrize("seed", RECEIVE_FAULT_SEEDS)
def test_a_deaf_host_lets_the_others_serve_all(seed: int) -> None:
    """On any segment: while one host hears nobody, the others have all buckets; when it hears, one map follows."""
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
def test_a_mutation_is_caught_and_its_story_ends_well_without_it(name: str) -> None:
    """Whatever is taken away, the referee notices; the same story of the whole product ends well."""
    caught = detect(mutation_named(name))

    assert caught is not None, "the referee saw nothing"
    assert_passed(run_scenario(caught.scenario))


def test_the_seeds_draw_every_sort_of_segment() -> None:
    """Small and large maps, with a cluster and without, on good networks and on bad ones."""
    plots = [draw_scenario(seed) for seed in SEEDS]

    assert {scenario.hosts for scenario in plots} == {2, 3, 4, 5}
    assert {scenario.buckets for scenario in plots} == {60, 960}
    assert {scenario.cluster for scenario in plots} == {False, True}
    assert {scenario.loss for scenario in plots} == {0.0, 0.02, 0.1, 0.3}
