"""Command latency benchmark: the run time of status commands. Run ``python -m benchmarks.startup``.

On a three-node lab cluster, it runs commands of the cluster.exe syntax alternately with their Linux-style equivalents.
It then runs ``crm_mon -1`` and ``pcs status`` on a Pacemaker cluster, if they are installed. Each command is timed from
start to exit, twenty times. Needs root.
"""

from __future__ import annotations

import argparse
import compileall
import json
import resource
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

from benchmarks.peers.clussvc import Clussvc
from benchmarks.peers.contender import Contender
from benchmarks.peers.pacemaker import Pacemaker
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from clussvc.admin.client import connect
from cluster_cli.lab.lab import REPOSITORY, Lab, Node, environment, eventually
from tests.lab.cluster import Cluster
from tests.releases.released import released

RESULTS: Final = Path(__file__).with_name("results")
READY_TIMEOUT_S: Final = 120.0
CLUSTER: Final = str(Path(sys.executable).with_name("cluster"))
RATIO_MAX: Final = 1.3
"""The target: how many times as long as its cluster.exe equivalent a Linux-style command may take."""

RESOURCE_LISTS: Final = ("res", "resource list --all")
PAIRS: Final = (
    ("/health", "status"),
    ("group", "group list --all"),
    ("node", "node list --all"),
    RESOURCE_LISTS,
    ("group WEB /moveto:NODE2 /whatif", "group move WEB NODE2 --dry-run"),
    ("group WEB /prop FailoverThreshold=9", "group set WEB FailoverThreshold=9"),
)
"""Lines of the cluster.exe syntax, each with its Linux-style equivalent."""

Command = tuple[str, ...]


def time_once(node: Node, words: Command) -> tuple[float, float]:
    """Run a command, and return its wall-clock and processor time in milliseconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    start_s = time.perf_counter()
    completed = subprocess.run(
        node.enter(*words), capture_output=True, check=False, env=environment(CLUSSVC_SOCKET=str(node.socket))
    )
    wall_s = time.perf_counter() - start_s
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    assert completed.returncode == 0, f"{words}: {completed.stderr.decode()[:500]}"
    return wall_s * 1000, (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) * 1000


def time_commands(node: Node, commands: Sequence[Command], times: int, remark: str = "") -> list[dict[str, Any]]:
    """Run the commands in turns, so that a change of load affects all alike, and summarise the times of each."""
    # Discard the first round, which warms the caches.
    _, *rounds = ([time_once(node, words) for words in commands] for _ in range(times + 1))
    found = []
    for at, words in enumerate(commands):
        wall_ms, cpu_ms = zip(*(each[at] for each in rounds), strict=True)
        found.append(
            {
                "program": shlex.join((Path(words[0]).name, *words[1:])) + (f" # {remark}" if remark else ""),
                "median_ms": round(statistics.median(wall_ms), 1),
                "min_ms": round(min(wall_ms), 1),
                "max_ms": round(max(wall_ms), 1),
                "cpu_ms": round(statistics.median(cpu_ms), 1),
            }
        )
    return found


def time_pair(node: Node, lines: tuple[str, str], times: int, remark: str = "") -> list[dict[str, Any]]:
    """Time a cluster.exe line and its Linux-style equivalent. The latter's result has the ratio of the medians."""
    old, new = time_commands(node, [(CLUSTER, *shlex.split(line)) for line in lines], times, remark)
    return [old, {**new, "ratio": round(new["median_ms"] / old["median_ms"], 2)}]


@contextmanager
def first_node(make: Callable[[Lab], Contender]) -> Iterator[Node]:
    """Run a cluster, and yield its first node."""
    temporary = tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)
    with temporary as directory, Lab(directory=Path(directory)) as lab:
        contender = make(lab)
        contender.begin()
        eventually(contender.ready, f"{contender.name} is ready", timeout_s=READY_TIMEOUT_S)
        yield lab[1]


def measure_clussvc(times: int) -> list[dict[str, Any]]:
    """Time all pairs of commands, and then the list of resources in a large cluster."""
    # An installed program has its bytecode. A clone may lack it, for example with PYTHONDONTWRITEBYTECODE.
    for package in ("clussvc", "cluster_cli"):
        compileall.compile_dir(REPOSITORY / package, quiet=1)
    with first_node(lambda lab: Clussvc(lab, "lan")) as node, connect(socket_path=str(node.socket)) as cluster:
        found = [one for lines in PAIRS for one in time_pair(node, lines, times)]
        for group in (f"G{number}" for number in range(20)):
            made = (("Resource", "create", f"{group}-{each}", "Generic Application", group) for each in range(50))
            cluster.change_many([("Group", "create", group), *made])
        return [*found, *time_pair(node, RESOURCE_LISTS, times, "of 1,000")]


def measure_beside(commit: str, times: int) -> list[dict[str, Any]]:
    """Time the commands of this checkout and of a release in turns, each on a cluster of its own."""
    for package in ("clussvc", "cluster_cli"):
        compileall.compile_dir(REPOSITORY / package, quiet=1)
    with ExitStack() as stack:
        programs = []
        for source in (released(commit), REPOSITORY):
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True))
            lab = stack.enter_context(Lab(directory=Path(directory), nodes=3))
            for node in lab.nodes:
                node.release = None if source == REPOSITORY else source
            Cluster(lab).form("lan")
            with connect(socket_path=str(lab[1].socket)) as cluster:
                cluster.change("Group", "create", "WEB", "NODE1")
            settings = (f"PYTHONPATH={source}", f"CLUSSVC_SOCKET={lab[1].socket}")
            programs.append(("env", *settings, sys.executable, "-P", "-m", "cluster_cli"))
        results = []
        for line in (line for pair in PAIRS for line in pair):
            old, new = time_commands(lab[1], [(*program, *shlex.split(line)) for program in programs], times)
            results.append(
                {**new, "program": f"cluster {line}", "ratio": round(new["median_ms"] / old["median_ms"], 2)}
            )
    return results


def measure_pacemaker(times: int) -> list[dict[str, Any]]:
    """Time those of Pacemaker's status commands that are installed."""
    peers = [words for words in (("crm_mon", "-1"), ("pcs", "status")) if shutil.which(words[0])]
    if not peers or not shutil.which("pacemakerd"):
        print("Pacemaker: skipped, since it is not installed (Debian: pacemaker corosync pacemaker-cli-utils pcs)")
        return []
    with first_node(lambda lab: Pacemaker(lab, None, "10s")) as node:
        return time_commands(node, peers, times)


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="startup", description="Measure the run time of status commands.")
    parser.add_argument("--times", type=int, default=20)
    parser.add_argument("--no-pacemaker", action="store_true", help="measure only clussvc")
    parser.add_argument("--beside", metavar="COMMIT", help="compare each command with that of this release instead")
    parser.add_argument("--output", type=Path)
    arguments = parser.parse_args()
    found = measure_beside(arguments.beside, arguments.times) if arguments.beside else measure_clussvc(arguments.times)
    failures = Failures()
    if not arguments.no_pacemaker and not arguments.beside:
        with failures.contained("Pacemaker"):
            found += measure_pacemaker(arguments.times)
    print(f"{'program':<56} {'median ms':>10} {'min':>8} {'max':>8} {'cpu ms':>8} {'ratio':>8}")
    for one in found:
        rest = " ".join(f"{one.get(key, ''):>8}" for key in ("min_ms", "max_ms", "cpu_ms", "ratio"))
        print(f"{one['program']:<56} {one['median_ms']:>10} {rest}".rstrip())
    worst = max(one.get("ratio", 0) for one in found)
    what, target = ("The new", 1) if arguments.beside else ("The Linux-style", RATIO_MAX)
    print(f"\n{what} commands take at most {worst} times as long; the target is {target}.")
    path = arguments.output or RESULTS / f"startup-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"machine": machine(), "programs": found}, indent=2) + "\n")
    print(f"\nResults saved to {path}")
    return failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
