"""MariaDB connections for the campaign, and for the commit client that it shares with the PostgreSQL benchmarks."""

from __future__ import annotations

import socket
import sys
from typing import Final

import pymysql

from benchmarks.campaign.dialects import Dialect, ReadOnly, Rows, Session
from benchmarks.mariadb import sql
from cluster_cli.lab.lab import Node
from tests.lab import commit_client

READ_ONLY_ERROR: Final = 1290


class CommitClient(commit_client.CommitClient):
    """Handle of this program on the client machine."""

    program = "benchmarks.mariadb.client"

    def lost(self, node: Node, data: str) -> list[int]:
        """Return the acknowledged numbers that the server on ``node`` lacks."""
        numbers = [number for number, _, _ in self.acknowledged()]
        dialect = MariaDBDialect()
        with dialect.session_on(node) as session:
            stored = dialect.stored_numbers(session)
        return [number for number in numbers if number not in stored]


class Connection:
    """A connection that reports every failure as an OSError."""

    def __init__(self, server: str | socket.socket, timeout_s: float = commit_client.RESPONSE_TIMEOUT_S) -> None:
        if isinstance(server, str):
            server = socket.create_connection((server, sql.PORT), commit_client.CONNECT_TIMEOUT_S)
        try:
            self._connection = sql.log_in(server, timeout_s)
        except pymysql.MySQLError as error:
            raise ConnectionError(error) from error

    def execute(self, statement: str) -> Rows:
        """Execute a statement, and return its rows when it is committed."""
        try:
            cursor = self._connection.cursor()
            cursor.execute(statement)
        except pymysql.MySQLError as error:
            if error.args[:1] == (READ_ONLY_ERROR,):
                raise ReadOnly from error
            raise ConnectionError(error) from error
        return list(cursor.fetchall())

    def close(self) -> None:
        self._connection.close()


class MariaDBDialect(Dialect):
    port = sql.PORT
    sleep = "sleep"
    thousand_rows = "seq_1_to_1000"

    def log_in(self, connected: socket.socket, timeout_s: float) -> Session:
        return Connection(connected, timeout_s)

    def cancellation(self, session: Session) -> str:
        ((connection,),) = session.execute("select connection_id()")
        return f"kill query {connection}"

    def is_writable(self, session: Session) -> bool:
        return session.execute("select @@read_only + 0") == [(0,)]

    def prepare(self, name: str, statement: str) -> list[str]:
        return [f"xa start '{name}'", statement, f"xa end '{name}'", f"xa prepare '{name}'"]

    def commit_prepared(self, name: str) -> str:
        return f"xa commit '{name}'"

    def prepared(self, session: Session) -> list[str]:
        return [row[-1].decode() for row in session.execute("xa recover")]

    def contents(self, session: Session) -> list[object]:
        return [
            (session.execute(f"show create table {table}"), session.execute(f"checksum table {table} extended"))
            for (table,) in sorted(session.execute("show tables"))
        ]

    def stored_numbers(self, session: Session) -> set[int]:
        # One long value is read many times faster than a row for each number.
        session.execute("set group_concat_max_len = 16000000")
        ((numbers,),) = session.execute("select group_concat(number separator ' ') from commits")
        return set(map(int, (numbers or "").split()))


if __name__ == "__main__":
    commit_client.main(sys.argv[1:], Connection)
