"""What TLS costs the replicated databases in commits per second: ``python -m benchmarks.mariadb.tls``.

Two clusters of three nodes run the same database, one with the defaults and one with ``ssl=off``. They take turns of
about a second, in a rotating order. Each commit inserts one row of 200 bytes. A ratio is the median over the rounds of
the rate with TLS divided by the rate without it in the same round.

Needs root, PostgreSQL, and MariaDB with mariadb-backup.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import signal
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

from benchmarks.campaign.postgresql import PostgreSQL
from benchmarks.campaign.subject import new_lab
from benchmarks.mariadb.comparisons import FIRST_TURN_COMMITS, commit_rate
from benchmarks.mariadb.databases import Managed
from cluster_cli.lab.lab import Node, eventually
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, GROUP

CLIENTS: Final = (1, 8)
PLAIN: Final = "without TLS"
INSERT: Final = "insert into orders (payload) values (repeat('x', 200))"
Turn = Callable[[int], float]
"""Returns the commits per second of this many clients."""


class _PlainPostgreSQL(PostgreSQL):
    def declare(self, owner: Node) -> None:
        super().declare(owner)
        self.command("res", f"{GROUP} Replica", "/priv", "Settings=max_prepared_transactions=100,ssl=off")


class _PlainMariaDB(Managed):
    def declare(self, owner: Node) -> None:
        super().declare(owner)
        self.command("res", f"{GROUP} Replica", "/priv", "Settings=ssl=off")


@contextlib.contextmanager
def _running(kind: type[PostgreSQL | Managed], tls: str) -> Iterator[PostgreSQL | Managed]:
    with new_lab() as lab:
        database = kind(lab)
        database.create()
        eventually(database.is_protected, "the replication is synchronous", timeout_s=120)

        def has_tls() -> bool:
            return bool(re.search(rf"^TLS: +{tls}$", lab[1].cluster("replica", "status", GROUP).stdout, re.MULTILINE))

        eventually(has_tls, f"TLS is {tls}", timeout_s=60)
        if isinstance(database, PostgreSQL):
            database.query(database.primary, "create table orders (id bigserial primary key, payload text)")
        yield database


def _pgbench(database: PostgreSQL, clients: int, *, client_tls: bool = False) -> float:
    conninfo = f"host={ADDRESS} user=postgres sslmode={'require' if client_tls else 'disable'}"
    words = database.lab.enter_client(f"{PROGRAMS}/pgbench", "-n", "-f", "-", "-T", "1", "-c", str(clients), conninfo)
    completed = subprocess.run(words, input=INSERT, capture_output=True, text=True, check=True)
    return float(re.findall(r"tps = ([\d.]+)", completed.stdout)[0])


def _slap(database: Managed, sizes: dict[int, int], clients: int, *, client_tls: bool = False) -> float:
    """Run a turn. mariadb-slap has no time limit, so the first turn for a number of clients sizes the others."""
    rate = commit_rate(database, clients, sizes.get(clients, FIRST_TURN_COMMITS), client_tls=client_tls)
    sizes.setdefault(clients, max(int(rate) // clients, 1) * clients)
    return rate


def _compare(name: str, plain: Turn, encrypted: Callable[..., float], rounds: int) -> None:
    turns: dict[str, Turn] = {
        PLAIN: plain,
        "replication": encrypted,
        "replication and clients": partial(encrypted, client_tls=True),
    }
    for clients in CLIENTS:
        plain(clients)
        encrypted(clients)
        rates: dict[str, list[float]] = {label: [] for label in turns}
        order = list(turns)
        for _ in range(rounds):
            for label in order:
                rates[label].append(turns[label](clients))
            order.append(order.pop(0))
        baseline = rates.pop(PLAIN)
        cells = [name, str(clients), f"{statistics.median(baseline):.0f}"]
        for with_tls in rates.values():
            ratios = [rate / plain_rate for rate, plain_rate in zip(with_tls, baseline, strict=True)]
            cells.append(f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")
        print(f"| {' | '.join(cells)} | {os.getloadavg()[0]:.1f} |", flush=True)


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(prog="tls", description="Measure the commit rate with and without TLS.")
    parser.add_argument("--rounds", type=int, default=6, metavar="N", help="per row (default: %(default)s)")
    rounds = parser.parse_args().rounds
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    print(
        "| Database | Clients | Commits/s without TLS | Ratio, TLS for replication | Ratio, also for clients | Load |"
    )
    print("|---|---|---|---|---|---|", flush=True)
    with _running(_PlainPostgreSQL, "off") as plain, _running(PostgreSQL, "verified") as encrypted:
        _compare("PostgreSQL", partial(_pgbench, plain), partial(_pgbench, encrypted), rounds)
    with _running(_PlainMariaDB, "off") as plain, _running(Managed, "verified") as encrypted:
        sizes: dict[int, int] = {}
        _compare("MariaDB", partial(_slap, plain, sizes), partial(_slap, encrypted, sizes), rounds)


if __name__ == "__main__":
    main()
