"""Application benchmark: what clients see of deployments and of patching. Run ``python -m benchmarks.applications``.

Three systemd-nspawn machines run gunicorn behind Network Load Balancing, and a replicated PostgreSQL. The method is
described in docs/performance.md. Needs root, systemd-container, postgresql and dpkg-dev. The host is not changed.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from benchmarks.applications import scenarios
from benchmarks.applications.setting import open_setting
from benchmarks.applications.shop import FAULTS
from benchmarks.applications.tables import tables
from benchmarks.support.machine import machine
from tests.systemd.machine import missing

RESULTS: Final = Path(__file__).parents[1] / "results"
SCENARIOS: Final = (*FAULTS, "patch", "good")


def measure(names: list[str], deployments: int) -> Iterator[tuple[str, dict[str, Any]]]:
    """Run the scenarios one after the other on the same cluster, and yield the name and the figures of each."""
    with open_setting() as setting:
        for name in names:
            if name == "good":
                figures = scenarios.good_deployments(setting, deployments)
            elif name == "patch":
                figures = scenarios.patching(setting)
            else:
                figures = scenarios.bad_deployment(setting, name)
            figures["load"] = os.getloadavg()[0]
            print(f"{name}: {json.dumps(figures)}", flush=True)
            yield name, figures


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="applications", description="Measure deployments and patching under load.")
    parser.add_argument("--scenarios", type=lambda text: text.split(","), default=list(SCENARIOS))
    parser.add_argument("--deployments", type=int, default=5, help="the number of good deployments")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.scenarios if name not in SCENARIOS]:
        parser.error(f"unknown scenario {', '.join(unknown)}; there are {', '.join(SCENARIOS)}")
    if obstacle := missing():
        parser.error(obstacle)
    results = {"machine": machine(), "scenarios": dict(measure(arguments.scenarios, arguments.deployments))}
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"applications-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.write_text(json.dumps(results, indent=2) + "\n")
    print(f"\n{tables(results)}\n\nResults saved to {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
