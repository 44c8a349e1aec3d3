"""Replicated PostgreSQL benchmark: commit outage, loss of acknowledged commits, and throughput cost.

``python -m benchmarks.postgresql_replicas [--contenders lan,fast,patroni,patroni-tuned] [--faults crash,move]`` runs a
primary and two replicas in the lab, under pgbench and a client that commits a hundred numbers a second. The outage is
the longest gap between two acknowledgements. Before each fault (``tests.lab.replicated_database.FAULTS``), all replicas
are in sync and a random delay passes. Afterwards every acknowledged number is verified.

``--cost --rounds 60`` runs pgbench at full speed and pauses the resource monitors, which manage the synchronous set,
every other second. During the pauses, only PostgreSQL's own synchronous replication to the same two replicas runs.

Needs root, and for Patroni the packages patroni, etcd-server and python3-etcd.
"""

from __future__ import annotations

import argparse
import json
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Any

from benchmarks.peers.patroni import TUNED, Patroni
from benchmarks.postgresql import RESULTS, table
from benchmarks.support.machine import machine
from cluster_cli.lab.lab import Lab, signal_all
from tests.lab.commit_client import PROGRAMS, PgbenchLoad
from tests.lab.replicated_database import FAULTS, Database

PEERS = {"patroni": {}, "patroni-tuned": TUNED}
RATE_HZ = 200
"""pgbench rate during faults. It leaves some processor time for the three machines, which share the cores."""


@contextmanager
def running(contender: str, *, small_disks: bool = False) -> Iterator[Database]:
    """Yield a running database, managed by Patroni or by clussvc with this timing profile."""
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name,
        Lab(directory=Path(name)) as lab,
    ):
        if contender in PEERS:
            database = Patroni(lab, PEERS[contender])
        else:
            database = Database(lab, small_disks=small_disks)
            database.cluster.form(contender)
        database.create()
        database.settle()
        yield database


def outages(contender: str, faults: list[str], rounds: int, rng: random.Random) -> Iterator[dict[str, Any]]:
    """Run all rounds, alternating between the faults."""
    with running(contender, small_disks="full" in faults) as database:
        load = PgbenchLoad(database.lab, database.address, rate_hz=RATE_HZ)
        try:
            for fault in faults * rounds:
                found = {
                    "contender": f"{contender}: {fault}",
                    **asdict(database.run_fault(fault, after_s=rng.random())),
                }
                print(found, flush=True)
                yield found
        finally:
            load.stop()
        stored = int(database.query(database.primary, "select count(*) from pgbench_history"))
        print(f"{contender}: pgbench counted {load.counted()} transactions, and {stored} are stored")


def cost(profile: str, pairs: int) -> None:
    """Measure the throughput cost in short turns within one pgbench run, since host speed varies more than
    the effect.
    """
    with running(profile) as database:
        lab, client = database.lab, database.client()
        client.wait_for(500, since_s=0)
        client.stop()
        monitors = [one for node in lab.nodes for one in node.processes() if one.pid in node.monitors()]
        args = (f"{PROGRAMS}/pgbench", "-nNl", "-c4", f"-T{2 * pairs + 5}", f"host={database.address} user=postgres")
        with subprocess.Popen(lab.enter_client(*args), cwd=lab.directory, stdout=subprocess.DEVNULL) as busy:
            first_s = int(time.time()) + 4
            for turn in range(2 * pairs + 1):
                time.sleep(max(first_s + turn - time.time(), 0))
                signal_all(monitors, signal.SIGSTOP if turn % 2 else signal.SIGCONT)
        assert not busy.returncode
        lines = next(lab.directory.glob("pgbench_log.*")).read_text().splitlines()
        assert "commits no longer wait" not in lab[1].log.read_text(), "a replica fell out of sync"
    completed = Counter(int(line.split()[4]) - first_s for line in lines)
    ours, alone = ([completed[2 * pair + odd] for pair in range(pairs)] for odd in (0, 1))
    costs = [100 * (theirs - mine) / statistics.mean(alone) for mine, theirs in zip(ours, alone, strict=True)]
    print(f"{statistics.mean(ours):.0f} transactions per second, {statistics.mean(alone):.0f} without the monitors")
    print(f"cost {statistics.mean(costs):.1f} %, standard error {statistics.stdev(costs) / pairs**0.5:.1f}")


def main() -> int:
    """Run the benchmark. Return 1 if clussvc lost a commit."""
    parser = argparse.ArgumentParser(description="Measure failovers of a replicated database.")
    parser.add_argument("--contenders", default="lan", type=lambda text: text.split(","))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--faults", default="crash,move", type=lambda text: text.split(","), help=", ".join(FAULTS))
    parser.add_argument("--cost", action="store_true")
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    if arguments.cost:
        cost(arguments.contenders[0], arguments.rounds)
        return 0
    rng = random.Random(arguments.seed)
    found = [one for each in arguments.contenders for one in outages(each, arguments.faults, arguments.rounds, rng)]
    print(table(found))
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"replicas-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.write_text(json.dumps({"machine": machine(), "rounds": found}, indent=1))
    return any(one["lost"] for one in found if not one["contender"].startswith("patroni"))


if __name__ == "__main__":
    sys.exit(main())
