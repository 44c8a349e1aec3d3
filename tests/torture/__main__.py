"""Command line of the torture test, ``python -m tests.torture``. ``script/torture`` sets up its environment.

Five machines, each in its own namespaces, form a cluster. Clients read and change registers and lists through Pyro5 on
any node. An administrator moves other groups, each with a resource that records when it is online. Meanwhile services
are killed and frozen, machines crash and are paused, links fail wholly or partly, and disks fill up or slow down. Short
stalls make nodes suspend their groups, among them counters on shared disks and a replicated PostgreSQL database. Some
partial faults stay in place until every group is served and changes commit in spite of them.

At the end all faults are healed, all nodes must agree, and the histories are checked: every register is linearizable,
no acknowledged change is lost, no change is applied twice, no resource is online twice, and the status and the event
history agree with what ran. The exit code is 1 if an invariant was violated or anything unexpected happened. The
histories and logs are then kept.
"""

from __future__ import annotations

import argparse
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from types import FrameType

from rich.console import Console
from rich.text import Text

from clussvc.model.settings import PROFILES
from cluster_cli.lab.lab import Lab, LabError
from tests.torture.faults import KINDS
from tests.torture.result import show
from tests.torture.run import SMALL_DISKS, Plan, Run, small_disks
from tests.torture.workloads import WORKLOADS, available_workloads

KEPT_FILES = ("*.txt", "*.jsonl", "n*/service.out", "n*/data/service.log*", "n*/**/monitor.log")
"""Patterns of the files to keep, relative to the run's directory."""


def parse(args: Sequence[str] | None = None) -> argparse.Namespace:
    """Parse and validate the options."""
    parser = argparse.ArgumentParser(prog="torture", description="Test a cluster on this machine under faults.")
    parser.add_argument("--minutes", type=float, default=30.0, help="duration (default: 30)")
    parser.add_argument("--nodes", type=int, default=5, help="number of machines, 3 to 9 (default: 5)")
    parser.add_argument("--clients", type=int, default=24, help="concurrent clients, 1 to 28 (default: 24)")
    parser.add_argument("--think-ms", type=int, default=0, help="client pause between operations (default: none)")
    parser.add_argument("--seed", type=int, help="seed for faults and operations (default: random)")
    parser.add_argument("--faults", default=",".join(KINDS), help="comma-separated fault kinds (default: all)")
    parser.add_argument(
        "--workloads",
        default=",".join(available_workloads()),
        help=f"comma-separated workloads with data: {', '.join(WORKLOADS)} (default: those that can run here)",
    )
    parser.add_argument("--profile", choices=sorted(PROFILES), default="lan", help="timing profile (default: lan)")
    parser.add_argument("--keep-histories", type=Path, metavar="DIR", help="always keep histories and logs here")
    arguments = parser.parse_args(args)
    arguments.kinds = tuple(kind for kind in arguments.faults.split(",") if kind)
    if unknown := set(arguments.kinds) - set(KINDS):
        parser.error(f"--faults: unknown kind {', '.join(sorted(unknown))}; choose from {', '.join(KINDS)}")
    arguments.workloads = tuple(workload for workload in arguments.workloads.split(",") if workload)
    if unknown := set(arguments.workloads) - set(WORKLOADS):
        parser.error(f"--workloads: unknown workload {', '.join(sorted(unknown))}; choose from {', '.join(WORKLOADS)}")
    if not 3 <= arguments.nodes <= 9:
        parser.error("--nodes must be between 3 and 9")
    # A node serves 64 connections. Each client uses two, and the harness a few more.
    if not 1 <= arguments.clients <= 28:
        parser.error("--clients must be between 1 and 28")
    if not 0 < arguments.minutes <= 7 * 24 * 60:
        parser.error("--minutes must be more than 0 and at most a week")
    return arguments


def torture(arguments: argparse.Namespace, directory: Path, console: Console) -> bool:
    """Run the test in this directory. Return whether it passed."""
    seed = arguments.seed if arguments.seed is not None else random.SystemRandom().randrange(1_000_000)
    begun_s = time.monotonic()

    def log(text: str) -> None:
        console.print(Text(f"{time.monotonic() - begun_s:7.1f} s  {text}"), soft_wrap=True)

    log(f"seed {seed}; workloads with data: {', '.join(arguments.workloads) or 'none'}")
    plan = Plan(
        seconds=arguments.minutes * 60,
        nodes=arguments.nodes,
        clients=arguments.clients,
        seed=seed,
        kinds=arguments.kinds,
        workloads=arguments.workloads,
        profile=arguments.profile,
        think_s=arguments.think_ms / 1000,
    )
    with small_disks(directory, SMALL_DISKS) as disks:
        # An interrupted run has no result, so its files are kept only on request.
        worth_keeping = arguments.keep_histories is not None
        try:
            with Lab(directory=directory, nodes=plan.nodes, slow_disks="slow-disk" in plan.kinds) as lab:
                try:
                    result = Run(plan, lab, disks, log).execute()
                except Exception:
                    worth_keeping = True
                    raise
                show(console, result)
                worth_keeping = worth_keeping or not result.good
                return result.good
        finally:
            if worth_keeping:
                kept = keep(directory, arguments.keep_histories)
                console.print(f"seed {seed}; histories and logs are in {kept}", soft_wrap=True)


def keep(directory: Path, where: Path | None) -> str:
    """Copy the histories and logs, and return the path of the copy."""
    destination = where or Path(tempfile.mkdtemp(prefix="torture-", dir=os.environ.get("TORTURE_KEEP")))
    destination.mkdir(parents=True, exist_ok=True)
    for pattern in KEPT_FILES:
        for path in directory.glob(pattern):
            target = destination / path.relative_to(directory)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(path, target)
    return str(destination)


def _exit_on_signal(number: int, _: FrameType | None) -> None:
    raise SystemExit(128 + number)


def main() -> int:
    """Return 0 if the test passed, 1 if it failed or could not run, and 130 on an interrupt."""
    arguments = parse()
    signal.signal(signal.SIGTERM, _exit_on_signal)
    signal.signal(signal.SIGHUP, _exit_on_signal)
    console = Console(highlight=False)
    if shutil.which("nft") is None:
        console.print("The test could not run: nft is missing; see script/setup-system --tests.", style="bold red")
        return 1
    directory = Path(tempfile.mkdtemp(prefix="lab-"))
    try:
        return 0 if torture(arguments, directory, console) else 1
    except (LabError, AssertionError, subprocess.SubprocessError, OSError) as problem:
        console.print(f"The test could not run: {problem}", style="bold red", markup=False, soft_wrap=True)
        return 1
    except KeyboardInterrupt:
        console.print("Interrupted; everything was cleaned up.")
        return 130
    finally:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())
