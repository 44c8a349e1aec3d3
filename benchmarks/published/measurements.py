"""The other benchmarks as generators of rows, with the settings that docs/performance.md describes."""

from __future__ import annotations

import json
import random
import subprocess
import sys
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from benchmarks import bulk, hiccups, idle, nlb, postgresql_replicas
from benchmarks.applications import __main__ as applications
from benchmarks.faults import __main__ as fault_matrix
from benchmarks.mariadb import comparisons
from benchmarks.pauses import trials
from benchmarks.peers import __main__ as peers
from benchmarks.peers import planning
from benchmarks.peers.clussvc import Clussvc
from benchmarks.published.results import Row
from clussvc.model.settings import AUTO
from cluster_cli.lab.lab import Lab

SEED: Final = 1
LOGS: Final = hiccups.RESULTS / "logs"
"""For the service logs of the fault matrix, of pauses and of failed MariaDB rounds."""
STALLS_S: Final = (0.3, 15.0)
RESOURCES, GROUPS = 500, 150
IDLE_SAMPLE_S: Final = 4


def web(rounds: int, contender: str, faults: list[str]) -> Iterator[Row]:
    yield from peers.measure(contender, faults, rounds, SEED, return_s=0)


def postgresql(rounds: int, contender: str, faults: list[str]) -> Iterator[Row]:
    yield from postgresql_replicas.outages(contender, faults, rounds, random.Random(SEED), archiving=False)


def mariadb(rounds: int, contender: str, faults: list[str]) -> Iterator[Row]:
    yield from comparisons.outages(contender, faults, rounds, random.Random(SEED), LOGS)


def pauses(rounds: int, contender: str, sequences: list[str], start_s: int) -> Iterator[Row]:
    logs = LOGS / f"{contender}-{sequences[0]}-{start_s}"
    yield from trials.measure(contender, sequences, start_s, rounds, random.Random(SEED), logs)


def partial_faults(rounds: int, contender: str, faults: Sequence[str], coordinates: bool = False) -> Iterator[Row]:
    """Each round has the next of the faults."""
    LOGS.mkdir(parents=True, exist_ok=True)
    yield from fault_matrix.measure(contender, faults[:rounds], [coordinates], LOGS)


def deployments(rounds: int, scenarios: list[str]) -> Iterator[Row]:
    for name, figures in applications.measure(scenarios, rounds):
        yield {"scenario": name, **figures}


def stalls(rounds: int, subject: str) -> Iterator[Row]:
    shortest_s, longest_s = STALLS_S
    options = Namespace(faults=["network", "machines"], shortest=shortest_s, longest=longest_s, trials=rounds)
    yield from hiccups.measure(subject, Namespace(**vars(options), profile="lan", seed=SEED, logs=None))


def updates(rounds: int) -> Iterator[Row]:
    """A round is one second of updates."""
    output = Path(tempfile.gettempdir(), "updates.json")
    options = ("--clients", "1,16", "--seconds", str(rounds), "--output", output)
    subprocess.run([sys.executable, "-m", "benchmarks.updates", *options], check=True)
    yield from json.loads(output.read_text())["steps"]


def idle_node(rounds: int) -> Iterator[Row]:
    """Yield the usage of a node in consecutive samples, while the web service runs without clients."""
    with tempfile.TemporaryDirectory(prefix="lab-") as directory, Lab(directory=Path(directory)) as lab:
        manager = Clussvc(lab, AUTO)
        manager.begin()
        time.sleep(bulk.SETTLE_S)
        manager.await_lease()
        for _ in range(rounds):
            usage = idle.measure_idle({manager.name: lab}, IDLE_SAMPLE_S)[manager.name]
            yield usage | {"lease_ms": manager.lease_ms()}


def lost_host(rounds: int) -> Iterator[Row]:
    yield from nlb.measure(Namespace(profile=AUTO, rounds=rounds, faults=["crash"], seed=SEED))


def planner(rounds: int) -> Iterator[Row]:
    yield from planning.measure(rounds)


def many_resources(rounds: int) -> Iterator[Row]:
    size = {"nodes": 3, "resources": RESOURCES, "groups": GROUPS}
    for _ in range(rounds):
        yield bulk.measure(Namespace(**size, profile=AUTO, steps=["move", "crash"], keep_logs=None))
