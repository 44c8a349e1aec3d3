"""Gives the system tables their own engine back.

With ``enforce_storage_engine``, loading a dump of the database ``mysql`` turns them into InnoDB tables. The server does
not support that: ALTER EVENT, for example, then crashes it.
"""

from __future__ import annotations

import re
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.session import Session

_ARIA_TABLE: Final = re.compile(
    "db|event|func|plugin|proc|servers|roles_mapping|(global|tables|columns|procs|proxies)_priv"
    "|(table|column|index)_stats|help_(category|keyword|relation|topic)"
    "|time_zone(_leap_second|_name|_transition|_transition_type)?"
)


def restore_engines(data: GuardedPath, session: Session) -> None:
    """Convert those that are InnoDB tables, on this server alone. ``session`` must not log its statements."""
    names = [path.stem for path in data.glob("mysql/*.frm") if _ARIA_TABLE.fullmatch(path.stem)]
    for name in names:
        if not (data / "mysql" / f"{name}.MAI").exists() and _is_innodb(session, name):
            session.query("SET SESSION enforce_storage_engine = NULL")
            session.query(f"ALTER TABLE mysql.{name} ENGINE = Aria")


def _is_innodb(session: Session, name: str) -> bool:
    query = "SELECT engine FROM information_schema.tables WHERE table_schema = 'mysql' AND table_name = %s"
    return bool(session.value(query, name) == "InnoDB")
