"""Command line of the MariaDB benchmarks, ``python -m benchmarks.mariadb``.

``faults`` takes one database through mixed faults under write load, on disks that lose unsynced writes in a crash.
The load has two-phase commits, schema changes and long transactions. With ``--postgresql``, it runs on that database.
After each fault, the primary must have every acknowledged commit, two servers must never have been writable at once,
commits must have resumed, and all servers must have equal table checksums. The campaign checks safety, not speed: its
stalls make ``auto`` lengthen the lease. ``--first N --faults 1`` repeats trial N. To see the checks fail, run
``--control --only isolate,power-loss --faults 2``.

``compare`` measures the failover beside Pacemaker, the switchover beside PostgreSQL, and the commit rate beside three
servers that have the same durability settings and no cluster manager.

Needs root, nftables, a C compiler, MariaDB with mariadb-backup, and for the comparisons Pacemaker and PostgreSQL.
"""

from __future__ import annotations

import argparse
import itertools
import json
import random
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Collection, Iterable
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.campaign import trials as campaign
from benchmarks.campaign.checks import Row
from benchmarks.campaign.faults import KINDS, plan
from benchmarks.campaign.postgresql import PostgreSQL
from benchmarks.mariadb import comparisons, endurance
from benchmarks.mariadb.by_hand import Control
from benchmarks.mariadb.databases import Managed
from benchmarks.mariadb.tables import tables
from benchmarks.postgresql import RESULTS
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from tests.lab.commit_client import PROGRAMS

COMPARISONS: Final = ("crash", "switchover", "rate")
OTHER_VERSION: Final = "clussvc@--programs"


def _names(known: Collection[str], text: str) -> list[str]:
    names = text.split(",")
    if unknown := [name for name in names if name not in known]:
        raise argparse.ArgumentTypeError(f"unknown: {', '.join(unknown)}; there are {', '.join(known)}")
    return names


def _arguments() -> argparse.Namespace:
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--seed", type=int, default=1)
    common.add_argument("--results", type=Path, default=RESULTS, metavar="DIRECTORY", help="for results and logs")
    common.add_argument("--programs", default="", metavar="DIRECTORY", help="of another version of MariaDB")
    common.set_defaults(postgresql=False)
    parser = argparse.ArgumentParser(prog="mariadb", description="Measure replicated MariaDB.")
    commands = parser.add_subparsers(dest="command", required=True)

    faults = commands.add_parser("faults", parents=[common], help="run the fault campaign")
    faults.add_argument("--faults", type=int, default=100, metavar="N", help="how many (default: %(default)s)")
    faults.add_argument("--only", type=partial(_names, KINDS), metavar="KIND,...", help=", ".join(KINDS))
    faults.add_argument("--first", type=int, default=1, metavar="N", help="begin with this trial of the seed's plan")
    faults.add_argument("--postgresql", action="store_true", help="test PostgreSQL instead")
    faults.add_argument("--control", action="store_true", help="test an unsafe set-up, in which the checks must fail")

    compare = commands.add_parser("compare", parents=[common], help="compare failover, switchover and commit rate")
    compare.add_argument("--only", type=partial(_names, COMPARISONS), default=COMPARISONS, help=", ".join(COMPARISONS))
    compare.add_argument(
        "--contenders",
        type=partial(_names, comparisons.CRASH_CONTENDERS),
        default="clussvc,pacemaker",
        help=f"of the crash: {', '.join(comparisons.CRASH_CONTENDERS)} (default: %(default)s)",
    )
    compare.add_argument("--crashes", type=int, default=3, metavar="N", help="per contender (default: %(default)s)")
    compare.add_argument("--switchovers", type=int, default=7, metavar="N", help="of each kind (default: %(default)s)")
    compare.add_argument("--pairs", type=int, default=20, metavar="N", help="of turns (default: %(default)s)")

    lasting = commands.add_parser("endurance", parents=[common], help="watch a replica over many transactions")
    lasting.add_argument("--transactions", type=int, default=1_000_000, metavar="N")
    return parser.parse_args()


def _version(program: str, name: str) -> str:
    output = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return f"{name} {re.findall(r'[0-9]+[.][0-9.]+', output)[0]}"


def _progress(row: Row) -> str:
    if "kind" not in row:
        return json.dumps(row)
    recovery = "none" if row["recovery_s"] is None else f"{row['recovery_s']:.1f} s"
    verdict = f"{', '.join(row['violations'])}; logs in {row['logs']}" if row["violations"] else "ok"
    fault = f"{row['number']:3} {row['kind']} ({row['role']})"
    return f"{row['at']} {fault:<46} outage {row['outage_s']:5.2f} s, recovery {recovery}: {verdict}"


def _record(part: str, rows: Iterable[Row], path: Path, arguments: argparse.Namespace) -> list[Row]:
    """Print and save each row as it arrives, and print the tables at the end."""
    seed = arguments.seed
    versions = [_version(str(Path(arguments.programs, "mariadbd")), "MariaDB")]
    if arguments.postgresql:
        versions = [_version(f"{PROGRAMS}/postgres", "PostgreSQL")]
    elif part == "crash" and arguments.programs:
        versions.append(_version("mariadbd", "MariaDB"))
    if part == "crash" and shutil.which("pacemakerd"):
        versions.append(_version("pacemakerd", "Pacemaker"))
    results = {"part": part, "machine": machine(), "versions": " and ".join(versions), "seed": seed, "rows": []}
    for row in rows:
        results["rows"].append(row)
        path.write_text(json.dumps(results, indent=1) + "\n")
        print(_progress(row), flush=True)
    if results["rows"]:
        print(f"\n{tables(results)}\n\nResults saved to {path}\n", flush=True)
    return results["rows"]


def _path(arguments: argparse.Namespace, name: str) -> Path:
    database = "postgresql" if arguments.postgresql else "mariadb"
    return arguments.results / f"{database}-{name}-{time.strftime('%Y%m%dT%H%M%S')}.json"


def _run_campaign(arguments: argparse.Namespace) -> bool:
    is_selection = arguments.only or arguments.first > 1 or arguments.faults < len(KINDS)
    path = _path(arguments, "control" if arguments.control else "selection" if is_selection else "faults")
    skipped = arguments.first - 1
    trials = itertools.islice(plan(arguments.seed, arguments.only or list(KINDS)), skipped, skipped + arguments.faults)
    make_database = Control if arguments.control else partial(Managed, volatile=True, programs=arguments.programs)
    if arguments.postgresql:
        make_database = partial(PostgreSQL, volatile=True)
    rows = _record("faults", campaign.run(make_database, trials, path.with_suffix(".logs")), path, arguments)
    return not any(row["violations"] for row in rows)


def _run_comparisons(arguments: argparse.Namespace) -> bool:
    rng = random.Random(arguments.seed)
    contenders = arguments.contenders
    if not shutil.which("pacemakerd"):
        print("pacemaker: skipped, since pacemakerd is not installed")
        contenders = [name for name in contenders if not name.startswith("pacemaker")]
    if arguments.programs:
        comparisons.CRASH_CONTENDERS[OTHER_VERSION] = partial(Managed, programs=arguments.programs)
        contenders = [*contenders, OTHER_VERSION]
    measurements = {
        "crash": partial(comparisons.crash, contenders, arguments.crashes, rng),
        "switchover": partial(comparisons.switchover, arguments.switchovers, rng),
        "rate": partial(comparisons.rate, arguments.pairs),
    }
    rows = []
    failures = Failures()
    for part in arguments.only:
        path = _path(arguments, part)
        with failures.contained(part):
            rows += _record(part, measurements[part](path.with_suffix(".logs")), path, arguments)
    has_lost = any(row.get("lost") and not row["contender"].startswith("pacemaker") for row in rows)
    return not (has_lost or failures.names)


def _run_endurance(arguments: argparse.Namespace) -> bool:
    rows = endurance.run(arguments.transactions, arguments.programs)
    _record("endurance", rows, _path(arguments, "endurance"), arguments)
    return True


def main() -> int:
    """Run the benchmark. Return 1 if the campaign found a violation, or clussvc lost a commit in a comparison."""
    arguments = _arguments()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    arguments.results.mkdir(parents=True, exist_ok=True)
    run = {"faults": _run_campaign, "compare": _run_comparisons, "endurance": _run_endurance}[arguments.command]
    return 0 if run(arguments) else 1


if __name__ == "__main__":
    sys.exit(main())
