"""Hiccup benchmark: what a stall that ends by itself costs a service, under clussvc, Pacemaker and Patroni.

``python -m benchmarks.hiccups [--subjects clussvc,pacemaker,patroni] [--faults network,machines] [--trials 10]``

A client keeps TCP connections to the server open and busy, and opens a new one every 10 ms (50 ms for PostgreSQL). Each
trial records whether the same server process answers afterwards, whether the open connections survived, and the time
from the end of the fault to the first answer on a new connection after which none fails. The lengths are log-uniform
between ``--shortest`` and ``--longest``, with one from each of ``--trials`` equal parts of that range.

| fault | what happens |
|---|---|
| network | the switch forwards nothing; all links stay up |
| machines | all machines pause, and resume within 50 ms of each other |
| links | all links of the nodes go down, as when the switch restarts |
| bursts | the network stalls repeatedly, with gaps so short that stalls hit suspensions and resumes |
| decay | the switch drops a share of all packets, which rises from none to all |
| one-way | the switch drops all packets to the owner, or all packets from it |
| congestion | the switch's ports are limited to 1 Mbit/s, and the client floods the nodes |
| move | the network stalls during a planned move (clussvc only) |
| start | the network stalls while the group is restarted (clussvc only) |

After every trial the server must run on exactly one machine, and clussvc's history must have an event about the group
if it was restarted or moved. ``--report FILE...`` prints one table for the results of several runs. Needs root and nft.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from benchmarks.peers.hiccup_subjects import SUBJECTS, Subject
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from cluster_cli.lab import hiccups
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Node

RESULTS: Final = Path(__file__).with_name("results")
STEADY_S: Final = 1.5
"""How long new connections must be answered without a failure before the service counts as back."""
DECAY_STEPS: Final = 10
FLOOD: Final = """
import socket, sys, time
wire = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
while time.sleep(0.002) is None:
    for address in sys.argv[1:]:
        wire.sendto(bytes(1_200), (address, 9))
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """The faults, as methods that return when the fault has ended."""

    subject: Subject
    owner: Node
    length_s: float
    rng: random.Random

    def _hold(self, fault: contextlib.AbstractContextManager[None]) -> None:
        with fault:
            time.sleep(self.length_s)

    def network(self) -> None:
        self._hold(self.subject.stalled())

    def machines(self) -> None:
        self._hold(hiccups.paused(self.subject.lab, self.subject.lab.nodes))

    def links(self) -> None:
        self._hold(hiccups.links_down(self.subject.lab, self.subject.lab.nodes))

    def bursts(self) -> None:
        end_s = time.monotonic() + self.length_s
        while time.monotonic() < end_s:
            time.sleep(self.rng.uniform(0, 0.3))
            with self.subject.stalled():
                time.sleep(self.rng.uniform(0.3, 0.9))

    @contextlib.contextmanager
    def _dropping(self) -> Iterator[Callable[[str], None]]:
        """Yield a function that sets which packets the switch drops, as an nftables match."""
        nft = self.subject.lab.on_switch
        nft("nft", "add table bridge lab; add chain bridge lab loss { type filter hook forward priority 0; }")
        try:
            yield lambda match: nft("nft", f"flush chain bridge lab loss; add rule bridge lab loss {match} drop")
        finally:
            nft("nft", "flush chain bridge lab loss")

    def decay(self) -> None:
        with self._dropping() as drop:
            for step in range(DECAY_STEPS):
                drop(f"numgen random mod {DECAY_STEPS} <= {step}")
                time.sleep(self.length_s / DECAY_STEPS)

    def one_way(self) -> None:
        with self._dropping() as drop:
            drop(f"{self.rng.choice(('iifname', 'oifname'))} {self.owner.port}")
            time.sleep(self.length_s)

    def congestion(self) -> None:
        lab = self.subject.lab
        for node in lab.nodes:
            lab.on_switch(*f"tc qdisc add dev {node.port} root tbf rate 1mbit burst 4k latency 600ms".split())
        flood = subprocess.Popen(lab.enter_client(sys.executable, "-c", FLOOD, *(node.address for node in lab.nodes)))
        try:
            time.sleep(self.length_s)
        finally:
            flood.kill()
            flood.wait()
            for node in lab.nodes:
                lab.on_switch("tc", "qdisc", "del", "dev", node.port, "root")

    def _during(self, *words: str) -> None:
        """Stall the network right after a command. Its outcome may be unknown, and is ignored."""
        run_cli(self.owner.socket, ("group", self.subject.group, *words, "/wait:0"))
        time.sleep(self.rng.uniform(0, 0.05))
        self.network()

    def move(self) -> None:
        other = self.rng.choice([node for node in self.subject.lab.nodes if node is not self.owner])
        self._during(f"/moveto:{other.name}")

    def start(self) -> None:
        assert self.subject.cluster is not None
        self.subject.cluster.command("group", self.subject.group, "/offline", "/wait:60")
        self._during("/online")


FAULTS: Final[dict[str, Callable[[Fault], None]]] = {
    "network": Fault.network,
    "machines": Fault.machines,
    "links": Fault.links,
    "bursts": Fault.bursts,
    "decay": Fault.decay,
    "one-way": Fault.one_way,
    "congestion": Fault.congestion,
    "move": Fault.move,
    "start": Fault.start,
}
ONLY_CLUSSVC: Final = frozenset({"move", "start"})


def trial(subject: Subject, fault: str, length_s: float, rng: random.Random) -> dict[str, Any]:
    """Inject one fault, wait for the recovery, and return the results. Times are in seconds."""
    owner = subject.settle()
    cursor = _history(subject, "/limit:1")["cursor"]
    with subject.client(owner) as client:
        before = client.wait_served(since_s=time.monotonic()).server
        assert all(each.server == before for each in client.wait_open(since_s=time.monotonic()))
        time.sleep(rng.uniform(0, 0.5))
        FAULTS[fault](Fault(subject=subject, owner=owner, length_s=length_s, rng=rng))
        end_s, load = time.monotonic(), os.getloadavg()[0]
        client.wait_served(since_s=end_s, for_s=STEADY_S)
        moved = subject.settle() is not owner
        # A manager may act on the fault only after the service has been back for a while.
        restarted = client.wait_served(since_s=time.monotonic()).server != before
        resumed_s = client.wait_served(since_s=end_s).ended_s - end_s
        # A connection to a process that is gone is broken, even if no reset ever arrives.
        broken = restarted or any(each.error for each in client.wait_open(since_s=end_s + STEADY_S))
    events = [event for event in _history(subject, "/limit:1000")["events"] if event["cursor"] > cursor]
    assert subject.cluster is None or not restarted or any(event["object"] == subject.group for event in events)
    return {
        "fault": fault,
        "length_s": round(length_s, 3),
        "restarted": restarted,
        "moved": moved,
        "broken": broken,
        "resumed_s": round(resumed_s, 3),
        "load": round(load, 1),
        "events": [event["message"] for event in events],
    }


def _history(subject: Subject, option: str) -> Any:
    if subject.cluster is None:
        return {"cursor": 0, "events": []}
    return subject.cluster.query("events", option, on=subject.lab[1])


def lengths(count: int, shortest_s: float, longest_s: float, rng: random.Random) -> list[float]:
    """Return log-uniform lengths in random order, one from each of ``count`` equal parts of the range."""
    parts = rng.sample(range(count), count)
    return [shortest_s * (longest_s / shortest_s) ** ((part + rng.random()) / count) for part in parts]


def measure(name: str, arguments: argparse.Namespace) -> Iterator[dict[str, Any]]:
    """Run all trials of one subject."""
    rng = random.Random(arguments.seed)
    with SUBJECTS[name][1](arguments.profile) as subject:
        try:
            for fault in arguments.faults:
                if subject.cluster is None and fault in ONLY_CLUSSVC:
                    continue
                for length_s in lengths(arguments.trials, arguments.shortest, arguments.longest, rng):
                    yield {"subject": name, **trial(subject, fault, length_s, rng)}
        finally:
            for node in subject.lab.nodes:
                if arguments.logs and node.log.exists():
                    arguments.logs.mkdir(parents=True, exist_ok=True)
                    shutil.copy(node.log, arguments.logs / f"{name}-{node.name}.log")


def table(trials: list[dict[str, Any]]) -> str:
    """Return a Markdown table with one row per subject and fault."""
    lines = [
        "| subject | fault | trials | restarted | moved | connection broken | back, median s | back, max s | load |",
        "|---|---|---|---|---|---|---|---|---|",
    ]
    for key in dict.fromkeys((one["subject"], one["fault"]) for one in trials):
        mine = [one for one in trials if (one["subject"], one["fault"]) == key]
        counts = " | ".join(str(sum(bool(one[what]) for one in mine)) for what in ("restarted", "moved", "broken"))
        times = [one["resumed_s"] for one in mine]
        lines.append(
            f"| {' | '.join(key)} | {len(mine)} | {counts} | {statistics.median(times):.2f} | {max(times):.2f}"
            f" | {statistics.median(one['load'] for one in mine):.1f} |"
        )
    return "\n".join(lines)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="hiccups", description="Measure what short stalls cost a service.")
    parser.add_argument("--subjects", type=lambda text: text.split(","), default=["clussvc", "pacemaker", "patroni"])
    parser.add_argument("--faults", type=lambda text: text.split(","), default=["network", "machines"])
    parser.add_argument("--trials", type=int, default=10, help="for each subject and fault")
    parser.add_argument("--shortest", type=float, default=0.3, help="seconds")
    parser.add_argument("--longest", type=float, default=30.0, help="seconds")
    parser.add_argument("--profile", default="lan", help="clussvc's timing profile")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--output", type=Path, default=RESULTS / f"hiccups-{time.strftime('%Y%m%dT%H%M%S')}.json")
    parser.add_argument("--logs", type=Path, help="a directory for the nodes' service logs")
    parser.add_argument("--report", type=Path, nargs="+", help="only print the table of these result files")
    arguments = parser.parse_args()
    for given, known in ((arguments.subjects, SUBJECTS), (arguments.faults, FAULTS)):
        if unknown := [one for one in given if one not in known]:
            parser.error(f"unknown: {', '.join(unknown)}; there are {', '.join(known)}")
    return arguments


def main() -> int:
    """Run the benchmark, print the results and save them."""
    arguments = _arguments()
    if arguments.report:
        print(table([one for path in arguments.report for one in json.loads(path.read_text())["trials"]]))
        return 0
    arguments.output.parent.mkdir(parents=True, exist_ok=True)
    trials: list[dict[str, Any]] = []
    about = {"machine": machine(), "profile": arguments.profile}
    failures = Failures()
    for name in arguments.subjects:
        if (program := SUBJECTS[name][0]) and shutil.which(program) is None:
            print(f"{name}: skipped, since {program} is not installed", flush=True)
            continue
        with failures.contained(name):
            for one in measure(name, arguments):
                trials.append(one)
                arguments.output.write_text(json.dumps({**about, "trials": trials}, indent=1) + "\n")
                harm = ", ".join(what for what in ("restarted", "moved", "broken") if one[what]) or "unharmed"
                print(
                    f"{time.strftime('%H:%M:%S')} {name} {one['fault']:<10} {one['length_s']:6.2f} s: back after"
                    f" {one['resumed_s']:6.3f} s, {harm} (load {one['load']})",
                    flush=True,
                )
    print(f"\n{table(trials)}\n\nResults saved to {arguments.output}")
    return failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
