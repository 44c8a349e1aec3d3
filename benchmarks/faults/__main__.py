"""Command line of the fault matrix, ``python -m benchmarks.faults``. docs/performance.md describes the method.

Besides the partial faults of that page, ``--faults`` accepts ``crash``, ``slow-crash`` (with slow syncs on all nodes),
``stalls``, and ``links``: every pattern of one-way link failures that leaves two nodes connected. For clussvc, a trial
also checks that two nodes can still commit a change, and after a link pattern that every node reports a broken link.

Needs root, nftables, a C compiler, and for the other products ``script/setup-system --migration`` and ``--postgresql``.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from collections import deque
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from benchmarks.faults import trial
from benchmarks.faults.catalogue import FAULTS, LINKS, PARTS
from benchmarks.faults.subjects import CONTENDERS, Subject, repair
from benchmarks.faults.tables import flaws, tables
from benchmarks.faults.trial import Row
from benchmarks.hiccups import RESULTS
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from cluster_cli.lab.lab import Lab

PLACEMENTS: Final = {"no": [False], "yes": [True], "both": [False, True]}
FAILED_SETUPS_MAX: Final = 3


@contextlib.contextmanager
def _running(name: str, logs: Path) -> Iterator[Subject]:
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory,
        Lab(directory=Path(directory), slow_disks=CONTENDERS[name].slow_disks) as lab,
    ):
        try:
            yield CONTENDERS[name].start(lab)
        finally:
            logs.mkdir(exist_ok=True)
            for node in lab.nodes:
                if node.log.exists():
                    shutil.copy(node.log, logs / f"{name}-{time.strftime('%H%M%S')}-{node.name}.log")


def measure(
    name: str, faults: Sequence[str], placements: Sequence[bool], logs: Path, hold_s: float = 0
) -> Iterator[Row]:
    """Run each fault once for each placement, which is whether the owner coordinates.

    The cluster is replaced only if it does not recover.
    """
    entry = CONTENDERS[name]
    faults = [fault for fault in faults if entry.slow_disks or fault != "slow-crash"]
    pending = deque((fault, together) for together in placements for fault in faults)
    failed_setups = 0
    while pending:
        row = None
        try:
            with _running(name, logs) as subject:
                while pending:
                    fault, together = pending[0]
                    options = {"owner_coordinates": together, "hold_s": hold_s}
                    row = {"contender": name, "fault": fault, **options, **trial.run(subject, entry, fault, **options)}
                    pending.popleft()
                    yield row | {"lost": subject.lost(repair(subject))}
                    row, failed_setups = None, 0
        except AssertionError as problem:
            print(f"{name}: replacing the cluster: {str(problem)[:300]}", flush=True)
            if row is not None:
                yield row | {"stuck": True}
            elif (failed_setups := failed_setups + 1) == FAILED_SETUPS_MAX:
                raise


def _line(row: Row) -> str:
    facts = [f"moves {row['moves']}", f"interruptions {len(row['interruptions'])}", f"load {row['load']}"]
    if row["lease_ms"]:
        facts += [f"lease {row['lease_ms']} ms", f"{'A' if row['owner_coordinates'] else 'B'} coordinates"]
    return (
        f"{time.strftime('%H:%M:%S')} {row['contender']} {row['fault']:<21} {row['outage_s']:6.2f} s"
        f"  ({', '.join(facts)})  {', '.join(flaws(row))}"
    )


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="faults", description="Measure outages while a fault stays in place.")
    faults = f"{', '.join([*PARTS, *(fault for fault in FAULTS if fault not in LINKS)])}, or a pattern such as AB+CA"
    parser.add_argument("--contenders", default=",".join(CONTENDERS), help="default: %(default)s")
    parser.add_argument("--faults", default="crash,partial,slow-crash,stalls", help=f"{faults} (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--owner-coordinates", choices=PLACEMENTS, default="both", help="for clussvc (default: both)")
    parser.add_argument("--hold", type=float, default=0, metavar="SECONDS", help="keep each fault at least this long")
    output = RESULTS / f"faults-{time.strftime('%Y%m%dT%H%M%S')}-{os.getpid()}.json"
    parser.add_argument("--output", type=Path, default=output, help="the results; service logs are kept beside them")
    parser.add_argument("--report", type=Path, nargs="+", help="only print the tables of these result files")
    arguments = parser.parse_args()
    arguments.contenders = arguments.contenders.split(",")
    arguments.faults = [fault for word in arguments.faults.split(",") for fault in PARTS.get(word, [word])]
    for given, known in ((arguments.contenders, CONTENDERS), (arguments.faults, FAULTS)):
        if unknown := [one for one in given if one not in known]:
            parser.error(f"unknown: {', '.join(unknown)}; there are {', '.join(known)}")
    return arguments


def main() -> int:
    """Run the benchmark, print the results and save them."""
    arguments = _arguments()
    if arguments.report:
        print(tables([row for path in arguments.report for row in json.loads(path.read_text())["trials"]]))
        return 0
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    arguments.output.parent.mkdir(parents=True, exist_ok=True)
    results = {"machine": machine(), "trials": []}
    failures = Failures()
    for name in arguments.contenders:
        if (program := CONTENDERS[name].program) and shutil.which(program) is None:
            print(f"{name}: skipped, since {program} is not installed", flush=True)
            continue
        placements = PLACEMENTS[arguments.owner_coordinates] if name.startswith("clussvc") else [False]
        logs = arguments.output.with_suffix(".logs")
        with failures.contained(name):
            for row in measure(name, arguments.faults, placements * arguments.rounds, logs, arguments.hold):
                results["trials"].append(row)
                arguments.output.write_text(json.dumps(results, indent=1) + "\n")
                print(_line(row), flush=True)
    print(f"\n{tables(results['trials'])}\n\nResults saved to {arguments.output}")
    return failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
