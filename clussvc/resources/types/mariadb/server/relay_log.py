"""Finds the transactions that a replica has received but not applied.

With GTIDs, MariaDB discards the relay log when replication starts after a restart, although the primary may have
acknowledged its transactions to clients. They can be applied by file and offset, which this module finds.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server.gtid import Gtid, History

_MAGIC: Final = b"\xfebin"
_HEADER: Final = struct.Struct("<4xBII6x")
"""The type of an event, its server id and its length."""
_GTID_BODY: Final = struct.Struct("<QIB")
"""The sequence number, the domain and the flags."""
_STANDALONE: Final = 1
"""The flag of a transaction that is one statement without COMMIT, such as DDL."""
_QUERY, _XID, _XA_PREPARE, _GTID, _COMPRESSED_QUERY = 2, 16, 38, 162, 165
_ENDINGS: Final = (b"\0COMMIT", b"\0ROLLBACK")
_CHECKSUM_BYTES: Final = 4
_BODY_BYTES_MAX: Final = 1_024


@dataclass(frozen=True, slots=True, kw_only=True)
class Backlog:
    """Where the first unapplied transaction begins, and the position after the last complete one."""

    file: str
    offset: int
    end: History


def find_backlog(data: GuardedPath, applied: History) -> Backlog | None:
    """Return the complete transactions in the relay logs that ``applied`` lacks, if there are any."""
    start: tuple[str, int] | None = None
    last: dict[int, Gtid] = {}
    for gtid, file, offset in _transactions(data):
        # A write on the replica can have taken the same sequence number.
        if not applied.contains(History((gtid,))):
            start = start or (file, offset)
            last[gtid.domain] = gtid
    if start is None:
        return None
    return Backlog(file=start[0], offset=start[1], end=History.parse(*map(str, last.values())))


def _transactions(data: GuardedPath) -> Iterator[tuple[Gtid, str, int]]:
    """Yield each complete transaction with its start. One may span several files."""
    current: tuple[Gtid, str, int] | None = None
    is_standalone = False
    for path in sorted(data.glob("relaylog.[0-9]*"), key=lambda path: int(path.suffix[1:])):
        for offset, kind, server, body in read_events(path):
            if kind == _GTID and len(body) >= _GTID_BODY.size:
                sequence, domain, flags = _GTID_BODY.unpack_from(body)
                current = Gtid(domain, server, sequence), path.name, offset
                is_standalone = bool(flags & _STANDALONE)
            elif current is not None and _ends_transaction(kind, body, is_standalone=is_standalone):
                yield current
                current = None


def _ends_transaction(kind: int, body: bytes, *, is_standalone: bool) -> bool:
    if kind in (_QUERY, _COMPRESSED_QUERY):
        return is_standalone or body.endswith(_ENDINGS) or body[:-_CHECKSUM_BYTES].endswith(_ENDINGS)
    return kind in (_XID, _XA_PREPARE)


def read_events(path: GuardedPath, start: int = 0) -> Iterator[tuple[int, int, int, bytes]]:
    """Yield the offset, type, server id and first bytes of each event, up to one that a crash has cut off."""
    with path.open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        offset = max(start, len(_MAGIC)) if file.read(len(_MAGIC)) == _MAGIC else size
        while offset + _HEADER.size <= size:
            file.seek(offset)
            kind, server, length = _HEADER.unpack(file.read(_HEADER.size))
            if length < _HEADER.size or offset + length > size:
                return
            yield offset, kind, server, file.read(min(length - _HEADER.size, _BODY_BYTES_MAX))
            offset += length
