"""Subscriber benchmark. Run ``python -m benchmarks.subscribers [--rounds 3] [--profile PROFILE]`` as root.

Three nodes have a cluster address, and subscribers with default settings run on another machine. The figure is the
time from the moment at which the cluster records ``node.down`` for their node until they have that event.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
from pathlib import Path

from benchmarks.subscribers import trial
from cluster_cli.lab.lab import PREFIX, VIP, Lab
from tests.lab.cluster import Cluster


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure the delay of events after the subscribers' node fails.")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--profile")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="lab-") as directory, Lab(directory=Path(directory)) as lab:
        cluster = Cluster(lab)
        cluster.form(options.profile)
        cluster.command("address", f"{VIP}/{PREFIX}", "/set")
        trial.grant_access(cluster)
        for fault in trial.FAULTS:
            rounds = [trial.delays_s(cluster, fault) for _ in range(options.rounds)]
            for name in trial.SUBSCRIBERS:
                delays = [result[name] for result in rounds]
                print(f"{fault}; {name}: median {statistics.median(delays):.1f} s, at most {max(delays):.1f} s")


if __name__ == "__main__":
    main()
