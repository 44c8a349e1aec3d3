"""Comparisons in one run: failover with Pacemaker, switchover with PostgreSQL, commit rate with a set-up by hand."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import re
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks import postgresql_replicas
from benchmarks.campaign.checks import Row
from benchmarks.campaign.subject import new_lab
from benchmarks.mariadb import sql
from benchmarks.mariadb.by_hand import ByHand, durability_of
from benchmarks.mariadb.databases import Managed, MariaDB
from benchmarks.mariadb.pacemaker import PacemakerMariaDB
from benchmarks.support.lease import await_quiet_lease, lease_ms
from benchmarks.support.prediction import predicted_outage
from clussvc.model.settings import AUTO, AUTO_START_MS
from cluster_cli.lab.lab import Lab
from tests.lab.replicated_database import GROUP, Database
from tests.releases.released import PREVIOUS, released


def _previous_release(lab: Lab) -> Managed:
    for node in lab.nodes:
        node.release = released(PREVIOUS.commit)
    return Managed(lab)


CRASH_CONTENDERS: Final[dict[str, Callable[[Lab], MariaDB]]] = {
    "clussvc": Managed,
    f"clussvc@{PREVIOUS.commit}": _previous_release,
    "clussvc-lan": partial(Managed, profile="lan"),
    "pacemaker": PacemakerMariaDB,
    "pacemaker-tuned": partial(PacemakerMariaDB, tuned=True),
}
SWITCHOVER_TARGETS: Final = {"MariaDB, to the synchronous replica": 1, "MariaDB, to the other replica": 2}
CLIENTS: Final = (1, 8)
TURN_S: Final = 1.0
FIRST_TURN_COMMITS: Final = 400
INSERT: Final = "insert into orders (payload) values (repeat('x', 200))"


@contextlib.contextmanager
def _running(database: MariaDB, logs: Path) -> Iterator[MariaDB]:
    """Yield the database once it replicates. Its logs are saved if anything fails."""
    try:
        database.create()
        database.settle()
        yield database
    except BaseException:
        database.save_logs(logs / type(database).__name__)
        raise


def _measure(contender: str, database: Database, fault: str, after_s: float) -> Row:
    result = database.run_fault(fault, after_s=after_s)
    return {"contender": contender, **asdict(result), "load": round(os.getloadavg()[0], 1)}


def outages(contender: str, faults: Sequence[str], rounds: int, rng: random.Random, logs: Path) -> Iterator[Row]:
    """Yield the outage of each fault. With its default timing, clussvc first gets the lease of a quiet network."""
    with new_lab() as lab, _running(CRASH_CONTENDERS[contender](lab), logs) as database:
        # Spread the faults evenly over the period of the contender's timers, since there are only a few.
        offset = rng.random()
        for index, fault in itertools.product(range(rounds), faults):
            row: Row = {"fault": fault}
            if contender.partition("@")[0] == "clussvc":
                await_quiet_lease(database.cluster, shortest_ms=AUTO_START_MS)
                row["lease_ms"] = lease_ms(database.cluster)
                row["predicted"] = predicted_outage(database.primary, GROUP)
            yield row | _measure(contender, database, fault, database.phase_s * (index + offset) / rounds)


def crash(contenders: Sequence[str], rounds: int, rng: random.Random, logs: Path) -> Iterator[Row]:
    """Yield the outage of each crash of the primary's node."""
    for contender in contenders:
        yield from outages(contender, ["crash"], rounds, rng, logs)


def switchover(rounds: int, rng: random.Random, logs: Path) -> Iterator[Row]:
    """Yield the outage of each switchover. Both clusters run throughout, and take turns."""
    with (
        postgresql_replicas.running(AUTO) as postgresql,
        new_lab() as lab,
        _running(Managed(lab), logs) as mariadb,
    ):
        for _ in range(rounds):
            yield _measure("PostgreSQL", postgresql, "move", rng.random())
            for contender, role in SWITCHOVER_TARGETS.items():
                mariadb.target_role = role
                yield _measure(contender, mariadb, "move", rng.random())


def rate(pairs: int, logs: Path) -> Iterator[Row]:
    """Yield the commit rates of each pair of turns. The set-up that goes first alternates."""
    with new_lab() as our_lab, _running(Managed(our_lab), logs) as managed, new_lab() as their_lab:
        settings = [durability_of(node) for node in managed.roles()]
        by_hand = ByHand(their_lab)
        by_hand.settings = dict(zip(their_lab.nodes, settings, strict=True))
        with _running(by_hand, logs):
            assert settings == [durability_of(node) for node in their_lab.nodes], "the durability settings differ"
            yield from compare_rates({"clussvc": managed, "by hand": by_hand}, pairs)


def compare_rates(databases: dict[str, MariaDB], pairs: int) -> Iterator[Row]:
    """Yield the turns of two databases in pairs, for each number of clients."""
    for clients in CLIENTS:
        # These first turns warm the servers up, and size the others.
        rates = [commit_rate(database, clients, FIRST_TURN_COMMITS) for database in databases.values()]
        commits = max(int(min(rates) * TURN_S) // clients, 1) * clients
        for pair in range(pairs):
            row: Row = {"clients": clients, "per_second": {}, "idle_cores": {}}
            for name in sorted(databases, reverse=bool(pair % 2)):
                (idle,) = (database for other, database in databases.items() if other != name)
                cpu_s, started_s = _cpu_s(idle.lab), time.monotonic()
                row["per_second"][name] = commit_rate(databases[name], clients, commits)
                row["idle_cores"][name] = (_cpu_s(idle.lab) - cpu_s) / (time.monotonic() - started_s)
            yield row | {"load": round(os.getloadavg()[0], 1)}


def _cpu_s(lab: Lab) -> float:
    """Return the CPU time of the nodes' processes, with that of their children that have exited."""
    ticks = 0
    for node in lab.nodes:
        for pid in (node.holder.pid, *(process.pid for process in node.processes())):
            with contextlib.suppress(OSError):
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def commit_rate(database: MariaDB, clients: int, commits: int, *, client_tls: bool = False) -> float:
    """Return the commits per second of one run of mariadb-slap, once the replicas have applied them."""
    primary = database.primary
    before = int(sql.semi_sync(primary)["master_yes_tx"])
    words = (
        *("mariadb-slap", "--no-defaults", f"--host={database.address}", f"--create-schema={sql.DATABASE}"),
        *(f"--user={sql.USER}", f"--password={sql.PASSWORD}", "--no-drop", f"--query={INSERT}"),
        *(f"--concurrency={clients}", f"--number-of-queries={commits}", "--ssl" if client_tls else "--skip-ssl"),
    )
    completed = subprocess.run(database.lab.enter_client(*words), capture_output=True, text=True, check=True)
    acknowledged = int(sql.semi_sync(primary)["master_yes_tx"]) - before
    assert acknowledged >= commits, f"a replica acknowledged {acknowledged} of {commits} commits: {completed.stderr}"
    MariaDB.settle(database)
    return commits / float(re.findall(r"Average number of seconds.*: ([\d.]+)", completed.stdout)[0])
