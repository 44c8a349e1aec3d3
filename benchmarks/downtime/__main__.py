"""Compares the downtime that the cluster reports with what its clients measure. Run it as root on an idle machine.

    python -m benchmarks.downtime --rounds 60 [--seed 1] [--nodes 2]

It fails unless the totals agree within 5 %, and every outage lies within its recorded bounds.
"""

from __future__ import annotations

import argparse
import bisect
import contextlib
import random
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from benchmarks.downtime import rounds
from benchmarks.downtime.comparison import client_outages, mismatches
from benchmarks.downtime.setting import SERVED_S, Setting
from cluster_cli.lab.lab import Lab
from tests.lab.downtime import recorded_outages

TOLERANCE: Final = 0.05


def play(setting: Setting, count: int, rng: random.Random) -> list[float]:
    """Run the rounds, and return when each began."""
    starts_s = []
    setting.recover()
    with ThreadPoolExecutor() as background:
        for number in range(1, count + 1):
            injections = rounds.draw(setting, rng)
            print(f"round {number}: {'; '.join(map(str, injections))}", flush=True)
            starts_s.append(time.monotonic())
            rounds.run(setting, injections, background)
            setting.recover()
    setting.recover()
    return starts_s


def report(setting: Setting, starts_s: Sequence[float], *, lists_outages: bool) -> bool:
    """Print the comparison, and return whether it meets the targets."""

    def place(at_s: float) -> str:
        number = max(bisect.bisect(starts_s, at_s), 1)
        return f"round {number} at {at_s - starts_s[number - 1]:.2f} s"

    measured_s = reported_s = 0.0
    mismatch_count = 0
    for group, client in setting.clients.items():
        requests = [request for request in client.requests() if request.begun_s > starts_s[0] - SERVED_S]
        outages = client_outages(requests)
        client_s = sum(outage.ended_s - outage.began_s - client.interval_s for outage in outages)
        product_s, recorded = recorded_outages(setting.lab[1], group, starts_s[0])
        print(f"{group}: the client had {len(outages)} outages with {client_s:.1f} s,", end=" ")
        print(f"and the cluster reports {len(recorded)} with {product_s:.1f} s")
        lines = []
        for mismatch in mismatches(requests, recorded, client.interval_s):
            lines.append((mismatch.at_s, f"MISMATCH: {mismatch.text}"))
            mismatch_count += 1
        if lists_outages:
            lines += [(outage.began_s, f"client for {outage.ended_s - outage.began_s:.2f} s") for outage in outages]
            for row in recorded:
                lengths = f"{row.ended_s - row.latest_s:.2f} to {row.ended_s - row.earliest_s:.2f} s"
                lines.append((row.earliest_s, f"recorded for {lengths}: {row.cause}"))
        for at_s, text in sorted(lines):
            print(f"  {place(at_s)}: {text}")
        measured_s += client_s
        reported_s += product_s
    ratio = reported_s / measured_s if measured_s else 1.0
    print(f"reported {reported_s:.1f} s of {measured_s:.1f} s ({ratio:.1%}), with {mismatch_count} mismatches")
    return abs(ratio - 1) <= TOLERANCE and not mismatch_count


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=60)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--nodes", type=int, choices=(2, 3), default=3, help="two nodes get a witness daemon")
    parser.add_argument("--list", action="store_true", help="list all outages, and not only the mismatches")
    parser.add_argument("--keep", type=Path, metavar="DIRECTORY", help="keep the nodes' logs in this new directory")
    arguments = parser.parse_args()
    with contextlib.ExitStack() as stack:
        directory = arguments.keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-")))
        lab = stack.enter_context(Lab(directory=directory, nodes=arguments.nodes))
        setting = Setting(lab, random.Random(f"restarts {arguments.seed}"), stack)
        starts_s = play(setting, arguments.rounds, random.Random(arguments.seed))
        return 0 if report(setting, starts_s, lists_outages=arguments.list) else 1


if __name__ == "__main__":
    sys.exit(main())
