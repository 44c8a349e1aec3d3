"""Watches the unlogged tables of a primary, whose rows are not replicated."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Collection
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.data.data_risks import MOVE_LOSES_DATA
from clussvc.model.resources.data.data_warnings import UNPROTECTED_TABLES
from clussvc.plugin.data_warnings import list_names
from clussvc.plugin.types.base import Resource, update_warning
from clussvc.resources.types.postgresql.server import unlogged_rows
from clussvc.resources.types.postgresql.server.connection import SqlSession
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.worker import Worker
from clussvc.system.guarded import GuardedPath

POLL_INTERVAL_S: Final = 2.0
QUERY_INTERVAL_S: Final = 15.0
"""While all unlogged tables are disposable, the catalogs are read only this often, or when their files change."""
PROBES_MAX: Final = 20
"""Further tables of a database count as having rows if they have pages."""
ACCEPTED: Final = "clussvc: disposable"
"""The text in a table's comment with which its owner accepts the loss of its rows."""
ROWS_AT_RISK: Final = f"{MOVE_LOSES_DATA}:unlogged"
_TABLES: Final = f"""
select format('%I.%I.%I', current_database(), nspname, relname), relfilenode
from pg_class join pg_namespace on pg_namespace.oid = relnamespace
where relpersistence = 'u' and relkind = 'r'
  and coalesce(obj_description(pg_class.oid, 'pg_class'), '') not like '%{ACCEPTED}%'
"""  # noqa: S608
_SHORT_TIMEOUTS: Final = "set lock_timeout = 20; set statement_timeout = 100"


def relation_files(layout: ReplicaLayout) -> set[GuardedPath]:
    """Return the first file of each unlogged relation."""
    directories = unlogged_rows.database_directories(layout.data)
    forks = (fork for directory in directories for fork in directory.glob("[0-9]*_init"))
    return {fork.with_name(fork.name.removesuffix("_init")) for fork in forks}


def find_tables(layout: ReplicaLayout, files: Collection[GuardedPath]) -> dict[str, bool]:
    """Return the unlogged tables that are not disposable, and whether each has rows. Raises ClusterError.

    This connects only to the databases that have one of the ``files``.
    """
    if not files:
        return {}
    with_pages = {(file.parent.name, file.name) for file in files if _has_pages(file)}
    tables: dict[str, bool] = {}
    for oid, database in unlogged_rows.databases_in(layout, {file.parent for file in files}).items():
        with layout.connect(database=database) as session:
            has_pages = {name: (oid, node) in with_pages for name, node in session.query(_TABLES)}
            tables |= has_pages
            session.query(_SHORT_TIMEOUTS)
            for name in sorted(filter(has_pages.get, has_pages))[:PROBES_MAX]:
                tables[name] = _may_have_rows(session, name)
    return tables


def _has_pages(file: GuardedPath) -> bool:
    try:
        return file.stat().st_size > 0
    except FileNotFoundError:
        return False


def _may_have_rows(session: SqlSession, table: str) -> bool:
    """Look for a row. A table that is locked or slow to read counts as having one."""
    try:
        return bool(session.query(f"select 1 from only {table} limit 1"))  # noqa: S608 -- the server has quoted it
    except ClusterError as error:
        if error.code != "query-failed":
            raise
        return True


class UnloggedTableWatch:
    """Warns of the tables on behalf of the primary resource, so that a move needs consent while they have rows."""

    def __init__(self, resource: Resource, layout: ReplicaLayout) -> None:
        self._resource, self._layout = resource, layout
        self._stopping = threading.Event()
        self._lock = threading.Lock()
        self._files: set[GuardedPath] = set()
        self._tables: set[str] = set()
        self._due_s = 0.0

    def start(self) -> None:
        """Check the tables now, and then in a thread."""
        self.check()
        threading.Thread(target=self._run, name="unlogged tables", daemon=True).start()

    def stop(self) -> None:
        """Stop the thread. The warnings stay."""
        self._stopping.set()

    def check(self, *, is_due: bool = True) -> None:
        """Raise or clear the warnings. They stay as they are if the server does not answer."""
        with self._lock, contextlib.suppress(ClusterError, OSError):
            files = relation_files(self._layout)
            if is_due or self._tables or files != self._files:
                self._report(find_tables(self._layout, files))
                self._files, self._due_s = files, time.monotonic() + QUERY_INTERVAL_S

    def _run(self) -> None:
        pause_s = POLL_INTERVAL_S
        while not self._stopping.wait(pause_s):
            started_s = time.monotonic()
            if self._resource.may_serve and not self._resource.suspended:
                self.check(is_due=started_s >= self._due_s)
            # Listing a database with very many files takes long, and must not occupy the monitor.
            pause_s = min(max(POLL_INTERVAL_S, 50 * (time.monotonic() - started_s)), QUERY_INTERVAL_S)

    def _report(self, tables: dict[str, bool]) -> None:
        if self._stopping.is_set():
            return
        text = (
            f"a switchover, a failover or a crash empties the unlogged tables {list_names(tables)}. Run ALTER TABLE"
            f" ... SET LOGGED, or accept that with COMMENT ON TABLE ... IS '{ACCEPTED}'"
        )
        # Status shows equal texts once.
        update_warning(self._resource, UNPROTECTED_TABLES, text if tables else "")
        update_warning(self._resource, ROWS_AT_RISK, text if any(tables.values()) else "")
        names = ", ".join(sorted(tables))
        if tables.keys() != self._tables and names not in text:
            self._resource.log_warning(f"the unlogged tables are {names}")
        self._tables = set(tables)


class UnloggedTableWorker(Worker):
    """Removes the rows that a former primary has kept, once it follows another primary."""

    interval_s = 5.0

    def poll(self) -> None:
        """Free their space."""
        unlogged_rows.discard_outdated(self.server.layout)
