"""Runs a range of seeds: ``python -m tests.simulation.shutdown FIRST LAST``."""

import sys

from tests.simulation.shutdown.scenario import Scenario

failures = 0
for seed in range(int(sys.argv[1]), int(sys.argv[2]) + 1):
    scenario = Scenario(seed)
    try:
        scenario.run()
    except AssertionError as error:
        failures += 1
        print(f"seed {seed}, {scenario}: {error}")
sys.exit(f"{failures} seeds failed" if failures else 0)
