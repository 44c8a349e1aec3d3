"""The commit client of the PostgreSQL benchmarks, with a MariaDB connection. Its loop and timeouts are the same."""

from __future__ import annotations

import socket
import sys

import pymysql

from benchmarks.mariadb import sql
from cluster_cli.lab.lab import Node
from tests.lab import commit_client


class CommitClient(commit_client.CommitClient):
    """Handle of this program on the client machine."""

    program = "benchmarks.mariadb.client"

    def lost(self, node: Node, data: str) -> list[int]:
        """Return the acknowledged numbers that the server on ``node`` lacks."""
        numbers = [number for number, _, _ in self.acknowledged()]
        stored = sql.stored_numbers(node, numbers[0], numbers[-1])
        return [number for number in numbers if number not in stored]


class Connection:
    """A connection that reports every failure as an OSError."""

    def __init__(self, address: str) -> None:
        connected = socket.create_connection((address, sql.PORT), commit_client.CONNECT_TIMEOUT_S)
        try:
            self._connection = sql.log_in(connected, commit_client.RESPONSE_TIMEOUT_S)
        except pymysql.MySQLError as error:
            raise ConnectionError(error) from error

    def execute(self, statement: str) -> None:
        """Execute a statement, and return when it is committed."""
        try:
            self._connection.query(statement)
        except pymysql.MySQLError as error:
            raise ConnectionError(error) from error

    def close(self) -> None:
        self._connection.close()


if __name__ == "__main__":
    commit_client.main(sys.argv[1:], Connection)
