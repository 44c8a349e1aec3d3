"""Names the unlogged tables of a primary, whose rows are not replicated."""

from __future__ import annotations

import time
from typing import Final

from clussvc.model.resources.data_warnings import UNPROTECTED_TABLES, list_names
from clussvc.resources.types.base import update_warning
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker

CHECK_INTERVAL_S: Final = 15.0
ACCEPTED: Final = "clussvc: disposable"
"""The text in a table's comment with which its owner accepts the loss of its rows."""
_DATABASES: Final = "select oid, datname from pg_database where datallowconn and datconnlimit <> -2"
_TABLES: Final = f"""
select format('%I.%I.%I', current_database(), nspname, relname)
from pg_class join pg_namespace on pg_namespace.oid = relnamespace
where relpersistence = 'u' and relkind = 'r'
  and coalesce(obj_description(pg_class.oid, 'pg_class'), '') not like '%{ACCEPTED}%'
"""  # noqa: S608


class UnloggedTableWorker(Worker):
    """Connects only to the databases that have the files of an unlogged table."""

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._due_s = 0.0
        self._tables: set[str] = set()

    def poll(self) -> None:
        """Raise or clear the warning."""
        resource = self.server.resource
        if not self.server.is_primary:
            resource.clear_warning(UNPROTECTED_TABLES)
            return
        if time.monotonic() < self._due_s:
            return
        self._due_s = time.monotonic() + CHECK_INTERVAL_S
        tables = self._find_tables()
        text = (
            f"every switchover, failover and restart empties the unlogged tables {list_names(tables)}. Run ALTER TABLE"
            f" ... SET LOGGED, or accept that with COMMENT ON TABLE ... IS '{ACCEPTED}'"
        )
        update_warning(resource, UNPROTECTED_TABLES, text if tables else "")
        names = ", ".join(sorted(tables))
        if tables != self._tables and names not in text:
            resource.log_warning(f"the unlogged tables are {names}")
        self._tables = tables

    def _find_tables(self) -> set[str]:
        layout = self.server.layout
        forks = [*layout.data.glob("base/*/*_init"), *layout.data.glob("pg_tblspc/*/*/*/*_init")]
        oids = {fork.parent.name for fork in forks}
        if not oids:
            return set()
        with layout.connect() as session:
            databases = [name for oid, name in session.query(_DATABASES) if oid in oids]
        tables: set[str] = set()
        for database in databases:
            with layout.connect(database=database) as session:
                tables.update(name for (name,) in session.query(_TABLES))
        return tables
