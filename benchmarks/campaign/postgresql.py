"""Replicated PostgreSQL as the subject of the campaign."""

from __future__ import annotations

import socket
from pathlib import Path
from typing import Final

from benchmarks.campaign.dialects import Dialect, ReadOnly, Rows, Session
from benchmarks.campaign.subject import Supervised
from cluster_cli.lab.lab import PREFIX, Node, Process
from tests.lab.commit_client import RULE, Connection, run_query
from tests.lab.replicated_database import ADDRESS, GROUP, MOUNT_POINT

READ_ONLY_FIELD: Final = " C25006 "
SCHEMA: Final = """
    create table commits (number bigint primary key, payload text);
    create table bulk (number bigint primary key, payload text);
"""


class _Session(Connection):
    def execute(self, statement: str) -> Rows:
        try:
            return super().execute(statement)
        except ConnectionError as error:
            if READ_ONLY_FIELD not in str(error):
                raise
            self.read_rows()
            super().execute("rollback and no chain")
            raise ReadOnly from error


class PostgreSQLDialect(Dialect):
    port = 5432
    sleep = "pg_sleep"
    thousand_rows = "generate_series(1, 1000) as seq"

    def log_in(self, connected: socket.socket, timeout_s: float) -> Session:
        session = _Session(connected, timeout_s)
        session.execute("set log_min_messages = fatal")  # The probes are refused 30 times a second.
        return session

    def cancellation(self, session: Session) -> str:
        ((process,),) = session.execute("select pg_backend_pid()")
        return f"select pg_cancel_backend({process})"

    def is_writable(self, session: Session) -> bool:
        return session.execute("select pg_is_in_recovery()") == [("f",)]

    def prepare(self, name: str, statement: str) -> list[str]:
        return ["begin", statement, f"prepare transaction '{name}'"]

    def commit_prepared(self, name: str) -> str:
        return f"commit prepared '{name}'"

    def prepared(self, session: Session) -> list[str]:
        return [name for (name,) in session.execute("select gid from pg_prepared_xacts")]

    def contents(self, session: Session) -> list[object]:
        columns = "select table_name, column_name from information_schema.columns where table_schema = 'public'"
        definitions = sorted(session.execute(columns))
        indexes = sorted(session.execute("select indexdef from pg_indexes where schemaname = 'public'"))
        checksums = [
            session.execute(f"select count(*), sum(hashtext(whole::text)) from {table} as whole")
            for table in dict(definitions)
        ]
        return [definitions, indexes, checksums]

    def stored_numbers(self, session: Session) -> set[int]:
        ((numbers,),) = session.execute("select string_agg(number::text, ' ') from commits")
        return set(map(int, numbers.split()))


class PostgreSQL(Supervised):
    """The template with prepared transactions, and with readable replicas so that they can be compared."""

    dialect = PostgreSQLDialect()

    def create(self) -> None:
        self.cluster.form(None)
        self.declare(self.lab[1])
        self.command("group", GROUP, f"/online:{self.lab[1].name}", "/wait:60")
        self.create_tables()

    def declare(self, owner: Node) -> None:
        values = f"address={ADDRESS}/{PREFIX}", f"folder={MOUNT_POINT}"
        self.command("group", GROUP, "/create", f"/node:{owner.name}", "/template:postgresql-ha", *values)
        properties = f"Access={RULE}", "Settings=max_prepared_transactions=100", "Readable=1"
        self.command("res", f"{GROUP} Replica", "/priv", *properties)

    def is_protected(self) -> bool:
        return self.in_sync() == {node.name for node in self.lab.nodes}

    def create_tables(self) -> None:
        run_query(self.primary, MOUNT_POINT, SCHEMA)

    def servers(self, node: Node) -> list[Process]:
        return [
            process
            for process in node.processes()
            if Path(process.argv[0]).name == "postgres" or process.argv[0].startswith("postgres:")
        ]
