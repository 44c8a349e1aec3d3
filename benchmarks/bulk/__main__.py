"""Scalability benchmark with any size: ``python -m benchmarks.bulk SUBJECT...`` prints ratios beside their targets.

It publishes nothing, and works in a tree that is being edited. ``python -m benchmarks --subject`` measures the figures
of benchmarks/README.md, which describes the method. Needs root.
"""

from __future__ import annotations

import argparse
import os
import sys
import traceback
from collections.abc import Iterator
from typing import Final

from benchmarks.bulk import subjects
from benchmarks.published import runner, targets
from benchmarks.published.plan import PACEMAKER
from benchmarks.published.results import Result, Row, revision_of
from benchmarks.support.machine import ROOT, machine
from clussvc.model.settings import PROFILES

CHOICES: Final = (*subjects.STEPS, "addresses", "recovery")
ADDRESS_SAMPLES: Final = 3


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.bulk", description="Measure many real resources.")
    parser.add_argument("subjects", nargs="+", choices=CHOICES, metavar="SUBJECT", help=", ".join(CHOICES))
    parser.add_argument("--groups", type=int, default=subjects.GROUPS, help="on three nodes together")
    parser.add_argument("--pacemaker", action="store_true", help="also measure Pacemaker's cold start and drain")
    parser.add_argument("--limit", type=float, default=subjects.LIMIT_S, help="seconds for a cold start or a drain")
    parser.add_argument("--addresses", type=int, nargs=2, default=subjects.ADDRESSES, metavar=("FEW", "MANY"))
    parser.add_argument("--resources", type=int, nargs=2, default=subjects.RESOURCES, metavar=("FEW", "MANY"))
    parser.add_argument("--scripts", action="store_true", help="recover scripts that keep a file, instead of programs")
    parser.add_argument("--profile", choices=sorted(PROFILES), default=subjects.PROFILE)
    return parser


def _collect(measurement: Iterator[Row], programs: tuple[str, ...] = ()) -> Result:
    """Run a measurement. If it fails, the result has the rows up to then."""
    rows = []
    problem = ""
    try:
        for row in measurement:
            rows.append(row)
    except Exception:  # noqa: BLE001
        traceback.print_exc()
        problem = "failed"
    return Result(
        rows=rows,
        problem=problem,
        revision=str(revision_of(ROOT)),
        machine=machine(),
        versions=runner.versions(programs),
        load=round(os.getloadavg()[0], 1),
    )


def main() -> int:
    """Run the chosen subjects and print their tables. Return 1 if one has failed."""
    arguments = _parser().parse_args()
    chosen, profile = arguments.subjects, arguments.profile
    steps = [step for step in subjects.STEPS if step in chosen]
    results = {}
    tables = []
    if steps:
        tables.append(targets.many_groups)
        results["bulk-clussvc"] = _collect(subjects.clussvc(1, arguments.groups, steps, arguments.limit, profile))
        if arguments.pacemaker:
            measurement = subjects.pacemaker(1, arguments.groups, steps, arguments.limit)
            results["bulk-pacemaker"] = _collect(measurement, PACEMAKER)
    if "addresses" in chosen:
        tables.append(targets.idle_node)
        results["idle-addresses"] = _collect(subjects.idle_addresses(ADDRESS_SAMPLES, arguments.addresses, profile))
    if "recovery" in chosen:
        tables.append(targets.recovery)
        results["recovery"] = _collect(subjects.recovery(1, arguments.resources, arguments.scripts, profile))
    for table in tables:
        print(f"\n{table(results)}")
    return int(any(result.problem for result in results.values()))


if __name__ == "__main__":
    sys.exit(main())
