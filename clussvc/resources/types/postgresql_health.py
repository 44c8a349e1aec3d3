"""Health checks of a replicated PostgreSQL server that a plain query cannot make."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import threading
import time
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types import postgresql_data
from clussvc.resources.types.postgresql_home import ROLE, Home
from clussvc.resources.types.postgresql_talk import NO_LIMIT_MS, Talk, literal

PROBE_EVERY_S: Final = 1.0
STALL_LIMIT_S: Final = 15.0
SESSIONS_TO_END: Final = 3
POSITIONS: Final = """
select pg_current_wal_flush_lsn(), pg_current_wal_insert_lsn() - pg_current_wal_flush_lsn() > 40,
       (select setting from pg_settings where name = 'wal_writer_delay')
"""
"""The insert position of an idle server can be ahead by the header of a page, which has at most 40 bytes."""


class WriteProbe:
    """Notices that a primary cannot write. The server does the writing, so a hung disk blocks no thread of ours.

    It writes a small file in the data directory, and watches whether pending WAL is flushed. It keeps its session,
    because clients may use up all connections.
    """

    def __init__(self, home: Home) -> None:
        self._home = home
        self._over = threading.Event()
        self._progress_s = time.monotonic()
        self._limit_s = STALL_LIMIT_S
        threading.Thread(target=self._run, name="write probe", daemon=True).start()

    @property
    def is_stalled(self) -> bool:
        """Whether writes have made no progress for too long."""
        return time.monotonic() - self._progress_s > self._limit_s

    def stop(self) -> None:
        """End the probe."""
        self._over.set()

    def _run(self) -> None:
        while not self._over.is_set():
            with contextlib.suppress(ClusterError), self._home.talk(NO_LIMIT_MS / 1000) as talk:
                self._probe(talk)
            self._progress_s = time.monotonic()  # An error is an answer; other checks deal with it.
            self._over.wait(PROBE_EVERY_S)

    def _probe(self, talk: Talk) -> None:
        path, before, nudged = self._home.data / "pg_stat_tmp" / "clussvc.probe", "", False
        while not self._over.wait(PROBE_EVERY_S):
            talk.ask(f"copy (select 1) to {literal(str(path))}")
            ((flushed, pending, delay_ms),) = talk.ask(POSITIONS)
            self._limit_s = STALL_LIMIT_S + 3 * int(delay_ms) / 1000
            if flushed != before or pending != "t":
                self._progress_s, before, nudged = time.monotonic(), flushed, False
            elif not nudged:
                # The WAL of an open transaction may stay in memory. A commit makes the WAL writer flush it.
                talk.ask("select txid_current()")
                nudged = True


def free_connections(home: Home) -> None:
    """End a few remote sessions of a standby that has no connection left for its promotion."""
    sessions = []
    for pid in postgresql_data.processes_in(home.data):
        with contextlib.suppress(OSError):
            title = Path(f"/proc/{pid}/cmdline").read_text(errors="replace")
            if re.search(r" \S+\(\d+\)", title) and "walsender " not in title and f" {ROLE} " not in title:
                sessions.append(pid)
    for pid in sessions[-SESSIONS_TO_END:]:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
