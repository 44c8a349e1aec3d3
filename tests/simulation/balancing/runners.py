"""Selects the runner of a load-balancing scenario by its seed."""

from __future__ import annotations

from tests.simulation.balancing.ageing import FIRST_AGED_SEED, AgedRunner
from tests.simulation.balancing.lasting import FIRST_LASTING_SEED, LastingFaultRunner
from tests.simulation.balancing.scenario import FIRST_STALL_SEED, ArbitrationRunner, RunResult, Scenario, ScenarioRunner
from tests.simulation.balancing.stalls import StallRunner


def run_scenario(scenario: Scenario) -> RunResult:
    """Run a scenario and return its result."""
    if scenario.seed >= FIRST_AGED_SEED:
        return AgedRunner(scenario).run()
    if scenario.seed >= FIRST_LASTING_SEED:
        return LastingFaultRunner(scenario).run()
    if scenario.seed >= FIRST_STALL_SEED:
        return StallRunner(scenario).run()
    return (ArbitrationRunner if scenario.arbitration else ScenarioRunner)(scenario).run()
