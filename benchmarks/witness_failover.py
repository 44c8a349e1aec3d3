"""Crash failover of two nodes with the witness daemon, compared with Pacemaker and qdevice.

Run ``python -m benchmarks.witness_failover`` as root. It takes about three minutes.

Both keep an address and a web server available, and each has its tie-breaker on a third lab machine. Pacemaker has its
default timings. clussvc has the profile ``lan``, whose times the default ``auto`` uses with a witness on a quiet
network. The crash, the client and the outage are those of ``benchmarks.peers``. The exit code is 1 if clussvc's median
outage is more than 1/6 of Pacemaker's.
"""

from __future__ import annotations

import argparse
import json
import shutil
import statistics
import sys
import time
from typing import Final

from benchmarks.peers.__main__ import PACKAGES, RESULTS, measure, table
from benchmarks.support.machine import machine

OURS: Final = "clussvc-witness"
THEIRS: Final = "pacemaker-qdevice"
RATIO_MAX: Final = 1 / 6


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="witness_failover", description="Compare crash failover with Pacemaker's.")
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    if not all(map(shutil.which, ("pacemakerd", "corosync-qdevice", "corosync-qnetd"))):
        parser.error(f"install these Debian packages first: {PACKAGES['corosync-qdevice']}")
    rounds = {tag: measure(tag, ["crash"], arguments.rounds, arguments.seed) for tag in (OURS, THEIRS)}
    if any(each["from"] == each["to"] for rows in rounds.values() for each in rows):
        print("In one round the longest gap was not the failover, so the run is void. Repeat it on a quiet machine.")
        return 2
    medians_s = {tag: statistics.median(each["outage_s"] for each in rows) for tag, rows in rounds.items()}
    ratio, every = medians_s[OURS] / medians_s[THEIRS], [*rounds[OURS], *rounds[THEIRS]]
    path = RESULTS / f"witness-failover-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"machine": machine(), "ratio": ratio, "rounds": every}, indent=2) + "\n")
    verdict = "met" if ratio <= RATIO_MAX else "missed"
    print(f"\n{table(every)}\n\nRatio of the medians: 1/{1 / ratio:.1f}. The target of 1/6 is {verdict}.")
    print(f"Results saved to {path}")
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())
