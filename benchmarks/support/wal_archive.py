"""A pgBackRest repository that all lab machines share, with outages and an independent check for gaps."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from clussvc.model.monitor_messages import PropertyValue
from cluster_cli.lab.lab import eventually
from tests.lab.commit_client import run_query
from tests.lab.replicated_database import GROUP, MOUNT_POINT, SETTLE_TIMEOUT_S, Database


class Archive:
    """The repository of one database."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def attach(self, database: Database) -> None:
        """Turn on archiving for a database of clussvc, and take its only backup."""
        schedules = ("--full", "never", "--incremental", "never")
        run_command(
            database, "setup-backups", "--unencrypted", "--repository", str(self.path), "--stanza", GROUP, *schedules
        )
        database.settle()

    @property
    def properties(self) -> dict[str, PropertyValue]:
        """The replica properties that ``attach`` leads to, from which pgBackRest's configuration follows."""
        server = {"Folder": MOUNT_POINT, "Port": 5432, "User": "postgres"}
        return {**server, "BackupStanza": GROUP, "BackupOptions": (f"repo1-path={self.path}",)}

    @contextmanager
    def outage(self) -> Iterator[None]:
        """Make every read and write of the database's user fail."""
        self.path.chmod(0)
        try:
            yield
        finally:
            self.path.chmod(0o700)

    def first_backup(self) -> str:
        """Return the label of the oldest backup."""
        return min(each.name for each in self.path.glob("backup/*/*F"))

    def files(self) -> set[str]:
        """Return the names of the archived WAL files, without pgBackRest's checksums and unfinished files."""
        found = (*self.path.glob("archive/*/*/*.history"), *self.path.glob("archive/*/*/*/*-*"))
        return {each.name.partition("-")[0] for each in found if each.suffix != ".tmp"}

    def needed(self, database: Database) -> set[str]:
        """Complete the current segment, and return the files for a recovery from the first backup to its end."""
        primary = database.primary
        last = switch_segment(database)
        size = int(run_query(primary, MOUNT_POINT, "select bytes_per_wal_segment from pg_control_init()"))
        history = run_query(primary, MOUNT_POINT, f"select pg_read_file('pg_wal/{last[:8]}.history', 0, 1000000, true)")
        manifest = next(self.path.glob(f"backup/*/{self.first_backup()}/backup.manifest")).read_text()
        first = manifest.partition('backup-archive-start="')[2][:24]
        return set(needed_files(first, last, history, size))

    def gaps(self, needed: set[str], *, timeout_s: float = SETTLE_TIMEOUT_S) -> list[str]:
        """Wait for these files, and return those that are still missing."""
        with suppress(AssertionError):
            eventually(lambda: needed <= self.files(), "the archive is complete", timeout_s=timeout_s)
        return sorted(needed - self.files())


@contextmanager
def temporary_archive() -> Iterator[Archive]:
    """Yield an empty repository. It is outside the lab's directory, which only root can enter."""
    with tempfile.TemporaryDirectory(prefix="archive-") as name:
        shutil.chown(name, "postgres", "postgres")
        yield Archive(Path(name))


def switch_segment(database: Database) -> str:
    """Make the primary complete a WAL segment, and return its name."""
    query = "select pg_walfile_name(pg_switch_wal() - 1) from pg_logical_emit_message(false, 'benchmark', '')"
    return run_query(database.primary, MOUNT_POINT, query).strip()


def needed_files(first: str, last: str, history: str, segment_bytes: int) -> Iterator[str]:
    """Yield the files that a recovery from segment ``first`` to ``last`` reads. ``history`` is that of ``last``.

    A segment in which a timeline ends is read from the next timeline. The search for the newest timeline stops at the
    first missing history file, so those of abandoned timelines are needed too.
    """
    per_block = (1 << 32) // segment_bytes
    ends = {}
    for timeline, position, *_ in (line.split() for line in history.splitlines() if line[:1].isdigit()):
        high, low = (int(part, 16) for part in position.split("/"))
        ends[int(timeline)] = high * per_block + low // segment_bytes
    newest = int(last[:8], 16)
    yield from (f"{each:08X}.history" for each in range(int(first[:8], 16) + 1, newest + 1))
    start, stop = (int(name[8:16], 16) * per_block + int(name[16:], 16) for name in (first, last))
    for number in range(start, stop + 1):
        owner = min((each for each, end in ends.items() if number < end), default=newest)
        yield f"{owner:08X}{number // per_block:08X}{number % per_block:08X}"


def run_command(database: Database, verb: str, *words: str) -> str:
    """Run ``cluster postgresql VERB`` for the database, and return its output."""
    completed = database.lab[1].cluster("postgresql", verb, GROUP, *words, timeout_s=600)
    assert not completed.returncode, f"cluster postgresql {verb} failed: {completed.stdout}{completed.stderr}"
    return completed.stdout
