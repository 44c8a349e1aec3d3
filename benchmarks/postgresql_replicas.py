"""Replicated PostgreSQL benchmark: commit outage, loss of acknowledged commits, and throughput cost.

``python -m benchmarks.postgresql_replicas [--contenders auto,lan,patroni,patroni-tuned] [--faults crash,move]`` runs a
primary and two replicas in the lab, under pgbench and a client that commits a hundred numbers a second. The outage is
the longest gap between two acknowledgements. Before each fault (``tests.lab.replicated_database.FAULTS``), all replicas
are in sync and a random delay passes. Afterwards every acknowledged number is verified. ``auto`` stands for the default
settings, which include the template's WAL segments of 4 MB. All other contenders have segments of 16 MB.
``patroni-sync`` has ``synchronous_mode`` and the default timeouts. The fault ``pause`` pauses the primary's machine.

With ``--archive``, every contender archives WAL with the same pgBackRest configuration, and the archive is checked for
gaps at the end. The contenders then default to ``lan,patroni-tuned``. Each median outage of clussvc is also printed as
a fraction of Patroni's.

A contender such as ``auto@45f84a33`` runs that release. Name each contender twice, in mirrored order, to even out a
drift of the machine's speed.

``--cost --rounds 60`` runs pgbench at full speed and pauses the resource monitors, which manage the synchronous set,
every other second. During the pauses, only PostgreSQL's own synchronous replication to the same two replicas runs.

Needs root, and the packages that ``script/setup-system --postgresql`` installs.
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
from contextlib import contextmanager, nullcontext
from dataclasses import asdict
from pathlib import Path
from typing import Any

from benchmarks.pauses.faults import PAUSE
from benchmarks.peers.patroni import SYNCHRONOUS, TUNED, ArchivingPatroni, Patroni
from benchmarks.postgresql import RESULTS, table
from benchmarks.support.failures import Failures
from benchmarks.support.lease import await_quiet_lease, lease_ms
from benchmarks.support.machine import machine
from benchmarks.support.prediction import predicted_outage
from benchmarks.support.wal_archive import Archive, temporary_archive
from clussvc.model.settings import AUTO, AUTO_START_MS
from cluster_cli.lab import hiccups
from cluster_cli.lab.lab import Lab, signal_all
from tests.lab.commit_client import PROGRAMS, PgbenchLoad, as_postgres
from tests.lab.replicated_database import FAULTS, GROUP, MOUNT_POINT, SETTLE_TIMEOUT_S, Database
from tests.releases.released import released

PEERS = {"patroni": {}, "patroni-sync": SYNCHRONOUS, "patroni-tuned": TUNED}
PATRONI_LOOP_S = 10
"""How often Patroni renews its leader key by default. A crash can come at any phase of that period."""
RATE_HZ = 200
"""pgbench rate during faults. It leaves some processor time for the three machines, which share the cores."""


@contextmanager
def running(contender: str, *, small_disks: bool = False, archive: Archive | None = None) -> Iterator[Database]:
    """Yield a running database, managed by Patroni or by clussvc with this timing profile."""
    contender, _, commit = contender.partition("@")
    with (
        tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name,
        Lab(directory=Path(name)) as lab,
    ):
        if contender in PEERS:
            database = ArchivingPatroni(lab, PEERS[contender], archive) if archive else Patroni(lab, PEERS[contender])
        else:
            for node in lab.nodes:
                node.release = released(commit) if commit else None
            database = Database(lab, small_disks=small_disks)
            database.cluster.form(contender)
        if contender not in (*PEERS, AUTO):
            # The cluster's own initdb would choose smaller WAL segments than Patroni's.
            lab[1].run("chown", "postgres", MOUNT_POINT)
            as_postgres(lab[1], f"{PROGRAMS}/initdb", "--locale=C.UTF-8", f"{MOUNT_POINT}/data")
        database.create()
        database.settle()
        if archive and contender not in PEERS:
            archive.attach(database)
        yield database


def _pause_primary(database: Database, after_s: float) -> dict[str, Any]:
    """Pause the primary's machine. The outage is the longest gap until all replicas are in sync again."""
    primary = database.primary
    client = database.client()
    try:
        client.wait_for(10, since_s=0)
        time.sleep(after_s)
        since_s = time.monotonic()
        with hiccups.paused(database.lab, [primary]):
            time.sleep(PAUSE.length_s)
        client.wait_for(100, since_s=time.monotonic(), timeout_s=SETTLE_TIMEOUT_S)
        database.settle()
        client.wait_for(30, since_s=time.monotonic(), timeout_s=SETTLE_TIMEOUT_S)
    finally:
        client.stop()
    successor = database.primary
    return {
        "length_s": PAUSE.length_s,
        "outage_s": client.outage_s(since_s=since_s),
        "acknowledged": len(client.acknowledged()),
        "lost": len(client.lost(successor, MOUNT_POINT)),
        "from": primary.name,
        "to": successor.name,
    }


def outages(
    contender: str, faults: list[str], rounds: int, rng: random.Random, *, archiving: bool
) -> Iterator[dict[str, Any]]:
    """Run all rounds, alternating between the faults."""
    with (
        temporary_archive() if archiving else nullcontext() as archive,
        running(contender, small_disks="full" in faults, archive=archive) as database,
    ):
        load = PgbenchLoad(database.lab, database.address, rate_hz=RATE_HZ)
        try:
            for fault in faults * rounds:
                if contender.partition("@")[0] == AUTO:
                    await_quiet_lease(database.cluster, shortest_ms=AUTO_START_MS)
                found = {"contender": f"{contender}: {fault}", "fault": fault}
                if contender in PEERS:
                    phase_s = PEERS[contender].get("loop_wait", PATRONI_LOOP_S) if fault == "crash" else 1
                else:
                    phase_s, found["lease_ms"] = 1, lease_ms(database.cluster)
                    found["predicted"] = predicted_outage(database.primary, GROUP)
                after_s = rng.uniform(0, phase_s)
                if fault == PAUSE.kind:
                    found |= _pause_primary(database, after_s)
                else:
                    found |= asdict(database.run_fault(fault, after_s=after_s))
                print(found, flush=True)
                yield found
        finally:
            load.stop()
        stored = int(database.query(database.primary, "select count(*) from pgbench_history"))
        print(f"{contender}: pgbench counted {load.counted()} transactions, and {stored} are stored")
        if archive:
            gaps = archive.gaps(archive.needed(database), timeout_s=30)
            print(f"{contender}: the archive has {len(archive.files())} files, and lacks {', '.join(gaps) or 'none'}")
            assert contender in PEERS or not gaps, "the archive has a gap"


def ratios(found: list[dict[str, Any]]) -> Iterator[str]:
    """Yield a line that compares the median outages, for each fault and each pair of clussvc and a rival.

    The rivals are Patroni and earlier releases.
    """
    medians = {
        tuple(name.split(": ")): statistics.median(one["outage_s"] for one in found if one["contender"] == name)
        for name in dict.fromkeys(one["contender"] for one in found)
    }
    rivals = dict.fromkeys(name for name, _ in medians if name in PEERS or "@" in name)
    for (contender, fault), ours_s in medians.items():
        for peer in rivals:
            if contender not in rivals and (theirs_s := medians.get((peer, fault))):
                yield f"{fault}: {contender} takes 1/{theirs_s / ours_s:.2f} of the time of {peer}"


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
    parser.add_argument("--contenders", type=lambda text: text.split(","))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument(
        "--faults", default="crash,move", type=lambda text: text.split(","), help=", ".join([*FAULTS, PAUSE.kind])
    )
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--cost", action="store_true")
    kind.add_argument("--archive", action="store_true", help="archive WAL with pgBackRest")
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    contenders = arguments.contenders or (["lan", "patroni-tuned"] if arguments.archive else ["lan"])
    if arguments.cost:
        cost(contenders[0], arguments.rounds)
        return 0
    rng = random.Random(arguments.seed)
    found: list[dict[str, Any]] = []
    failures = Failures()
    for contender in contenders:
        with failures.contained(contender):
            found += outages(contender, arguments.faults, arguments.rounds, rng, archiving=arguments.archive)
    print(table(found), *ratios(found), sep="\n")
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"replicas-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.write_text(json.dumps({"machine": machine(), "archive": arguments.archive, "rounds": found}, indent=1))
    return any(one["lost"] for one in found if not one["contender"].startswith("patroni")) or failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
