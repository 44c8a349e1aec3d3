"""How long clients of a replicated database cannot commit, whether what was acknowledged stays, and what that costs.

``python -m benchmarks.postgresql_copies [--contenders lan,fast,patroni,patroni-tuned] [--faults crash,move]`` runs
three copies on machines made of namespaces, under pgbench and a client that commits a hundred numbers a second. The
outage is the longest time between two acknowledgements. Before each fault (``laboratory.database.FAULTS``) all copies
are in step, and a random delay passes; after each, every acknowledged number is looked for.

``--cost --rounds 60`` runs pgbench as fast as it can, and stops the resource monitors, which keep the copies in step,
in every other second; what is left then is PostgreSQL's own synchronous replication to the same two copies.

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

from benchmarks.machine import machine
from benchmarks.peers.patroni import TUNED, Patroni
from benchmarks.postgresql import RESULTS, table
from laboratory.commits import PROGRAMS, Load
from laboratory.database import FAULTS, Database
from laboratory.lab import Lab, signal_all

PEERS = {"patroni": {}, "patroni-tuned": TUNED}
RATE_HZ = 200
"""Of pgbench during faults: a load that leaves the three machines something of the cores that they share."""


@contextmanager
def running(contender: str, *, small_disks: bool = False) -> Iterator[Database]:
    """A peer, or ours with that timing profile."""
    with tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name, Lab(folder=Path(name)) as lab:
        if contender in PEERS:
            database = Patroni(lab, PEERS[contender])
        else:
            database = Database(lab, small_disks=small_disks)
            database.cluster.form(contender)
        database.create()
        database.settle()
        yield database


def outages(contender: str, faults: list[str], rounds: int, chance: random.Random) -> Iterator[dict[str, Any]]:
    """All rounds, the faults taking turns."""
    with running(contender, small_disks="full" in faults) as database:
        load = Load(database.lab, database.address, rate_hz=RATE_HZ)
        try:
            for fault in faults * rounds:
                found = {
                    "contender": f"{contender}: {fault}",
                    **asdict(database.suffer(fault, after_s=chance.random())),
                }
                print(found, flush=True)
                yield found
        finally:
            load.end()
        stored = int(database.ask(database.leader, "select count(*) from pgbench_history"))
        print(f"{contender}: pgbench has counted {load.counted()} transactions, and {stored} are there")


def cost(profile: str, pairs: int) -> None:
    """In short turns within one run of pgbench, since a machine's speed changes by more than is to be measured."""
    with running(profile) as database:
        lab, client = database.lab, database.client()
        client.wait_for(500, since_s=0)
        client.end()
        monitors = [one for node in lab.nodes for one in node.processes() if one.pid in node.monitors()]
        words = (f"{PROGRAMS}/pgbench", "-nNl", "-c4", f"-T{2 * pairs + 5}", f"host={database.address} user=postgres")
        with subprocess.Popen(lab.enter_client(*words), cwd=lab.folder, stdout=subprocess.DEVNULL) as busy:
            first_s = int(time.time()) + 4
            for turn in range(2 * pairs + 1):
                time.sleep(max(first_s + turn - time.time(), 0))
                signal_all(monitors, signal.SIGSTOP if turn % 2 else signal.SIGCONT)
        assert not busy.returncode
        lines = next(lab.folder.glob("pgbench_log.*")).read_text().splitlines()
        assert "no commit waits" not in lab[1].log.read_text(), "a copy fell out of step"
    done = Counter(int(line.split()[4]) - first_s for line in lines)
    ours, alone = ([done[2 * pair + odd] for pair in range(pairs)] for odd in (0, 1))
    costs = [100 * (theirs - mine) / statistics.mean(alone) for mine, theirs in zip(ours, alone, strict=True)]
    print(f"{statistics.mean(ours):.0f} beside {statistics.mean(alone):.0f} transactions a second")
    print(f"cost {statistics.mean(costs):.1f} %, standard error {statistics.stdev(costs) / pairs**0.5:.1f}")


def main() -> int:
    """1: one of ours has lost a commit."""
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
    chance = random.Random(arguments.seed)
    found = [one for each in arguments.contenders for one in outages(each, arguments.faults, arguments.rounds, chance)]
    print(table(found))
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"copies-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.write_text(json.dumps({"machine": machine(), "rounds": found}, indent=1))
    return any(one["lost"] for one in found if not one["contender"].startswith("patroni"))


if __name__ == "__main__":
    sys.exit(main())
