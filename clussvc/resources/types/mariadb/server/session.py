"""SQL sessions with the local server."""

from __future__ import annotations

import contextlib
import os
import pwd
import socket as sockets
import threading
from collections.abc import Callable
from typing import Any, Final

from clussvc.plugin.paths import GuardedPath, UnsafePathError
from clussvc.plugin.types import ClusterError, PatientSocket, raise_if_aborted

ADMIN: Final = "clussvc"
"""The account with which the cluster manages the local server."""
TIMEOUT_S: Final = 15
SESSION_SETTINGS: Final = (
    "SET SESSION sql_log_bin = 0, autocommit = 1, sql_mode = '', wait_timeout = 31536000, max_statement_time = 0,"
    " lock_wait_timeout = 2, sql_select_limit = 1000000, max_join_size = 18446744073709551615",
    "SET SESSION TRANSACTION READ WRITE",
)
"""Keeps the cluster's statements out of the binary log, and exempts them from the limits for applications."""
CLIENT_ERRORS: Final = range(2000, 3000)
CONNECTION_KILLED: Final = 1927
NOTHING_TO_KILL: Final = (1094, 1957)
SERVER_FULL: Final = (1040, 1203)
LOGIN_TIMEOUT_S: Final = 5
_LOGIN_REFUSALS: Final = (1044, 1045, 1049, 1130, 1698, 4151)
"""No access to the database, wrong password, no such database, host not allowed, other method, account locked."""

Row = dict[str, Any]


class SqlError(ClusterError):
    """An error of the server, or a failure to reach it."""

    def __init__(self, number: int, text: str) -> None:
        self.number = number
        self.is_answer = number > 0 and number not in CLIENT_ERRORS and number != CONNECTION_KILLED
        """Whether the server itself sent it, and so is running."""
        super().__init__("sql-error" if self.is_answer else "no-answer", f"MariaDB: {text} (error {number})")


def driver_problems() -> list[str]:
    """Return a sentence if the client library is missing."""
    try:
        import pymysql  # noqa: F401 -- nodes without MariaDB do not load it
    except ImportError:
        return ["the Python package PyMySQL is not installed on this node"]
    return []


class Session:
    """A connection that stays open, so that it also works while the server is full. Thread-safe."""

    def __init__(self, socket: GuardedPath, password: Callable[[], str], user: str = ADMIN, *, owner: str) -> None:
        """``user`` is the account in the server, and ``owner`` the user that runs the server."""
        self._socket, self._password, self._user = socket, password, user
        self._owner = owner
        self.read_timeout_s = TIMEOUT_S
        self.initial_statements: tuple[str, ...] = SESSION_SETTINGS
        self._connection: Any = None
        self._lock = threading.Lock()

    def query(self, statement: str, *arguments: object) -> list[Row]:
        """Run a statement, in which each ``%s`` stands for an argument. Raises SqlError."""
        raise_if_aborted()
        import pymysql

        with self._lock:
            try:
                if self._connection is None:
                    self._connect(pymysql)
                with self._connection.cursor() as cursor:
                    cursor.execute(statement, arguments or None)
                    return list(cursor.fetchall())
            except (pymysql.MySQLError, OSError) as cause:
                is_numbered = len(cause.args) > 1 and isinstance(cause, pymysql.MySQLError)
                error = SqlError(*cause.args[:2]) if is_numbered else SqlError(0, str(cause))
                if not error.is_answer:
                    self._disconnect()
                raise error from cause

    def row(self, statement: str, *arguments: object) -> Row:
        """Return the first row, or an empty one."""
        return next(iter(self.query(statement, *arguments)), {})

    def value(self, statement: str, *arguments: object) -> Any:
        """Return the first column of the first row, or None."""
        return next(iter(self.row(statement, *arguments).values()), None)

    def kill(self, what: str, number: int) -> None:
        """Kill a ``CONNECTION`` or a ``QUERY ID``, unless it has ended."""
        try:
            self.query(f"KILL {what} %s", number)
        except SqlError as error:
            if error.number not in NOTHING_TO_KILL:
                raise

    def close(self) -> None:
        """Close the connection. The next query opens another."""
        with self._lock:
            self._disconnect()

    def _connect(self, pymysql: Any) -> None:
        with self._socket.pinned(os.W_OK) as socket:
            # Everybody may write to a server's socket, so its mode does not keep a link from leading to another one.
            if os.stat(socket).st_uid != pwd.getpwnam(self._owner).pw_uid:  # unguarded: it is pinned
                raise UnsafePathError(f"{self._socket} is not a socket of the user {self._owner}. Restart the replica")
            connection = self._log_in(pymysql, socket)
        for statement in self.initial_statements:
            connection.query(statement)
        self._connection = connection

    def _log_in(self, pymysql: Any, socket: str) -> Any:
        connection = pymysql.connect(
            defer_connect=True,
            unix_socket=socket,
            user=self._user,
            password=self._password(),
            ssl_disabled=True,
            autocommit=None,
            connect_timeout=TIMEOUT_S,
            read_timeout=self.read_timeout_s,
            write_timeout=TIMEOUT_S,
            cursorclass=pymysql.cursors.DictCursor,
        )
        # PyMySQL would not close a socket of its own whose connection is refused.
        with contextlib.ExitStack() as on_error:
            stream = on_error.enter_context(PatientSocket(sockets.AF_UNIX))
            stream.settimeout(TIMEOUT_S)
            stream.connect(socket)
            connection.connect(stream)
            on_error.pop_all()
        return connection

    def _disconnect(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            with contextlib.suppress(Exception):
                connection.close()


def login_refusal(host: str, port: int, user: str, password: str, database: str) -> str:
    """Log in over the network, and return why the server refuses that; empty if it does not. Raises SqlError."""
    import pymysql

    try:
        pymysql.connect(
            host=host,
            port=port,
            user=user,
            password=password.encode(),
            database=database,
            connect_timeout=LOGIN_TIMEOUT_S,
            read_timeout=LOGIN_TIMEOUT_S,
        ).close()
    except (pymysql.MySQLError, OSError) as error:
        if isinstance(error, pymysql.MySQLError) and error.args[0] in _LOGIN_REFUSALS:
            return str(error.args[-1])
        raise SqlError(0, str(error)) from error
    return ""


def quoted_name(name: str) -> str:
    """Quote an identifier."""
    return "`" + name.replace("`", "``") + "`"
