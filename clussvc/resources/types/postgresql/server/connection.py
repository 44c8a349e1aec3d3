"""PostgreSQL client sessions (psycopg) on the local Unix socket, with a timeout on every call.

The primary polls its replicas several times a second, which is too often to start psql for each query. The server
trusts every client that can reach its socket, so no password is used.

The session uses the non-blocking interface ``psycopg.pq``. A ``psycopg.Connection`` has no client-side timeout for
queries, and ``statement_timeout`` does not help if the server is stopped, its disk hangs, or a commit waits for a
standby. psycopg is imported on first use: the cluster service loads every type to read its declaration, and a node
without PostgreSQL has no libpq.
"""

from __future__ import annotations

import ctypes
import os
import pwd
import re
import select
import sys
import threading
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.config.sessions import no_timeouts, session_options
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import package_hint
from clussvc.system.process.load import poll_until, work_ms
from clussvc.system.process.run_as import owner_ids

if TYPE_CHECKING:
    from psycopg.pq.abc import PGconn, PGresult

Row = tuple[str, ...]
"""One row of a result, as text. NULL is an empty text."""

DEFAULT_TIMEOUT_S: Final = 3.0
LOGIN_TIMEOUT_S: Final = 5.0
NO_LIMIT_MS: Final = 2**31
"""Timeout for waits that may take any time, such as the base backup of a large database."""
SERVER_FULL: Final = "server-full"
"""Error code for a server without a free connection. It is serving clients, so it has not failed."""
LOCKED_OUT: Final = "locked-out"
"""Error code for a server that refuses the cluster's login. It may be serving clients too."""
REFUSALS: Final = (SERVER_FULL, LOCKED_OUT)
_CONNECTION_PARAMETERS: Final = {
    "application_name": "clussvc",
    # Only a superuser may set session_preload_libraries, so a role that has lost that attribute is refused.
    "options": session_options("", session_preload_libraries=""),
    # These keep libpq from using the PG* variables of the environment, and root's password file.
    "hostaddr": "",
    "client_encoding": "",
    "passfile": "/nonexistent",
    "target_session_attrs": "any",
    "sslmode": "disable",
    "gssencmode": "disable",
}
_TOO_MANY_CONNECTIONS: Final = "53300"
_NO_PRIVILEGE: Final = b"42501"
_LOGIN_REFUSED: Final = ("28", "42", "P0")
"""The SQLSTATE classes of authorization, privileges, and errors of a login trigger."""
_DATABASE_CLOSED: Final = ("3D000", "55000")
"""The database does not exist or accepts no connections. If the error has a detail, its files are missing instead."""
_SERVER_ERROR: Final = re.compile(r":  ([0-9A-Z]{5}): (.*)")
"""The SQLSTATE and the message in a verbose error of libpq. Two spaces follow the severity."""
_PQERRORS_VERBOSE: Final = 2


def driver_problems() -> list[str]:
    """Load psycopg and libpq, which takes tenths of a second. Return the problem if that fails."""
    try:
        _load_driver()
    except ClusterError as error:
        return [error.message]
    return []


@cache
def _load_driver() -> Callable[[int | None, int], int]:
    """Import psycopg, and return ``PQsetErrorVerbosity`` of the libpq that it uses. Raises ClusterError.

    psycopg does not wrap that function. Only a verbose message has the SQLSTATE of a refused connection, and the rest
    of the message is in the server's language.
    """
    try:
        from psycopg import pq

        # A compiled implementation may bundle its own libpq, whose symbols are found through the extension module.
        library = "libpq.so.5" if pq.__impl__ == "python" else sys.modules[pq.PGconn.__module__].__file__
        return ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)(
            ("PQsetErrorVerbosity", ctypes.CDLL(library))
        )
    except (ImportError, OSError) as error:
        raise ClusterError(
            "program-not-found",
            f"the PostgreSQL client library cannot be loaded: install the package {package_hint('libpq5')}"
            f" ({str(error).splitlines()[-1]})",
        ) from error


class SqlSession:
    """One session with the local server.

    Raises ClusterError: ``query-failed`` (the server refuses), ``server-full``, ``locked-out``, ``no-answer`` (the
    session is closed; open a new one), ``program-not-found`` (libpq is missing).
    """

    def __init__(
        self,
        directory: Path,
        port: int,
        user: str,
        *,
        limit_s: float = DEFAULT_TIMEOUT_S,
        database: str = "postgres",
        owner: str = "",
        is_superuser: bool = True,
    ) -> None:
        """Connect to the socket in ``directory``. ``limit_s`` is the timeout for that and for each query.

        ``owner`` is the account that runs the server. Nothing is sent to a process of any other.
        """
        set_verbosity = _load_driver()
        from psycopg import pq
        from psycopg.conninfo import make_conninfo

        self.user = user
        self.refusal = ""
        """Why the server's own user was refused, if this session has the cluster's role instead."""
        self._limit_s = limit_s
        self._lock = threading.Lock()  # Two threads in one libpq connection would crash the monitor.
        peer = _required_peer(GuardedPath(directory, f".s.PGSQL.{port}"), owner)
        parameters = _CONNECTION_PARAMETERS | ({} if is_superuser else {"options": session_options("")})
        conninfo = make_conninfo(
            "", host=str(directory), port=port, user=user, dbname=database, requirepeer=peer, **parameters
        )
        self._connection: PGconn = pq.PGconn.connect_start(conninfo.encode())
        set_verbosity(self._connection.pgconn_ptr, _PQERRORS_VERBOSE)
        try:
            self._connect(limit_s)
            version = str(self._connection.server_version // 10_000)
            self.query("; ".join(f"set {name} = {value}" for name, value in no_timeouts(version).items()))
        except ClusterError:
            self.close()
            raise

    def __enter__(self) -> SqlSession:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def is_closed(self) -> bool:
        """Whether the session was closed, by ``close`` or by the error ``no-answer``."""
        from psycopg import pq

        with self._lock:
            return self._connection.status == pq.ConnStatus.BAD

    def close(self) -> None:
        """Close the session, without waiting for the server."""
        with self._lock:
            self._connection.finish()

    def query(self, query: str, *, limit_s: float | None = None) -> list[Row]:
        """Run one or more SQL statements, and return the rows of all of them."""
        raise_if_aborted()
        from psycopg import OperationalError, pq

        with self._lock:
            try:
                results = self._execute(query, self._limit_s if limit_s is None else limit_s)
            except (OperationalError, TimeoutError) as error:
                self._connection.finish()
                raise _no_answer(str(error)) from error
        for result in results:
            if result.status == pq.ExecStatus.FATAL_ERROR:
                message = result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or result.error_message
                if result.error_field(pq.DiagnosticField.SQLSTATE) == _NO_PRIVILEGE:
                    self.close()  # The role may have been demoted. The next session then gets another.
                    raise _no_answer(_text(message))
                raise ClusterError("query-failed", _text(message))
        return [
            tuple(_text(result.get_value(row, column)) for column in range(result.nfields))
            for result in results
            for row in range(result.ntuples)
        ]

    def scram_verifier(self, user: str, password: str) -> str:
        """Hash a password for ALTER ROLE ... PASSWORD, so that the server never sees it. Sends nothing.

        The server stores the SCRAM-SHA-256 verifier unchanged, regardless of password_encryption.
        """
        from psycopg import OperationalError

        with self._lock:
            try:
                return _text(self._connection.encrypt_password(password.encode(), user.encode(), b"scram-sha-256"))
            except OperationalError as error:
                raise _no_answer(str(error)) from error

    def _connect(self, limit_s: float) -> None:
        if not _finish_connecting(self._connection, limit_s):
            raise self._refusal()
        self._connection.nonblocking = 1

    def _refusal(self) -> ClusterError:
        """Return the error for a failed connection."""
        message = _text(self._connection.error_message)
        if self._connection.needs_password:
            return ClusterError(LOCKED_OUT, "the server requires a password at its own socket")
        if found := _SERVER_ERROR.search(message):
            if found[1].startswith(_LOGIN_REFUSED) or (found[1] in _DATABASE_CLOSED and "DETAIL:" not in message):
                return ClusterError(LOCKED_OUT, found[2])
            return ClusterError(SERVER_FULL if found[1] == _TOO_MANY_CONNECTIONS else "query-failed", found[2])
        return _no_answer(message.rpartition(" failed: ")[2])

    def _execute(self, query: str, limit_s: float) -> list[PGresult]:
        """Send a query and collect its results. Raises psycopg.OperationalError and TimeoutError."""
        deadline_ms = work_ms() + round(1000 * limit_s)
        connection = self._connection
        connection.send_query(query.encode())
        while connection.flush():
            self._wait(select.POLLIN | select.POLLOUT, deadline_ms)
            connection.consume_input()
        results: list[PGresult] = []
        while True:
            while connection.is_busy():
                self._wait(select.POLLIN, deadline_ms)
                connection.consume_input()
            if (result := connection.get_result()) is None:
                return results
            results.append(result)

    def _wait(self, events: int, deadline_ms: int) -> None:
        if not poll_until(self._connection.socket, events, deadline_ms):
            raise TimeoutError("timed out")


class KeptSession:
    """A session that several steps share, because each new one costs a process and its cold caches."""

    def __init__(self, connect: Callable[[], SqlSession]) -> None:
        self._connect = connect
        self._session: SqlSession | None = None

    def open(self) -> SqlSession:
        """Return the session, or a new one if it is closed. Raises the errors of ``SqlSession``."""
        if self._session is None or self._session.is_closed:
            self._session = self._connect()
        return self._session


def login_refusal(host: str, port: int, user: str, password: str, database: str) -> str:
    """Log in to a primary over the network, and return why it refuses that; empty if it does not.

    Raises ClusterError: ``no-answer`` if there is no primary that could admit a client, ``program-not-found``.
    """
    set_verbosity = _load_driver()
    from psycopg import pq
    from psycopg.conninfo import make_conninfo

    login = {"host": host, "port": str(port), "user": user, "password": password, "dbname": database}
    conninfo = make_conninfo("", application_name="clussvc", target_session_attrs="read-write", **login)
    connection = pq.PGconn.connect_start(conninfo.encode())
    try:
        set_verbosity(connection.pgconn_ptr, _PQERRORS_VERBOSE)
        if _finish_connecting(connection, LOGIN_TIMEOUT_S):
            return ""
        message = _text(connection.error_message)
    finally:
        connection.finish()
    answer = _SERVER_ERROR.search(message)
    if answer and answer[1].startswith((*_LOGIN_REFUSED, _DATABASE_CLOSED[0])):
        return answer[2]
    raise _no_answer(answer[2] if answer else message.rpartition(" failed: ")[2])


def _finish_connecting(connection: PGconn, limit_s: float) -> bool:
    """Return whether a connection that has been started succeeds. Raises ClusterError(``no-answer``)."""
    from psycopg import pq

    deadline_ms = work_ms() + round(1000 * limit_s)
    state: int = pq.PollingStatus.FAILED if connection.status == pq.ConnStatus.BAD else pq.PollingStatus.WRITING
    while state not in (pq.PollingStatus.OK, pq.PollingStatus.FAILED):
        events = select.POLLIN if state == pq.PollingStatus.READING else select.POLLOUT
        if not poll_until(connection.socket, events, deadline_ms):
            raise _no_answer("timed out")
        state = connection.connect_poll()
    return state == pq.PollingStatus.OK


def _required_peer(socket: GuardedPath, owner: str) -> str:
    """Check that no link leads astray from a socket, and return the value of requirepeer. Raises ClusterError.

    libpq appends the socket's name to a directory itself, so the socket cannot stay pinned. If it is replaced after
    this check, libpq closes the connection before it sends anything.
    """
    try:
        with socket.pinned(os.W_OK):
            return owner and pwd.getpwuid(owner_ids(owner, "")[0]).pw_name
    except OSError as error:
        raise _no_answer(error.strerror or str(error)) from error


def literal(text: str) -> str:
    """Quote a text as an SQL string literal."""
    return "'" + text.replace("'", "''") + "'"


def _text(value: bytes | None) -> str:
    return (value or b"").decode(errors="replace")


def _no_answer(reason: str) -> ClusterError:
    first_line = reason.strip().partition("\n")[0]
    return ClusterError("no-answer", f"the database server does not answer: {first_line}", retryable=True)
