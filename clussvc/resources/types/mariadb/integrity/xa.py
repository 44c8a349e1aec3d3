"""Users' XA transactions. MariaDB logs each step before InnoDB takes it, and a crash recovery does not compare them."""

from __future__ import annotations

import re
from enum import Enum
from typing import Final, NewType

from clussvc.resources.types.mariadb.server.session import Session

Xid = NewType("Xid", str)
"""The id of an XA transaction, in the hexadecimal form of SQL."""
EMPTY_WRITE: Final = (
    "INSERT INTO mysql.gtid_slave_pos SELECT 4294967295, 0, 0, 0 FROM information_schema.tables"
    " WHERE table_schema = 'mysql' AND table_name = 'gtid_slave_pos' AND engine = 'InnoDB'",
    "DELETE FROM mysql.gtid_slave_pos WHERE domain_id = 4294967295 AND sub_id = 0",
)
"""Statements that make a transaction write to InnoDB, without changing anything."""


class Step(Enum):
    """A logged step of an XA transaction."""

    PREPARE = "PREPARE"
    COMMIT = "COMMIT"
    ROLLBACK = "ROLLBACK"


def xid_of(global_id: bytes, branch: bytes, format_id: int) -> Xid:
    """Return the id with these parts."""
    return Xid(f"X'{global_id.hex()}',X'{branch.hex()}',{format_id}")


def prepared(session: Session) -> set[Xid]:
    """Return the transactions that are prepared in InnoDB."""
    xids = set()
    for row in session.query("XA RECOVER FORMAT = 'SQL'"):
        literals = re.findall(r"(X?)'([^']*)'", row["data"])
        content = b"".join(bytes.fromhex(text) if is_hex else text.encode() for is_hex, text in literals)
        length = row["gtrid_length"]
        xids.add(xid_of(content[:length], content[length:], row["formatID"]))
    return xids


def log_rollback(session: Session, xid: Xid) -> None:
    """Log the rollback of a transaction that only the binary log has, so that the replicas release its locks."""
    session.query("SET pseudo_slave_mode = 1")  # XA PREPARE then detaches the transaction from the session.
    for statement in (f"XA START {xid}", *EMPTY_WRITE, f"XA END {xid}", f"XA PREPARE {xid}"):
        session.query(statement)
    session.query("SET sql_log_bin = 1")
    session.query(f"XA ROLLBACK {xid}")
