"""Two-phase commit (2PC) over PostgreSQL's prepared transactions. The coordinator is the transaction manager of XA.

An application begins a transaction here, prepares its *part* in each database under the name ``ID:DATABASE``, and
requests the commit. The decision is made once, in the transaction log: a transaction goes from *open* to *committed* or
*aborted*, and the decision is on disk before it is sent to any database. A transaction is committed only if all its
databases have prepared it. Everything else follows from the transaction log and may be repeated at any time, by this
process or by its successor on another node.

All prepared parts of a transaction share its outcome. A commit that omits a part is refused. A part that is found after
the commit, because it was prepared late or its database was unreachable, is committed as well.

A prepared transaction that is not in the transaction log is never touched. It may belong to another coordinator, or the
log may be the wrong one.
"""

from __future__ import annotations

import contextlib
import json
import sqlite3
import threading
import time
import uuid
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final

import psycopg
from psycopg import sql

OPEN, COMMITTED, ABORTED = "open", "committed", "aborted"
RETENTION_S: Final = 7 * 86_400
"""Time for which the outcome of a transaction can be queried."""
CONNECT_TIMEOUT_S: Final = 5
PREPARED: Final = "select gid from pg_prepared_xacts where database = current_database()"
PARTS: Final = "select gid, database = current_database() from pg_prepared_xacts where starts_with(gid, %s)"
"""Query for the parts of one transaction on a whole server, which may have databases unknown to the coordinator."""
ID_LENGTH: Final = len("clussvc-") + 32


class PartsOmitted(Exception):
    """A commit does not name all prepared parts of its transaction."""

    def __init__(self, parts: Collection[str]) -> None:
        super().__init__(", ".join(sorted(parts)))


class Coordinator:
    """Thread-safe coordinator. Raises sqlite3.Error if its log cannot be written; nothing was decided then."""

    def __init__(self, log: Path, databases: Mapping[str, str], *, timeout_s: int) -> None:
        """``databases`` maps the name of each database to its libpq connection string."""
        self.databases = databases
        self._timeout_s = timeout_s
        self._lock = threading.Lock()
        self._unreachable: set[str] = set()
        # unguarded: the resource starts this process only if nobody but root can change the log's directory
        self._log = sqlite3.connect(log, isolation_level=None, check_same_thread=False)
        self._log.executescript(
            "pragma locking_mode = exclusive; pragma journal_mode = wal; pragma synchronous = full;"
            " create table if not exists transactions (id text primary key, state text, begun real, parts text);"
            " create index if not exists by_age on transactions (state, begun)"
        )

    def begin(self) -> str:
        """Begin a transaction and return its id."""
        new_id = f"clussvc-{uuid.uuid4().hex}"
        self._execute("insert into transactions values (?, ?, ?, '[]')", new_id, OPEN, time.time())
        return new_id

    def state(self, transaction: str) -> str:
        """Return the state of a transaction; empty if it is unknown."""
        return "".join(state for (state,) in self._execute("select state from transactions where id = ?", transaction))

    def commit(self, transaction: str, parts: Collection[str]) -> None:
        """Decide an open transaction: commit it if all named parts are prepared, and abort it otherwise.

        Raises psycopg.Error if a named database cannot be queried, and PartsOmitted. In both cases it stays open.
        """
        if self.state(transaction) != OPEN:
            return
        found = {name: self._parts(name, transaction) for name in parts}
        if not all(found[name].get(f"{transaction}:{name}") for name in parts):
            self._decide(transaction, ABORTED, parts)
            return
        # An outage of a database that was not named must not hold up the others; its part would be committed later.
        for name in self.databases.keys() - found.keys() - self._unreachable:
            with contextlib.suppress(psycopg.Error):
                found[name] = self._parts(name, transaction)
        named = {f"{transaction}:{name}" for name in parts}
        if omitted := {part for each in found.values() for part in each} - named:
            raise PartsOmitted(omitted)
        self._decide(transaction, COMMITTED, parts)

    def abort(self, transaction: str) -> None:
        """Abort a transaction if it is open."""
        self._decide(transaction, ABORTED, ())

    def _decide(self, transaction: str, state: str, parts: Collection[str]) -> None:
        change = "update transactions set state = ?, parts = ? where id = ? and state = ?"
        self._execute(change, state, json.dumps(list(parts)), transaction, OPEN)

    def resolve(self, names: Collection[str], only: str = "") -> dict[str, str]:
        """Apply the decisions in these databases, for all transactions or ``only`` one. Return the errors by
        database.
        """
        errors = {}
        for name in names:
            try:
                with self._connect(name) as database:
                    self._unreachable.discard(name)
                    for (part,) in database.execute(PREPARED).fetchall():
                        if part.startswith(only) and (fault := self._finish(database, part)):
                            errors[name] = fault
            except psycopg.Error as error:
                self._unreachable.add(name)
                errors[name] = " ".join(str(error).split())
        return errors

    def _finish(self, database: psycopg.Connection[Any], part: str) -> str:
        for (state,) in self._execute(
            "select state from transactions where id = ? and state <> ?", part[:ID_LENGTH], OPEN
        ):
            statement = "commit prepared {}" if state == COMMITTED else "rollback prepared {}"
            try:
                database.execute(sql.SQL(statement).format(part))
            except psycopg.errors.UndefinedObject:
                pass  # Another thread was quicker.
            except psycopg.Error as error:
                return f"{part}: {' '.join(str(error).split())}"
        return ""

    def sweep(self) -> dict[str, str]:
        """Abort expired transactions, resolve all others, and delete old ones that are resolved everywhere."""
        now_s = time.time()
        overdue = "update transactions set state = ? where state = ? and begun < ?"
        self._execute(overdue, ABORTED, OPEN, now_s - self._timeout_s)
        errors = self.resolve(self.databases)
        if not errors:
            self._execute(
                "delete from transactions where state in (?, ?) and begun < ?", COMMITTED, ABORTED, now_s - RETENTION_S
            )
        return errors

    def _parts(self, name: str, transaction: str) -> dict[str, bool]:
        """Return the prepared parts on the server of a database, each with whether it is in that database."""
        with self._connect(name) as database:
            return dict(database.execute(PARTS, [transaction]).fetchall())

    def _connect(self, name: str) -> psycopg.Connection[Any]:
        return psycopg.connect(
            self.databases[name],
            autocommit=True,
            connect_timeout=CONNECT_TIMEOUT_S,
            keepalives_idle=CONNECT_TIMEOUT_S,
            tcp_user_timeout=2000 * CONNECT_TIMEOUT_S,
        )

    def _execute(self, statement: str, *values: object) -> list[Any]:
        with self._lock:
            return self._log.execute(statement, values).fetchall()
