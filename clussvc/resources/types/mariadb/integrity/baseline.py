"""The baseline: the last place in the binary log at which the data were known to match it, and their state there."""

from __future__ import annotations

import hashlib
import json
import time
from dataclasses import asdict, dataclass, replace
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.integrity import xa
from clussvc.resources.types.mariadb.integrity.tables import databases
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import ADMIN, Session

FILE: Final = "clussvc-baseline"
REFRESH_S: Final = 30.0
"""How soon a change that was not logged, such as a failed ALTER TABLE, becomes part of the baseline."""
_CATALOG: Final = (
    "CHECKSUM TABLE mysql.db, mysql.tables_priv, mysql.columns_priv, mysql.procs_priv, mysql.proxies_priv,"
    " mysql.roles_mapping, mysql.proc",
    "SELECT SUM(CRC32(CONCAT(user, host, priv))) FROM mysql.global_priv WHERE user NOT LIKE 'clussvc%'",
    "SELECT SUM(CRC32(CONCAT_WS(',', db, name, body, interval_value, interval_field, execute_at))) FROM mysql.event",
)
_UNFINISHED: Final = f"""
SELECT query_id FROM information_schema.processlist WHERE user != '{ADMIN}' AND IF(
  command IN ('Slave_SQL', 'Slave_worker'),
  state NOT RLIKE '^(Slave has read|Reading event|Waiting for (work|room|the next))',
  info NOT RLIKE '^[[:space:](]*(select|with|do|show|insert|update|delete|replace|load)')
"""  # noqa: S608
"""The running statements that may have reached only one of the data and the binary log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Baseline:
    """The defaults stand for data that have none."""

    file: str = ""
    offset: int = 0
    schema: str = ""
    catalog: str = ""
    prepared: tuple[xa.Xid, ...] = ()

    @classmethod
    def load(cls, data: GuardedPath) -> Baseline:
        """Read the stored baseline."""
        try:
            stored = json.loads((data / FILE).read_bytes())
            return cls(
                file=stored["file"],
                offset=int(stored["offset"]),
                schema=stored["schema"],
                catalog=stored["catalog"],
                prepared=tuple(stored["prepared"]),
            )
        except FileNotFoundError, ValueError, TypeError, KeyError:
            return cls()


def schema_digest(data: GuardedPath) -> str:
    """Return a value that changes as soon as a statement begins to create, alter, truncate or drop something."""
    return _digest(sorted(databases(data).items()))


def catalog_digest(session: Session) -> str:
    """Return a value that changes with the accounts, routines and events, whose tables are not InnoDB."""
    return _digest([session.query(query) for query in _CATALOG])


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()


class BaselineWriter:
    """Notes a state, and stores it once the statements that were running then have ended."""

    def __init__(self, layout: Layout, session: Session) -> None:
        self._layout = layout
        self._session = session
        self._stored = Baseline()
        self._noted = Baseline()
        self._awaited: set[int] = set()
        self._refresh_at_s = 0.0

    def advance(self) -> None:
        """Store a newer baseline if there is one."""
        if self._awaited:
            if self._awaited & self._unfinished():
                return
            self._store()
        # Unlike SHOW MASTER STATUS, this does not block while commits wait for a replica.
        file, offset = (row["Value"] for row in self._session.query("SHOW STATUS LIKE 'Binlog_snapshot_%'"))
        is_current = (file, int(offset)) == (self._stored.file, self._stored.offset)
        if is_current and not self._awaited and time.monotonic() < self._refresh_at_s:
            return
        schema = schema_digest(self._layout.data)
        noted = Baseline(file=file, offset=int(offset), schema=schema, catalog=catalog_digest(self._session))
        self._awaited = self._unfinished()
        self._noted = noted
        if not self._awaited:
            self._store()

    def _unfinished(self) -> set[int]:
        return {row["query_id"] for row in self._session.query(_UNFINISHED)}

    def _store(self) -> None:
        baseline = replace(self._noted, prepared=tuple(sorted(xa.prepared(self._session))))
        if baseline != self._stored:
            self._session.query("FLUSH LOCAL ENGINE LOGS")
            self._layout.write(self._layout.data / FILE, json.dumps(asdict(baseline)))
        self._stored = baseline
        self._refresh_at_s = time.monotonic() + REFRESH_S
