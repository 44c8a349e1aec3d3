"""Ageing benchmark. Run ``python -m benchmarks.years``; it exits with 1 if a target is missed.

The method is described in benchmarks/README.md. Needs root, a C compiler, curl, PostgreSQL with pgBackRest, and MariaDB
with mariadb-backup. The host's clock is not changed.
"""

from __future__ import annotations

import argparse
import dataclasses
import json
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from benchmarks.support.machine import machine
from benchmarks.years import client, credentials, report, rounds
from benchmarks.years.footprint import file_usage, process_usage
from benchmarks.years.outages import compare_since
from benchmarks.years.setting import Setting, create_groups, prepare_databases
from cluster_cli.lab.lab import Lab

RESULTS: Final = Path(__file__).parents[1] / "results"


def _count_commits(setting: Setting, group: str) -> int:
    """Return the number of acknowledged commits. The database must have them all."""
    acknowledged = {answer.number for answer in client.answers(setting.lab, group)}
    session = setting.session(group)
    lost = acknowledged - client.DIALECTS[group].stored_numbers(session)
    session.close()
    assert not lost, f"{group} has lost the commits {sorted(lost)}"
    return len(acknowledged)


def measure(setting: Setting, since_s: float) -> dict[str, Any]:
    """Return the figures of the round that began then."""
    nodes = {node.name: {"processes": process_usage(node), "files": file_usage(node)} for node in setting.lab.nodes}
    return {
        "nodes": nodes,
        "outages": {group: dataclasses.asdict(outages) for group, outages in compare_since(setting, since_s).items()},
        "outages_kept": {group: len(outages.both) for group, outages in compare_since(setting, 1).items()},
        "commits": {group: _count_commits(setting, group) for group in client.DIALECTS},
        "certificate_ends": setting.cluster.query("cluster", on=setting.lab[1])["certificate_ends"],
        "load": os.getloadavg()[0],
    }


def prepare(setting: Setting, events: int) -> None:
    """Bring the cluster into the state in which every round ends."""
    create_groups(setting)
    prepare_databases(setting)
    credentials.issue_first(setting)
    rounds.make_changes(setting, events)
    setting.settle()
    rounds.move_groups(setting, "NODE1")


def age(setting: Setting, count: int) -> Iterator[dict[str, Any]]:
    """Run the rounds, and yield the figures of each."""
    with client.running(setting.lab):
        setting.wait_until_served()
        for _ in range(count):
            start_s = time.time()
            rounds.run_round(setting)
            figures = measure(setting, setting.calendar.shifted_s(start_s))
            yield figures | {"took_s": time.time() - start_s}
    print(credentials.check_forgotten(setting))


def main() -> int:
    """Run the benchmark, save the results after each round, and print them."""
    parser = argparse.ArgumentParser(prog="years", description="Age a cluster by a year in each round.")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--events", type=int, default=0, help="changes before the first round, to fill the history")
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error("--rounds must be at least 1")
    results: dict[str, Any] = {"machine": machine(), "events": arguments.events, "rounds": []}
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"years-{time.strftime('%Y%m%dT%H%M%S')}.json"
    with tempfile.TemporaryDirectory(prefix="years-") as name, Lab(directory=Path(name), own_files=True) as lab:
        lab.directory.chmod(0o755)
        setting = Setting(lab)
        prepare(setting, arguments.events)
        for figures in age(setting, arguments.rounds):
            results["rounds"].append(figures)
            path.write_text(json.dumps(results) + "\n")
    misses = list(report.misses(results))
    print(report.tables(results), "", *misses, f"Results saved to {path}", sep="\n")
    return 1 if misses else 0


if __name__ == "__main__":
    sys.exit(main())
