"""The cluster's accounts in one server. They are not replicated.

MariaDB takes an acknowledgement from any semi-synchronous replica. Each replica that may acknowledge therefore has an
account of its own, and the primary bars it by dropping that account, whether or not it can reach the replica.
"""

from __future__ import annotations

import hashlib
import threading
from typing import Final

from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.session import ADMIN, Row, Session

STREAMER: Final = "clussvc_async"
"""The account of the replicas that do not acknowledge."""
ACKNOWLEDGER_PREFIX: Final = "clussvc_sync_"
_STORED: Final = "SELECT user, host, priv FROM mysql.global_priv WHERE user LIKE 'clussvc%' ORDER BY user, host"


def acknowledger(node: str) -> str:
    """Return the account with which the replica on this node acknowledges."""
    return ACKNOWLEDGER_PREFIX + hashlib.sha256(node.encode()).hexdigest()[:12]


def admin_statements(layout: Layout) -> list[str]:
    """Return the statements that create or repair the cluster's local account."""
    account, password = f"{ADMIN}@localhost", layout.password(ADMIN)
    return [
        f"GRANT ALL ON *.* TO {account} IDENTIFIED BY '{password}' WITH GRANT OPTION",
        f"ALTER USER {account} ACCOUNT UNLOCK PASSWORD EXPIRE NEVER",
    ]


class Accounts:
    """The accounts of one run of the server. Thread-safe."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._lock = threading.RLock()
        self._wanted = {STREAMER}
        self._stored: list[Row] = []
        self._secret: str | None = None

    def admit(self, layout: Layout, nodes: frozenset[str]) -> None:
        """Let the replicas on exactly these nodes acknowledge. Returns when no other one is connected as such."""
        with self._lock:
            self._wanted = {STREAMER, *map(acknowledger, nodes)}
            self.repair(layout)

    def repair(self, layout: Layout) -> None:
        """Bring the accounts up to date, also after somebody has changed them or restored a dump."""
        with self._lock:
            session = self._session
            stored = session.query(_STORED)
            is_intact = stored == self._stored and self._secret == layout.secret
            present = {_text(row["user"]) for row in stored if _text(row["host"]) == "%"}
            barred = {name for name in present - self._wanted if name.startswith(ACKNOWLEDGER_PREFIX)}
            missing = self._wanted - present if is_intact else self._wanted
            if is_intact and not barred and not missing:
                return
            self._stored = []
            for statement in () if is_intact else admin_statements(layout):
                session.query(statement)
            for name in sorted(barred):
                session.query("DROP USER IF EXISTS %s@'%%'", name)
            for name in sorted(missing):
                session.query(
                    "CREATE OR REPLACE USER %s@'%%' IDENTIFIED BY %s PASSWORD EXPIRE NEVER", name, layout.password(name)
                )
                # CONNECTION ADMIN admits one connection beyond max_connections, and skips init_connect.
                session.query("GRANT REPLICATION SLAVE, CONNECTION ADMIN ON *.* TO %s@'%%'", name)
            self._disconnect_barred()
            self._stored, self._secret = session.query(_STORED), layout.secret

    def _disconnect_barred(self) -> None:
        """Kill their sessions, which shuts down the sockets at once."""
        for row in self._session.query("SELECT id, user FROM information_schema.processlist"):
            if row["user"].startswith(ACKNOWLEDGER_PREFIX) and row["user"] not in self._wanted:
                self._session.kill("CONNECTION", row["id"])


def _text(value: str | bytes) -> str:
    return value.decode() if isinstance(value, bytes) else value
