"""Failover time benchmark: the client-visible outage of each kind of fault, on three lab nodes.

``python -m benchmarks.outage [--profile lan] [--rounds 5] [--faults crash,cut,...]`` prints the minimum, median and
maximum outage per fault, and writes every round to ``benchmarks/results/``. A client opens a new connection every 5 ms.
The outage is the longest gap between two responses that ends after the fault. A random delay precedes each fault, so
that faults hit periodic timers at any phase. Needs root, or ``unshare --user --map-root-user``.

| fault | what happens |
|---|---|
| crash | the owner's switch port goes down, then every process on it is killed |
| cut | the owner's switch port goes down; it sees its link go down |
| mute | the switch drops all traffic from and to the owner; its link stays up |
| daemon | the owner's cluster service is killed (SIGKILL) |
| monitor | the owner's resource monitor is killed; everything restarts in place |
| server | the web server's process is killed; it restarts in place |
| move | a planned move with ``cluster group WEB /moveto`` |
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from clussvc.model.settings import AUTO, PROFILES
from clussvc.state.nodes.lease_policy import STEPS_MS
from cluster_cli.lab.cluster import GROUP, WEB_SERVER
from cluster_cli.lab.lab import Lab, Probe, eventually
from cluster_cli.lab.probe import longest_gap
from tests.lab.cluster import Cluster

RESULTS: Final = Path(__file__).with_name("results")
RATE_HZ: Final = 200
SETTLED_ANSWERS: Final = RATE_HZ
"""One second of uninterrupted responses marks the end of an outage."""


def crash(cluster: Cluster) -> None:
    cluster.lab[1].crash()


def cut(cluster: Cluster) -> None:
    cluster.lab[1].cut()


def mute(cluster: Cluster) -> None:
    cluster.lab[1].mute()


def daemon(cluster: Cluster) -> None:
    cluster.lab[1].kill_service()


def monitor(cluster: Cluster) -> None:
    cluster.lab[1].kill_monitor()


def server(cluster: Cluster) -> None:
    pid = cluster.process(cluster.lab[1], WEB_SERVER)
    assert pid is not None, "the web server does not run on NODE1"
    os.kill(pid, 9)


def move(cluster: Cluster) -> None:
    cluster.command("group", GROUP, "/moveto:NODE2", "/wait:60")


FAULTS: Final[dict[str, Callable[[Cluster], None]]] = {
    fault.__name__: fault for fault in (crash, cut, mute, daemon, monitor, server, move)
}


def one_round(cluster: Cluster, probe: Probe, fault: str, chance: random.Random) -> dict[str, Any]:
    """Inject one fault, recover from it, and return the results. Times are in seconds."""
    cluster.reset()
    ready_s = time.monotonic()
    probe.wait_answered(since_s=ready_s, answers=SETTLED_ANSWERS)
    time.sleep(chance.uniform(0, 1))
    fault_s = time.monotonic()
    FAULTS[fault](cluster)
    probe.wait_answered(since_s=fault_s + 0.02, answers=SETTLED_ANSWERS)
    over_s = time.monotonic()
    gap = longest_gap(probe.attempts(), since_s=fault_s, until_s=over_s)
    cluster.reset()
    probe.wait_answered(since_s=time.monotonic(), answers=SETTLED_ANSWERS)
    back = longest_gap(probe.attempts(), since_s=over_s)
    assert gap is not None
    assert back is not None
    return {
        "fault": fault,
        "outage_s": round(gap.length_s, 4),
        "from": gap.before.node,
        "to": gap.after.node,
        "gap_on_return_s": round(back.length_s, 4),
        "load": os.getloadavg()[0],
    }


def await_shortest_lease(cluster: Cluster) -> None:
    """Wait until the profile ``auto`` is in the state that it reaches on a quiet network, with a short quiet period."""
    cluster.command("/prop", "TimingQuietPeriod=3")
    polls: list[int] = []

    def settled() -> bool:
        time.sleep(0.5)
        polls.append(cluster.query("/status", on=cluster.lab[1])["lease_ms"])
        # A shorter timeout applies only when the longer leases have expired.
        return polls[-4:] == [STEPS_MS[0]] * 4

    eventually(settled, "the lease is at its shortest, which needs a quiet machine", timeout_s=120)


def measure(arguments: argparse.Namespace) -> list[dict[str, Any]]:
    """Run all rounds, alternating between the faults."""
    rounds = []
    rng = random.Random(arguments.seed)
    directory = tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)
    with directory, Lab(directory=Path(directory.name)) as lab:
        cluster = Cluster(lab)
        cluster.form(arguments.profile)
        cluster.create_web_group(failback=True)
        for number in range(arguments.rounds):
            for fault in arguments.faults:
                if arguments.profile == AUTO:
                    await_shortest_lease(cluster)
                # A new probe for each round keeps its file short, which is reread at every poll.
                probe = lab.probe(rate_hz=RATE_HZ)
                row = one_round(cluster, probe, fault, rng)
                probe.stop()
                rounds.append({"round": number + 1, **row})
                print(
                    f"round {number + 1} {fault:<8} {row['outage_s']:7.3f} s  {row['from']} -> {row['to']}"
                    f"   on return {row['gap_on_return_s']:.3f} s",
                    flush=True,
                )
        cluster.check_worker()
    return rounds


def table(rounds: list[dict[str, Any]], faults: list[str]) -> str:
    """Return a Markdown table with one row per fault."""
    lines = ["| fault | n | min s | median s | max s | on return, max s |", "|---|---|---|---|---|---|"]
    for fault in faults:
        mine = [one for one in rounds if one["fault"] == fault]
        outages = [one["outage_s"] for one in mine]
        lines.append(
            f"| {fault} | {len(mine)} | {min(outages):.3f} | {statistics.median(outages):.3f} | {max(outages):.3f}"
            f" | {max(one['gap_on_return_s'] for one in mine):.3f} |"
        )
    return "\n".join(lines)


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="outage", description="Measure the client-visible outage of faults.")
    parser.add_argument("--profile", choices=[AUTO, *sorted(PROFILES)], default="lan")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--faults", type=lambda text: text.split(","), default=list(FAULTS))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--output", type=Path)
    arguments = parser.parse_args()
    if unknown := [fault for fault in arguments.faults if fault not in FAULTS]:
        parser.error(f"unknown fault {', '.join(unknown)}; there are {', '.join(FAULTS)}")
    rounds = measure(arguments)
    print(f"\nprofile {arguments.profile}\n\n{table(rounds, arguments.faults)}")
    path = arguments.output or RESULTS / f"outage-{arguments.profile}-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    machine = {"kernel": platform.release(), "python": platform.python_version(), "cpus": os.cpu_count()}
    path.write_text(json.dumps({"profile": arguments.profile, "machine": machine, "rounds": rounds}, indent=2) + "\n")
    print(f"\nResults saved to {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
