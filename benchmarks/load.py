"""False failure detections under full CPU load. Run ``python -m benchmarks.load --profile fast --minutes 10``.

Three lab nodes run a group, together with one busy process per core at normal priority. No node fails, so every lost
lease and every node declared down is a false positive. Both are counted from the service logs, as are suspensions and
the changes of the lease under ``auto``. A restart is a new process of the web server.

A lease rightly expires if the host itself stalls for that long, as virtual machines do, so stalls are measured too.
Needs root.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Final

from benchmarks.peers.clussvc import Clussvc
from benchmarks.peers.contender import server_of
from benchmarks.support.machine import machine
from clussvc.model.settings import AUTO, PROFILES
from cluster_cli.lab.lab import Lab, eventually
from cluster_cli.lab.probe import longest_gap

RESULTS: Final = Path(__file__).with_name("results")
POLL_S: Final = 5.0
STALL_MS: Final = 20
METER: Final = f"""
import os, sys, time
os.sched_setaffinity(0, {{int(sys.argv[1])}})
os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(99))
last = time.monotonic()
while True:
    time.sleep(0.002)
    now = time.monotonic()
    if (now - last) * 1000 > {STALL_MS}:
        stamp = time.strftime("%H:%M:%S", time.gmtime())
        print(f"{{stamp}} processor {{sys.argv[1]}} did not run for {{(now - last) * 1000:.0f}} ms", flush=True)
    last = now
"""
"""Program that detects stalls of a virtual CPU. Nothing else can delay the highest real-time priority."""
MISTAKES_KEPT: Final = 50


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="load", description="Count false failure detections under full CPU load.")
    parser.add_argument("--profile", choices=[AUTO, *sorted(PROFILES)], default="lan")
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--busy", type=int, default=os.cpu_count() or 1, help="busy processes (default: one per core)")
    parser.add_argument("--output", type=Path)
    arguments = parser.parse_args()
    temporary = tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)
    with temporary as directory, Lab(directory=Path(directory)) as lab:
        contender = Clussvc(lab, arguments.profile)
        contender.begin()
        eventually(contender.ready, "the cluster is ready", timeout_s=120)
        contender.await_lease()
        measured = measure(lab, arguments.minutes, arguments.busy)
    result = {
        "profile": arguments.profile,
        "minutes": arguments.minutes,
        "busy_processes": arguments.busy,
        **measured,
        "machine": machine(),
    }
    print(
        f"{arguments.profile}: {arguments.minutes:g} minutes, {arguments.busy} busy processes: {result['restarts']}"
        f" restarts, {result['suspensions']} suspensions, {result['declared_down']} nodes declared down,"
        f" {sum(result['leases_lost'].values())} leases lost, the client's longest gap {result['longest_gap_s']} s;"
        f" {result['standstill_count']} times a processor did not run for more than {STALL_MS} ms"
    )
    print(*result["lease_changes"], sep="\n")
    path = arguments.output or RESULTS / f"load-{arguments.profile}-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(result, indent=2) + "\n")
    print(f"Results saved to {path}")
    return 0


def measure(lab: Lab, minutes: float, busy_count: int) -> dict[str, Any]:
    """Keep the processors busy, and return what happened to the cluster meanwhile."""
    starts = {node.name: len((node.data / "service.log").read_text()) for node in lab.nodes}
    servers = {server_of(node) for node in lab.nodes}
    busy = [subprocess.Popen([sys.executable, "-I", "-S", "-c", "while True: pass"]) for _ in range(busy_count)]
    meters = [
        subprocess.Popen([sys.executable, "-I", "-S", "-c", METER, str(core)], stdout=subprocess.PIPE, text=True)
        for core in sorted(os.sched_getaffinity(0))
    ]
    probe = lab.probe(rate_hz=20)
    start_s = time.monotonic()
    try:
        while time.monotonic() < start_s + minutes * 60:
            time.sleep(POLL_S)
            servers |= {server_of(node) for node in lab.nodes}
    finally:
        for process in (*busy, *meters):
            process.kill()
    standstills = [line for meter in meters for line in meter.communicate()[0].splitlines()]
    for process in busy:
        process.wait()
    gap = longest_gap(probe.stop(), since_s=start_s)
    logs = {node.name: (node.data / "service.log").read_text()[starts[node.name] :] for node in lab.nodes}

    def lines(text: str, *events: str) -> list[str]:
        return [line for line in text.splitlines() if any(f" {event} " in line for event in events)]

    def history(*events: str) -> list[str]:
        """Every node logs the events of the history, so take them from the most complete log."""
        return max((lines(text, *events) for text in logs.values()), key=len)

    mistakes = [line for text in logs.values() for line in lines(text, "node.releasing", "node.down")]
    return {
        "restarts": len(servers - {None}) - 1,
        "suspensions": len(history("group.resumed", "group.terminated")),
        "leases_lost": {name: len(lines(text, "node.releasing")) for name, text in logs.items()},
        "declared_down": len(history("node.down")),
        "lease_changes": history("timing.lengthened", "timing.shortened"),
        "mistakes": mistakes[:MISTAKES_KEPT],
        "standstill_count": len(standstills),
        "standstills": standstills[:MISTAKES_KEPT],
        "longest_gap_s": round(gap.length_s, 3) if gap else None,
    }


if __name__ == "__main__":
    sys.exit(main())
