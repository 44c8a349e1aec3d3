"""Notices global variables that somebody has changed with SET GLOBAL."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Collection, Iterator
from typing import Final

from clussvc.resources.types.mariadb.server import settings
from clussvc.resources.types.mariadb.server.session import Session

_DYNAMIC: Final = """
SELECT LOWER(variable_name) AS name, global_value, variable_type
FROM information_schema.system_variables WHERE read_only = 'NO' AND variable_scope != 'SESSION ONLY'
"""
_MANAGED: Final = re.compile(
    "(tx_|transaction_)?read_only|event_scheduler|rpl_semi_sync_.*_enabled|sync_relay_log|relay_log_purge"
    "|gtid_(slave_pos|binlog_state|cleanup_batch_size)"
)
"""The variables that the cluster changes itself."""


class Variables:
    """The values that follow from Settings, in the server's own spelling. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._expected: dict[str, str | None] = {}

    def record(self, session: Session) -> None:
        """Note the values of a server that has just started."""
        self._expected = _values(session)

    @contextlib.contextmanager
    def changing(self, session: Session, names: Collection[str]) -> Iterator[None]:
        """Expect the values that these variables have after the block, and those that have changed with them."""
        with self._lock:
            before = _values(session)
            try:
                yield
            finally:
                for name, value in _values(session).items():
                    if name in names or value != before.get(name):
                        self._expected[name] = value

    def changed_by_hand(self, session: Session) -> list[str]:
        """Return NAME=VALUE for each change. Free text is left out, because it may be secret."""
        changed = []
        with self._lock:
            for row in session.query(f"{_DYNAMIC} AND global_value_origin = 'SQL'"):
                name = row["name"]
                value = row["global_value"]
                if value == self._expected.get(name, value) or name in settings.GUARDED or _MANAGED.fullmatch(name):
                    continue
                changed.append(name if row["variable_type"] == "VARCHAR" else f"{name}={value}")
        return changed


def _values(session: Session) -> dict[str, str | None]:
    return {row["name"]: row["global_value"] for row in session.query(_DYNAMIC)}
