"""Sessions with the administration console of a PgBouncer."""

from __future__ import annotations

import contextlib
import re
import threading
import time
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.server.connection import SqlSession, driver_problems
from clussvc.resources.types.postgresql.server.user_access import copy_in_memory

DEFAULT_PORT: Final = 6432
TIMEOUT_S: Final = 2.0


def split_address(text: str) -> tuple[str, int] | None:
    """Return the host and port of ``HOST``, ``HOST:PORT`` or ``[IPV6]:PORT``, or None if the text is none of these."""
    found = re.fullmatch(r"(?:([\w.-]+)|\[([0-9a-fA-F:.]+)\])(?::([0-9]{1,5}))?", text, re.ASCII)
    if found is None or not 0 < (port := int(found[3] or DEFAULT_PORT)) < 65_536:
        return None
    return found[1] or found[2], port


@dataclass(frozen=True, slots=True, kw_only=True)
class Pool:
    """One database of one PgBouncer, with the login for its console."""

    address: str
    database: str
    user: str
    password: str = field(repr=False)
    ca_file: str = ""

    def __str__(self) -> str:
        return f"the database {self.database} of the PgBouncer at {self.address}"


class Console(SqlSession):
    """A session that controls one pool. Raises ClusterError."""

    def __init__(self, pool: Pool) -> None:
        """Connect over TCP, without the settings of a server session, which PgBouncer rejects."""
        if problems := driver_problems():
            raise ClusterError("program-not-found", problems[0])
        self._pool, self._limit_s, self._lock = pool, TIMEOUT_S, threading.Lock()
        try:
            with copy_in_memory(pool.ca_file) if pool.ca_file else contextlib.nullcontext("/nonexistent") as ca_file:
                self._log_in(pool, ca_file)
        except OSError as error:
            raise ClusterError("not-connected", f"CaFile {pool.ca_file} cannot be read: {error.strerror}") from error

    def _log_in(self, pool: Pool, ca_file: str) -> None:
        from psycopg import pq
        from psycopg.conninfo import make_conninfo

        address = split_address(pool.address)
        assert address is not None, "the property was validated"
        conninfo = make_conninfo(
            "dbname=pgbouncer application_name=clussvc options='' hostaddr='' passfile=/nonexistent gssencmode=disable",
            host=address[0],
            port=address[1],
            user=pool.user,
            password=pool.password,
            sslmode="verify-full" if pool.ca_file else "prefer",
            sslrootcert=ca_file,
        )
        self._connection = pq.PGconn.connect_start(conninfo.encode())
        try:
            self._connect(TIMEOUT_S)
        except ClusterError:
            self.close()
            raise

    def command(self, verb: str, limit_s: float = TIMEOUT_S) -> None:
        """Run PAUSE, RESUME or RECONNECT for the pool's database."""
        name = self._pool.database.replace('"', '""')
        self.query(f'{verb} "{name}"', limit_s=limit_s)

    def resume(self) -> None:
        """End a pause, if there is one. It fails for a user who may not pause either."""
        try:
            self.command("RESUME")
        except ClusterError as error:
            if "is not paused" not in error.message:
                raise

    def is_paused(self) -> bool:
        """Return whether the pool's database is paused."""
        from psycopg import OperationalError

        try:
            result = self._execute("SHOW DATABASES", time.monotonic() + TIMEOUT_S)[0]
        except (OperationalError, TimeoutError) as error:
            raise ClusterError("no-answer", "it does not answer") from error
        # The positions of the columns differ between versions.
        columns = {result.fname(at): at for at in range(result.nfields)}
        for row in range(result.ntuples):
            if result.get_value(row, columns[b"name"]) == self._pool.database.encode():
                return result.get_value(row, columns[b"paused"]) == b"1"
        raise ClusterError("query-failed", "SHOW DATABASES does not list it")

    def _refusal(self) -> ClusterError:
        message = self._connection.error_message.decode(errors="replace").strip()
        return ClusterError("not-connected", message.partition("\n")[0].rpartition(" failed: ")[2])
