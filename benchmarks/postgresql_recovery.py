"""Replicated PostgreSQL under mixed failures with WAL archiving, followed by point-in-time recovery.

``python -m benchmarks.postgresql_recovery [--failures 100] [--seed 1]`` runs a primary and two replicas in the lab,
under pgbench and the commit client, and takes one backup with pgBackRest. The failures are spread evenly over the
synchronous durability modes. The run passes if:

- no acknowledged commit is lost,
- the archive has every WAL file since that backup, and
- restores from that backup, to the latest point and to three random points, have exactly the expected rows.

The expected rows are read from the running primary at each point, while a lock holds up the writers. The random points
lie shortly before a failure. After a failed run, the nodes' logs are kept in ``benchmarks/results``.

Needs root and the package pgbackrest.
"""

from __future__ import annotations

import argparse
import itertools
import json
import random
import shutil
import signal
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import nullcontext, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from benchmarks.postgresql import RESULTS, table
from benchmarks.support.machine import machine
from benchmarks.support.wal_archive import Archive, run_command, switch_segment, temporary_archive
from cluster_cli.lab.lab import NETWORK, PREFIX, Lab, Node, eventually
from tests import preloaded
from tests.lab.commit_client import PROGRAMS, CommitClient, PgbenchLoad, as_postgres
from tests.lab.replicated_database import GROUP, MOUNT_POINT, Database

MODES: Final = {
    "all": ("--all", "--no-strict", "--no-remote-apply"),
    "any": ("--any", "1", "--no-strict", "--no-remote-apply"),
    "strict": ("--all", "--strict", "--no-remote-apply"),
    "remote_apply": ("--all", "--no-strict", "--remote-apply"),
}
FAILURES: Final = (
    *("crash", "server", "move", "cable", "silence", "service", "lag", "blackout"),
    *("crash+disk", "crash+archive", "move+archive", "crash+archive+disk"),
)
"""A fault of ``tests.lab.replicated_database.FAULTS``, with additions.

With ``archive``, the archive is unavailable from some segments before the fault until all nodes are in sync again.
With ``disk``, the former primary returns with an empty data disk.
"""
RANDOM_POINTS: Final = 3
RATE_HZ: Final = 100
TABLES: Final = ("pgbench_accounts", "pgbench_tellers", "pgbench_branches", "pgbench_history", "commits")
"""In the order in which pgbench writes them, so that locking them cannot deadlock."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Contents:
    """The rows of a database at one moment."""

    at: str
    tables: dict[str, str]
    """The row count and a digest of each table."""
    numbers: frozenset[int]
    """The rows of the commit client."""


def read_contents(node: Node, directory: str, port: int = 5432) -> Contents:
    """Read all tables under a lock, so that no commit that changes them is in progress at the returned time."""
    digest = "count(*) || ' rows, ' || md5(coalesce(string_agg(t::text, ',' order by t::text collate \"C\"), ''))"
    statements = (
        f"lock {', '.join(TABLES)} in share mode",
        "select clock_timestamp()",
        "select string_agg(number::text, ' ') from commits",
        *(f"select {digest} from {name} t" for name in TABLES),
    )
    psql = (f"{PROGRAMS}/psql", "-XAtq1", "-vON_ERROR_STOP=1", "-h", directory, "-p", str(port))
    at, numbers, *tables = as_postgres(node, *psql, *(f"-c{each}" for each in statements)).splitlines()
    return Contents(at=at, tables=dict(zip(TABLES, tables, strict=True)), numbers=frozenset(map(int, numbers.split())))


class CountedDatabase(Database):
    """A database that remembers the commits of all its clients, and whose nodes can lose their data disks."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab)
        self.loses_disk: Node | None = None
        self.mode = "all"
        self._counters: list[CommitClient] = []

    def client(self, on: Node | None = None) -> CommitClient:
        self._counters.append(super().client(on))
        return self._counters[-1]

    def boot(self, node: Node) -> None:
        if node is self.loses_disk:
            self.loses_disk = None
            shutil.rmtree(node.directory / "sql")
            (node.directory / "sql").mkdir()
        super().boot(node)

    def set_mode(self, mode: str) -> None:
        """Change the durability mode, unless it is in effect."""
        if mode != self.mode:
            self.mode = mode
            run_command(self, "durability", *MODES[mode], "--force")
            self.settle()

    def wait_in_sync(self, *nodes: Node) -> None:
        """Also wait until the replicas alone form a read quorum. Until then, a promotion would wait for the primary."""

        def can_fail_over() -> bool:
            found = self.cluster.query("res", f"{GROUP} Primary", on=nodes[0])
            return bool(found) and found[0].get("read_quorum", 1) < len(found[0]["in_step"])

        super().wait_in_sync(*nodes)
        eventually(can_fail_over, "the replicas form a read quorum")

    def checked_contents(self) -> Contents:
        """Return the primary's rows, which must include every commit that was ever acknowledged."""
        acknowledged = {number for each in self._counters for number, _, _ in each.acknowledged()}
        contents = read_contents(self.primary, MOUNT_POINT)
        lost = sorted(acknowledged - contents.numbers)
        assert not lost, f"{len(lost)} acknowledged commits are lost, beginning with {lost[:5]}"
        return contents


def schedule(count: int, modes: Sequence[str], kinds: Sequence[str], rng: random.Random) -> list[tuple[str, str]]:
    """Return the mode and kind of each failure. Every kind occurs once before any is repeated."""
    shuffled = itertools.chain.from_iterable(rng.sample(kinds, len(kinds)) for _ in itertools.count())
    return [(modes[turn * len(modes) // count], next(shuffled)) for turn in range(count)]


class Run:
    """One run of the benchmark."""

    def __init__(self, lab: Lab, archive: Archive, rng: random.Random) -> None:
        self._database, self._archive, self._rng = CountedDatabase(lab), archive, rng
        self._started_s = time.monotonic()
        self._points: list[Contents] = []
        self._lost_with_disk: set[str] = set()
        """The WAL files up to the last loss of a disk."""

    def _report(self, text: str) -> None:
        print(f"{time.monotonic() - self._started_s:4.0f} s  {text}", flush=True)

    def set_up(self, profile: str) -> None:
        """Create the database, and take the first backup."""
        self._database.cluster.form(profile)
        self._database.create()
        self._database.settle()
        self._archive.attach(self._database)
        self._report(f"archiving is on, and the first backup is {self._archive.first_backup()}")

    def fail(self, failures: Sequence[tuple[str, str]]) -> Iterator[dict[str, Any]]:
        """Inject the failures under load, and yield what the clients observed."""
        database = self._database
        points = self._rng.sample(range(len(failures)), min(RANDOM_POINTS, len(failures)))
        load = PgbenchLoad(database.lab, database.address, rate_hz=RATE_HZ)
        try:
            for turn, (mode, kind) in enumerate(failures):
                title = f"{turn + 1}/{len(failures)} {mode}: {kind}"
                try:
                    database.set_mode(mode)
                    found = self._fail_once(kind, with_point=turn in points)
                except AssertionError:
                    self._report(f"{title}: FAILED")
                    raise
                self._report(f"{title}: outage {found['outage_s']:.1f} s, {found['acknowledged']} commits, none lost")
                yield {"contender": mode, "failure": kind, **found}
        finally:
            load.stop()
        stored = int(database.query(database.primary, "select count(*) from pgbench_history"))
        self._report(f"pgbench counted {load.counted()} transactions, and {stored} are stored")
        assert 0 < load.counted() <= stored, "pgbench did not run, or its transactions are lost"

    def _fail_once(self, kind: str, *, with_point: bool) -> dict[str, Any]:
        database = self._database
        fault, *additions = kind.split("+")
        if "disk" in additions:
            # Otherwise a series of failures could destroy every copy of a segment that waits for the archive.
            self._check_archive(self._lost_with_disk)
            database.loses_disk = database.primary
        with self._archive.outage() if "archive" in additions else nullcontext():
            if with_point:
                self._points.append(database.checked_contents())
            if "archive" in additions:
                backlog = {switch_segment(database) for _ in range(self._rng.randint(1, 4))}
                assert not backlog & self._archive.files(), "the archive accepts WAL during its outage"
            result = database.run_fault(fault, after_s=self._rng.random() / 2)
        assert not result.lost, f"{result.lost} of {result.acknowledged} acknowledged commits are lost"
        if "disk" in additions:
            self._lost_with_disk = self._archive.needed(database)
        return asdict(result)

    def _check_archive(self, needed: set[str]) -> None:
        gaps = self._archive.gaps(needed)
        assert not gaps, f"the archive lacks {', '.join(gaps)}"

    def verify(self) -> None:
        """Check the archive, and compare each restore with the rows that the primary had at that point."""
        database = self._database
        sessions = "select count(*) from pg_stat_activity where application_name = 'pgbench' and state = 'active'"
        eventually(lambda: database.query(database.primary, sessions) == "0", "pgbench's last commit has ended")
        latest = database.checked_contents()
        self._check_archive(self._archive.needed(database))
        self._report(f"the archive has {len(self._archive.files())} files and no gap")
        for number, expected in enumerate([latest, *self._points]):
            target = None if expected is latest else expected.at
            found = self._restore(number, target)
            title = f"the restore to {target or 'the latest point'}"
            assert found.tables == expected.tables, f"{title} has {found.tables} instead of {expected.tables}"
            self._report(f"{title} has exactly the expected rows, with {len(found.numbers)} of the commit client")

    def _restore(self, number: int, target: str | None) -> Contents:
        """Restore the first backup into a new group, read its rows, and stop it."""
        node, group, port = self._database.lab[1], f"RESTORED{number}", 5433 + number
        directory = f"{MOUNT_POINT}/{group}"
        run_command(
            self._database,
            *("restore", "--backup", self._archive.first_backup(), *(("--time", target) if target else ("--latest",))),
            *("--into", group, "--node", node.name, "--folder", directory),
            *("--address", f"{NETWORK}.{210 + number}/{PREFIX}", "--port", str(port)),
        )
        contents = read_contents(node, directory, port)
        for each in (group, f"{group} Replicas"):
            self._database.command("group", each, "/offline", "/wait:60")
        return contents


def keep_logs(lab: Lab, archive: Archive, directory: Path) -> None:
    """Copy the logs of the services and servers, and list the WAL files of the nodes and the archive."""
    directory.mkdir()
    for path in (*lab.directory.rglob("*.out"), *lab.directory.rglob("*.log*"), *lab.directory.glob("commits-*")):
        with suppress(OSError):
            shutil.copy(path, directory / "-".join(path.relative_to(lab.directory).parts))
    on_nodes = (str(each.relative_to(lab.directory)) for each in lab.directory.glob("n*/sql/**/0000????*"))
    (directory / "wal-files.txt").write_text("\n".join(sorted([*archive.files(), *on_nodes])))
    print(f"The logs are in {directory}.", flush=True)


def parse_arguments() -> argparse.Namespace:
    """Return the checked command line."""
    parser = argparse.ArgumentParser(description="Check commits, the WAL archive and restores after mixed failures.")
    parser.add_argument("--failures", type=int, default=100)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--profile", default="lan", help="the timing profile")
    parser.add_argument("--modes", nargs="+", choices=MODES, default=list(MODES))
    parser.add_argument("--kinds", nargs="+", choices=FAILURES, default=FAILURES)
    arguments = parser.parse_args()
    if arguments.failures < 1:
        parser.error("--failures must be at least 1")
    if not shutil.which("pgbackrest"):
        parser.error("pgBackRest is missing; install it with 'script/setup-system --postgresql'")
    return arguments


def main() -> None:
    """Run the benchmark. A failed check raises AssertionError."""
    arguments = parse_arguments()
    rng = random.Random(arguments.seed)
    Node.starter = preloaded.Started  # This shortens every boot.
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"recovery-{time.strftime('%Y%m%dT%H%M%S')}"
    with temporary_archive() as archive, tempfile.TemporaryDirectory(prefix="lab-", ignore_cleanup_errors=True) as name:
        lab = Lab(directory=Path(name))
        try:
            with lab:
                run = Run(lab, archive, rng)
                run.set_up(arguments.profile)
                found = list(run.fail(schedule(arguments.failures, arguments.modes, arguments.kinds, rng)))
                run.verify()
        except BaseException:
            keep_logs(lab, archive, path)
            raise
    print(table(found))
    path.with_suffix(".json").write_text(
        json.dumps({"machine": machine(), **vars(arguments), "rounds": found}, indent=1)
    )


if __name__ == "__main__":
    # Clean up and keep the logs under timeout(1) too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    main()
