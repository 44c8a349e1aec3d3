"""Reads the end of the binary log for the transactions that a crash recovery does not make atomic."""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.integrity.xa import Step, Xid, xid_of
from clussvc.resources.types.mariadb.server.gtid import Gtid, History
from clussvc.resources.types.mariadb.server.relay_log import read_events

_GTID_EVENT: Final = 162
_QUERY_EVENT: Final = 2
_COMPRESSED_QUERY_EVENT: Final = 165
_GTID: Final = struct.Struct("<QIB")
"""The sequence number, the domain and the flags."""
_XID: Final = struct.Struct("<iBB")
"""The format, and the lengths of the two parts that follow."""
_QUERY: Final = struct.Struct("<8xB2xH")
"""The lengths of the database's name and of the status variables, which precede the statement."""
_HAS_COMMIT_ID: Final = 2
_TRANSACTIONAL: Final = 4
_PREPARES_XA: Final = 64
_COMPLETES_XA: Final = 128
_IN_USE_OFFSET: Final = 21
"""The byte of a binary log whose lowest bit is set until the server closes the file."""


@dataclass(slots=True)
class LogTail:
    """What was logged after some place."""

    last_steps: dict[Xid, Step] = field(default_factory=dict)
    is_transactional: bool = True
    """False if it has DDL, a change of accounts, or a write outside InnoDB's transactions."""


def binary_logs(data: GuardedPath) -> list[GuardedPath]:
    """Return the binary logs, oldest first."""
    logs = [path for path in data.glob("binlog.[0-9]*") if path.suffix[1:].isdecimal()]
    return sorted(logs, key=lambda path: int(path.suffix[1:]))


def has_crashed(data: GuardedPath) -> bool:
    """Return whether the stopped server has not closed its newest binary log."""
    logs = binary_logs(data)
    if not logs:
        return False
    with logs[-1].open("rb") as file:
        file.seek(_IN_USE_OFFSET)
        flags = file.read(1)
    return not flags or bool(flags[0] & 1)


def read_tail(data: GuardedPath, file: str, offset: int, logged: History) -> LogTail:
    """Read from a place on. A transaction that ``logged`` lacks was cut off by a crash, and does not count."""
    tail = LogTail()
    completed: Xid | None = None
    for _, kind, server, body in _events_after(data, file, offset):
        if kind == _GTID_EVENT:
            completed = None
            sequence, domain, flags = _GTID.unpack_from(body)
            if not logged.contains(History((Gtid(domain, server, sequence),))):
                continue
            if flags & _PREPARES_XA:
                tail.last_steps[_xid(body, flags)] = Step.PREPARE
            elif flags & _COMPLETES_XA:
                completed = _xid(body, flags)
            elif not flags & _TRANSACTIONAL:
                tail.is_transactional = False
        elif completed is not None and kind in (_QUERY_EVENT, _COMPRESSED_QUERY_EVENT):
            is_commit = _statement(kind, body).startswith(b"XA COMMIT")
            tail.last_steps[completed] = Step.COMMIT if is_commit else Step.ROLLBACK
    return tail


def _events_after(data: GuardedPath, file: str, offset: int) -> Iterator[tuple[int, int, int, bytes]]:
    """Without that file, read the log of the crashed run and the one that the recovery has begun."""
    logs = binary_logs(data)
    names = [path.name for path in logs]
    first = names.index(file) if file in names else -2
    for path in logs[first:]:
        yield from read_events(path, offset if path.name == file else 0)


def _xid(body: bytes, flags: int) -> Xid:
    start = _GTID.size + (8 if flags & _HAS_COMMIT_ID else 0)
    format_id, global_length, branch_length = _XID.unpack_from(body, start)
    parts = body[start + _XID.size :]
    return xid_of(parts[:global_length], parts[global_length : global_length + branch_length], format_id)


def _statement(kind: int, body: bytes) -> bytes:
    name_length, status_length = _QUERY.unpack_from(body)
    text = body[_QUERY.size + status_length + name_length + 1 :]
    if kind == _QUERY_EVENT:
        return text
    length_bytes = text[0] & 7
    return zlib.decompressobj().decompress(text[1 + length_bytes :])
