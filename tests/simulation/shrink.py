"""Shrinking: remove steps from a failing scenario as long as it still violates the same rule."""

from __future__ import annotations

from dataclasses import replace

from tests.simulation.run import RunResult, run_scenario

ATTEMPTS_MAX = 150


def shrink(result: RunResult) -> RunResult:
    """Return a result with fewer steps that violates the same rule, or the given result if none is found."""
    best = result
    attempts = 0
    size = max(1, len(best.scenario.steps) // 2)
    while size >= 1 and attempts < ATTEMPTS_MAX:
        start = 0
        while start < len(best.scenario.steps) and attempts < ATTEMPTS_MAX:
            steps = best.scenario.steps[:start] + best.scenario.steps[start + size :]
            attempts += 1
            shorter = run_scenario(replace(best.scenario, steps=steps))
            if shorter.rule == result.rule:
                best = shorter
            else:
                start += size
        size //= 2
    return best
