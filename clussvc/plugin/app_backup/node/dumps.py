"""Dumps of databases: what a kind of database must offer, and a dump on its way into the repository."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from typing import IO, Final, Protocol

from clussvc.plugin.app_backup.catalog import database_tags
from clussvc.plugin.app_backup.logins import Login
from clussvc.plugin.app_backup.node.directories import OpenDirectory
from clussvc.plugin.app_backup.node.programs import Program
from clussvc.plugin.app_backup.node.restic import Repository

DUMP_FILE: Final = "database.dump"
CHUNK_BYTES: Final = 1 << 20


class DumpTool(Protocol):
    """The client programs of one kind of database. They log in only as the application's role."""

    @property
    def snapshot_mark(self) -> bytes:
        """What a dump contains only after its transaction has begun, so that later commits are not in it."""

    def check(self, login: Login) -> None:
        """Raise ClusterError unless the role can dump the database, and could restore that dump."""

    def dump(self, login: Login) -> Program:
        """Return the program that writes a dump to its standard output."""

    def load(self, login: Login, dump: IO[bytes], *, is_same_role: bool) -> None:
        """Replace the contents of the database by a dump. Raises ClusterError."""

    def test(self, dump: IO[bytes], scratch: OpenDirectory, name: str) -> None:
        """Raise ClusterError unless the dump is usable. It may create the entry ``name``, which the caller removes."""


class RunningDump:
    """A dump that a thread copies into the repository."""

    def __init__(self, repository: Repository, tool: DumpTool, login: Login) -> None:
        self._repository = repository
        self._tool = tool
        self._login = login
        self._is_fixed = threading.Event()
        self._snapshot = ""
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._store, name="dump", daemon=True)
        self._thread.start()

    def await_transaction(self) -> None:
        """Wait until later commits can no longer reach the dump. Raises ClusterError."""
        self._is_fixed.wait()
        if self._error is not None:
            raise self._error

    def await_snapshot(self) -> str:
        """Return the id of the snapshot. Raises ClusterError."""
        self._thread.join()
        if self._error is not None:
            raise self._error
        return self._snapshot

    def _store(self) -> None:
        tags = database_tags(self._login.database, self._login.engine)
        try:
            self._snapshot = self._repository.save_stream(DUMP_FILE, tags, self._chunks())
        except Exception as error:  # noqa: BLE001 -- the job's own thread raises it
            self._error = error
        self._is_fixed.set()

    def _chunks(self) -> Iterator[bytes]:
        mark = self._tool.snapshot_mark
        tail = b""
        with self._tool.dump(self._login).running() as process:
            assert process.stdout is not None
            while chunk := os.read(process.stdout.fileno(), CHUNK_BYTES):
                if not self._is_fixed.is_set() and mark in tail + chunk:
                    self._is_fixed.set()
                tail = chunk[-len(mark) :]
                yield chunk
