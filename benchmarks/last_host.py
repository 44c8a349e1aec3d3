"""Farms that lose their hosts one after the other. Run ``python -m benchmarks.last_host``.

The clients are those of :mod:`benchmarks.nlb`. The baseline is the first crash in a farm of four that requires quorum.
"""

from __future__ import annotations

import argparse
import random
import statistics
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from benchmarks.nlb import one_round
from cluster_cli.lab.lab import Lab
from tests.lab.cluster import Cluster
from tests.lab.nlb_farm import open_farm


def crashes(size: int, profile: str, rounds: int, *, needs_quorum: bool) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield a title and the result for each crash in a farm of this size."""
    chance = random.Random(1)
    hosts = [f"NODE{number}" for number in range(1, size + 1)]
    victims = [size] if needs_quorum else range(size, 1, -1)
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as directory,
        Lab(directory=Path(directory), nodes=size) as lab,
    ):
        farm = open_farm(Cluster(lab), profile, hosts, affinity="Single", needs_quorum=needs_quorum)
        for _ in range(rounds):
            for victim in victims:
                farm.wait_converged(*hosts[:victim])
                title = "with quorum" if needs_quorum else f"{victim - 1} of {size} left"
                yield title, one_round(farm, "crash", chance, victim)
            for victim in victims:
                farm.restart(lab[victim])


def main() -> None:
    """Run the benchmark and print a table."""
    parser = argparse.ArgumentParser(prog="last_host", description=__doc__)
    parser.add_argument("--profile", default="auto")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    results = defaultdict(list)
    for size, needs_quorum in ((4, True), (2, False), (4, False)):
        for title, row in crashes(size, arguments.profile, arguments.rounds, needs_quorum=needs_quorum):
            results[title].append(row)
    outages_s = {title: statistics.median(row["outage_median_s"] for row in rows) for title, rows in results.items()}
    print("| Farm | Outage | Ratio | Other clients' failed requests | Late |\n|---|---|---|---|---|")
    for title, outage_s in outages_s.items():
        lost = sum(row["unaffected_attempts_lost"] for row in results[title])
        late = sum(row["unaffected_attempts_late"] for row in results[title])
        print(f"| {title} | {outage_s:.2f} s | {outage_s / outages_s['with quorum']:.2f} | {lost} | {late} |")


if __name__ == "__main__":
    main()
