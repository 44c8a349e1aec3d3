"""Command line of the simulator, ``python -m tests.simulation``: run one seed, many seeds, or the mutations."""

from __future__ import annotations

import argparse
import concurrent.futures
import gc
import itertools
import multiprocessing
import os
import random
import sys
import time
from collections import Counter
from collections.abc import Iterator

from tests.simulation.mutations.quorum_disk import DISK_COPIES, draw_disk_copies
from tests.simulation.run import (
    CONSTRAINTS,
    FENCING,
    LOCAL,
    REPLICAS,
    REVERTED,
    SEED_BOUNDARIES,
    SITES,
    TIE_BREAKERS,
    RunResult,
    Scenario,
    draw_scenario,
    run_scenario,
)
from tests.simulation.shrink import shrink

TRACE_LINES_SHOWN = 110
OUTAGES_PER_SCENARIO_MIN = 2
COUNTED_SCENARIOS_MIN = 20
"""A sweep of at least this many scenarios fails if it has judged too few outages."""


def main() -> int:
    """Run the command. Return 1 if an invariant was violated."""
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation", description="Simulate whole clusters under faults."
    )
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("--seed", type=int, help="run one scenario; the last line is its trace hash")
    what.add_argument("--seeds", metavar="A..B", help="run the scenarios of this range of seeds")
    what.add_argument("--draw", type=int, metavar="N", help="run random seeds, determined by N, for --minutes")
    what.add_argument("--mutations", action="store_true", help="inject known bugs and check that each is detected")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes (default 1)")
    parser.add_argument("--nodes", type=int, help="override the seed's cluster size")
    parser.add_argument(
        "--log",
        choices=(
            "raft",
            "ordered",
            "disk-reservations",
            "disk-leases",
            DISK_COPIES,
            FENCING,
            LOCAL,
            REPLICAS,
            CONSTRAINTS,
            REVERTED,
            SITES,
            *TIE_BREAKERS,
        ),
        help="override the seed's log or kind of scenario",
    )
    parser.add_argument("--minutes", type=float, help="stop a range of seeds after this time")
    parser.add_argument("--shrink", action="store_true", help="search for a shorter scenario that fails the same way")
    parser.add_argument("--steps", action="store_true", help="print the steps of the scenario")
    arguments = parser.parse_args()
    if arguments.draw is not None and not arguments.minutes:
        parser.error("--draw needs a positive --minutes")
    gc.freeze()
    if arguments.mutations:
        from tests.simulation.mutations.runner import report

        return report(jobs=arguments.jobs)
    if arguments.seed is not None:
        return _run_one(arguments)
    return _sweep(arguments)


def _draw_scenario(seed: int, nodes: int | None, log: str | None) -> Scenario:
    return draw_disk_copies(seed, nodes=nodes) if log == DISK_COPIES else draw_scenario(seed, nodes=nodes, log=log)


def _run_one(arguments: argparse.Namespace) -> int:
    scenario = _draw_scenario(arguments.seed, arguments.nodes, arguments.log)
    print(f"seed {scenario.seed}: {scenario}")
    if arguments.steps:
        print("\n".join(f"  {step}" for step in scenario.steps))
    result = run_scenario(scenario)
    if result.rule:
        _print_failure(result)
        if arguments.shrink:
            shorter = shrink(result)
            print(f"\nshrunk from {len(scenario.steps)} to {len(shorter.scenario.steps)} steps:")
            print("\n".join(f"  {step}" for step in shorter.scenario.steps))
            _print_failure(shorter)
    else:
        counted = ", ".join(f"{count} {what}" for what, count in sorted(result.counts.items()))
        print(f"seed {scenario.seed} passed after {result.cluster_ms / 1000:.1f} s of cluster time: {counted}")
    print(result.trace_hash)
    return 1 if result.rule else 0


def _print_failure(result: RunResult) -> None:
    print(f"\nseed {result.scenario.seed} violated the rule '{result.rule}': {result.what.splitlines()[0]}\n")
    print("\n".join(result.trace[-TRACE_LINES_SHOWN:]))


def _run_seed(task: tuple[int, int | None, str | None]) -> RunResult:
    seed, nodes, log = task
    # A run allocates many short-lived objects. Collect garbage only between runs.
    gc.disable()
    gc.collect()
    return run_scenario(_draw_scenario(seed, nodes, log))


def _seeds(arguments: argparse.Namespace) -> Iterator[int]:
    if arguments.draw is None:
        first, _, last = arguments.seeds.partition("..")
        yield from range(int(first), int(last or first) + 1)
        return
    draw = random.Random(arguments.draw)
    for start, end in itertools.cycle(itertools.pairwise(SEED_BOUNDARIES)):
        yield draw.randrange(start, end)


def _sweep(arguments: argparse.Namespace) -> int:
    seeds = _seeds(arguments)
    started_s, cpu_s = time.monotonic(), 0.0
    until_s = started_s + arguments.minutes * 60 if arguments.minutes else float("inf")
    totals: Counter[str] = Counter()
    failures: list[RunResult] = []
    finished = 0
    cluster_ms = 0
    for result in _results(seeds, arguments, until_s):
        finished += 1
        cluster_ms += result.cluster_ms
        totals.update(result.counts)
        if result.rule:
            failures.append(result)
            print(
                f"seed {result.scenario.seed} ({result.scenario}) violated '{result.rule}':"
                f" {result.what.splitlines()[0]}"
            )
        if finished % 500 == 0:
            print(
                f"... {finished} scenarios, {cluster_ms // 1000} s of cluster time, {len(failures)} failed", flush=True
            )
    passed_s = time.monotonic() - started_s
    times = os.times()
    cpu_s = times.user + times.system + times.children_user + times.children_system
    print(
        f"{finished} scenarios, {cluster_ms / 1000:.0f} s of cluster time in {passed_s:.0f} s"
        f" ({cpu_s:.0f} s of processor time: {cluster_ms / 1000 / max(cpu_s, 0.001):.0f} x real time on one core);"
        f" {len(failures)} failed"
    )
    print(", ".join(f"{count} {what}" for what, count in sorted(totals.items())))
    for failure in failures[:1]:
        _print_failure(failure)
    needed = OUTAGES_PER_SCENARIO_MIN * (finished - len(failures)) if finished >= COUNTED_SCENARIOS_MIN else 0
    print(f"{totals['outages']} true outages were compared with the recorded ones; at least {needed} are required")
    return 1 if failures or not finished or totals["outages"] < needed else 0


def _results(seeds: Iterator[int], arguments: argparse.Namespace, until_s: float) -> Iterator[RunResult]:
    tasks = ((seed, arguments.nodes, arguments.log) for seed in seeds)
    if arguments.jobs == 1:
        for task in tasks:
            if time.monotonic() > until_s:
                return
            yield _run_seed(task)
        return
    context = multiprocessing.get_context("fork")
    with concurrent.futures.ProcessPoolExecutor(arguments.jobs, mp_context=context) as pool:
        waiting: set[concurrent.futures.Future[RunResult]] = set()
        for task in tasks:
            if time.monotonic() > until_s:
                break
            waiting.add(pool.submit(_run_seed, task))
            if len(waiting) >= 2 * arguments.jobs:
                done, waiting = concurrent.futures.wait(waiting, return_when=concurrent.futures.FIRST_COMPLETED)
                yield from (future.result() for future in done)
        yield from (future.result() for future in concurrent.futures.as_completed(waiting))


if __name__ == "__main__":
    sys.exit(main())
