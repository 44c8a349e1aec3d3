"""Reads the tables of a restored database, and runs the administrator's query.

Both can call functions of the database's users: even the plan of a count evaluates index expressions. They therefore
log in as a role that can only read. SET ROLE would not do, because a function can reset it.
"""

from __future__ import annotations

import secrets
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.replication.restore_test import RestoreTest
from clussvc.resources.types.postgresql.backup.kept_data import STAGED
from clussvc.resources.types.postgresql.backup.recovery_server import RecoveryServer
from clussvc.resources.types.postgresql.backup.repository import Repository
from clussvc.resources.types.postgresql.jobs.job import Job
from clussvc.resources.types.postgresql.server import data_directory, data_sets
from clussvc.resources.types.postgresql.server.connection import SqlSession
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout

QUERY_TIMEOUT_S: Final = 3_600.0
TABLE_TIMEOUT_S: Final = 86_400.0
DAMAGED: Final = "backup-damaged"
READ_ALL_VERSION: Final = 14
"""The first version with the role pg_read_all_data."""
_DATABASES: Final = "select datname from pg_database where datallowconn and datconnlimit <> -2"
_USE_UTF8: Final = """
select set_config('client_encoding', 'UTF8', false)
where current_setting('server_encoding') not in ('SQL_ASCII', 'MULE_INTERNAL')
"""
_UNDECODED: Final = "\N{REPLACEMENT CHARACTER}"
"""The server converts neither the names of databases nor text in SQL_ASCII. Such a name cannot be sent back to it."""
_COUNT_BY_OID: Final = "do $$ begin execute 'select count(*) from only ' || {}::regclass; end $$"
_RENAME: Final = "update pg_database set datname = '{name}' where oid = {oid};"
_TABLES: Final = """
select oid, oid::regclass from pg_class where relkind in ('r', 'm', 't') and relpersistence = 'p' and relispopulated
and has_table_privilege(oid, 'select')
"""
_CREATE_ROLE: Final = """
create role {role} login bypassrls in role pg_read_all_settings;
do $$ declare target name; begin for target in {databases} loop
    execute format('grant connect on database %1$I to {role}; alter database %1$I connection limit -1', target);
end loop; end $$;
"""
_GRANT_TABLES: Final = """
do $$ declare target name; begin for target in select nspname from pg_namespace where nspname !~ '^pg_t' loop
    execute format('grant usage on schema %1$I to {role}; grant select on all tables in schema %1$I to {role}', target);
end loop; end $$;
"""


class Examination:
    """The examination in one restore test. Raises ClusterError."""

    def __init__(self, test: RestoreTest) -> None:
        self._test = test
        self._role = f"clussvc_restore_test_{secrets.token_hex(4)}"
        self._databases: list[str] = []
        self._renames = ""

    def list_databases(self, server: ReplicaLayout) -> None:
        """Note the databases at the end of the recovery."""
        with server.connect(QUERY_TIMEOUT_S) as session:
            rows = session.query(f"select oid, datname from pg_database where datname in ({_DATABASES})")  # noqa: S608
        renamed = {oid: f"database_{oid}" for oid, name in rows if _UNDECODED in name}
        self._databases = [renamed.get(oid, name) for oid, name in rows]
        self._renames = "".join(_RENAME.format(name=name, oid=oid) for oid, name in renamed.items())

    def run(self, context: Job, repository: Repository, version: str) -> None:
        """Examine the staged data."""
        data = data_sets.directory_of(context.layout, STAGED)
        programs = data_directory.find_programs(str(context.values["ProgramFolder"]), version)
        server = RecoveryServer(context, repository, data, programs, self._examine)
        server.run_with_role(self._role, self._role_statements(version))
        if server.examination_error is not None:
            raise server.examination_error

    def _role_statements(self, version: str) -> list[tuple[str, str]]:
        creation = self._renames + _CREATE_ROLE.format(role=self._role, databases=_DATABASES)
        if int(version) >= READ_ALL_VERSION:
            return [("postgres", f"{creation} grant pg_read_all_data to {self._role}")]
        grants = _GRANT_TABLES.format(role=self._role)
        return [("postgres", creation), *((database, grants) for database in self._databases)]

    def _connect(self, server: ReplicaLayout, database: str, limit_s: float) -> SqlSession:
        return SqlSession(
            server.directory,
            server.port,
            self._role,
            limit_s=limit_s,
            database=database,
            owner=server.user,
            is_superuser=False,
        )

    def _examine(self, server: ReplicaLayout) -> None:
        for database in self._databases:
            self._read_tables(server, database)
        if self._test.query:
            self._run_query(server)

    def _read_tables(self, server: ReplicaLayout, database: str) -> None:
        self._test.job.progress(f"reading the tables of {database}")
        with self._connect(server, database, TABLE_TIMEOUT_S) as session:
            session.query("set enable_indexscan = off; set enable_indexonlyscan = off; set enable_bitmapscan = off")
            session.query(_USE_UTF8)
            for oid, table in session.query(_TABLES):
                count = f"select count(*) from only {table}"  # noqa: S608 -- the server has quoted it
                try:
                    session.query(_COUNT_BY_OID.format(oid) if _UNDECODED in table else count)
                except ClusterError as error:
                    problem = f"the restored table {table} of {database} cannot be read: {error.message}"
                    raise ClusterError(DAMAGED, problem) from error

    def _run_query(self, server: ReplicaLayout) -> None:
        test = self._test
        test.job.progress("running RestoreTestQuery")
        try:
            with self._connect(server, test.database or "postgres", QUERY_TIMEOUT_S) as session:
                session.query(f"{_USE_UTF8}; set search_path = public")
                rows = session.query(test.query)
        except ClusterError as error:
            raise ClusterError("query-failed", f"RestoreTestQuery failed: {error.message}") from error
        test.judge(rows)
