"""Mutation runner: finds a scenario that detects each mutation, then repeats it without the mutation as a control."""

from __future__ import annotations

import concurrent.futures
import logging
import multiprocessing

from tests.simulation.mutations.catalog import MUTATIONS, Detection, detect, mutation_named
from tests.simulation.run import run_scenario


def report(*, jobs: int) -> int:
    """Print one line for each mutation. Return 1 if any was not caught or its control run failed."""
    failed = 0
    print(f"{'mutation':<32} {'breaks':<14} {'seed':>4} {'of':>4} {'cpu s':>6}  caught by")
    context = multiprocessing.get_context("fork")
    with concurrent.futures.ProcessPoolExecutor(jobs, mp_context=context) as pool:
        for caught, control in pool.map(_detect_with_control, [mutation.name for mutation in MUTATIONS]):
            mutation = mutation_named(caught.name)
            if not caught.seed:
                verdict = "NOT CAUGHT"
            elif control:
                verdict = f"NOTHING PROVED: the same scenario violates {control!r} without the mutation"
            else:
                verdict = f"{caught.rule}: {caught.description}"
            failed += not caught.seed or bool(control)
            print(
                f"{mutation.name:<32} {mutation.breaks:<14} {caught.seed or '-':>4} {mutation.seeds_max:>4}"
                f" {caught.cpu_s:>6.1f}  {verdict}",
                flush=True,
            )
    print(f"{len(MUTATIONS) - failed} of {len(MUTATIONS)} mutations caught")
    return 1 if failed else 0


def _detect_with_control(name: str) -> tuple[Detection, str]:
    """Return the outcome for the mutation, and the rule that the control run violates (normally none)."""
    logging.disable(logging.CRITICAL)
    caught = detect(name)
    return caught, run_scenario(mutation_named(name).scenario(caught.seed)).rule if caught.seed else ""
