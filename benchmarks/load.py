"""False failure detections under full CPU load. Run ``python -m benchmarks.load --profile fast --minutes 10``.

Three lab nodes run a group, together with one busy process per core at normal priority. No node fails, so every lost
lease and every node declared down is a false positive. Both are counted from the service logs. A lease rightly expires
if the host itself stalls for that long, as virtual machines do, so stalls are measured too. Needs root.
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
from typing import Final

from benchmarks.machine import machine
from benchmarks.peers.clussvc import Clussvc
from clussvc.model.settings import PROFILES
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
    parser.add_argument("--profile", choices=sorted(PROFILES), default="lan")
    parser.add_argument("--minutes", type=float, default=10.0)
    parser.add_argument("--output", type=Path)
    arguments = parser.parse_args()
    cores = os.cpu_count() or 1
    temporary = tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True)
    with temporary as directory, Lab(directory=Path(directory)) as lab:
        contender = Clussvc(lab, arguments.profile)
        contender.begin()
        eventually(contender.ready, "the cluster is ready", timeout_s=120)
        starts = {node.name: len((node.data / "service.log").read_text()) for node in lab.nodes}
        busy = [subprocess.Popen([sys.executable, "-I", "-S", "-c", "while True: pass"]) for _ in range(cores)]
        meters = [
            subprocess.Popen([sys.executable, "-I", "-S", "-c", METER, str(core)], stdout=subprocess.PIPE, text=True)
            for core in sorted(os.sched_getaffinity(0))
        ]
        probe = lab.probe(rate_hz=20)
        start_s = time.monotonic()
        try:
            while time.monotonic() < start_s + arguments.minutes * 60:
                time.sleep(POLL_S)
        finally:
            for process in busy:
                process.kill()
            for meter in meters:
                meter.kill()
        standstills = [line for meter in meters for line in meter.communicate()[0].splitlines()]
        for process in busy:
            process.wait()
        gap = longest_gap(probe.stop(), since_s=start_s)
        logs = {node.name: (node.data / "service.log").read_text()[starts[node.name] :] for node in lab.nodes}
    lost = {name: text.count(" node.releasing ") for name, text in logs.items()}
    down = max(text.count(" node.down ") for text in logs.values())
    mistakes = [
        line
        for text in logs.values()
        for line in text.splitlines()
        if " node.releasing " in line or " node.down " in line
    ]
    result = {
        "profile": arguments.profile,
        "minutes": arguments.minutes,
        "busy_processes": cores,
        "leases_lost": lost,
        "declared_down": down,
        "mistakes": mistakes[:MISTAKES_KEPT],
        "standstills": standstills[:MISTAKES_KEPT],
        "longest_gap_s": round(gap.length_s, 3) if gap else None,
        "machine": machine(),
    }
    print(
        f"{arguments.profile}: {arguments.minutes:g} minutes, {cores} busy processes: {down} nodes declared down,"
        f" {sum(lost.values())} leases lost, the client's longest gap {result['longest_gap_s']} s;"
        f" {len(standstills)} times a processor did not run for more than {STALL_MS} ms"
    )
    path = arguments.output or RESULTS / f"load-{arguments.profile}-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(result, indent=2) + "\n")
    print(f"Results saved to {path}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
