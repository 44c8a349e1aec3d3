"""Finds the complete transactions in a binary log, and copies a range of them."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import IO, Final, NamedTuple

from clussvc.plugin.types import ClusterError
from clussvc.resources.types.mariadb.backup.files import CHUNK_BYTES
from clussvc.resources.types.mariadb.server.gtid import Gtid

FIRST_OFFSET: Final = 4
_HEADER: Final = struct.Struct("<IBII6x")
"""The time of an event, its type, its server id and its length."""
_GTID_BODY: Final = struct.Struct("<QIB")
_STANDALONE: Final = 1
_GTID: Final = 162
_QUERIES: Final = (2, 165)
_XID_AND_XA_PREPARE: Final = (16, 38)
_ENDINGS: Final = (b"\0COMMIT", b"\0ROLLBACK")
_CHECKSUM_BYTES: Final = 4
_TAIL_BYTES: Final = 16


class Transaction(NamedTuple):
    """One transaction, with the time at which its last statement began."""

    gtid: Gtid
    time_s: int
    start: int
    end: int


def transactions(file: IO[bytes], offset: int, end: int) -> Iterator[Transaction]:
    """Yield the transactions between two offsets, except for a last one that a crash has cut off."""
    begun: Transaction | None = None
    is_standalone = False
    while offset + _HEADER.size <= end:
        file.seek(offset)
        time_s, kind, server, length = _HEADER.unpack(file.read(_HEADER.size))
        if length < _HEADER.size or offset + length > end:
            return
        if kind == _GTID:
            sequence, domain, flags = _GTID_BODY.unpack(file.read(_GTID_BODY.size))
            begun = Transaction(Gtid(domain, server, sequence), time_s, offset, offset)
            is_standalone = bool(flags & _STANDALONE)
        offset += length
        is_last = kind in _XID_AND_XA_PREPARE or (kind in _QUERIES and (is_standalone or _is_ending(file, offset)))
        if begun is not None and is_last:
            yield Transaction(begun.gtid, begun.time_s, begun.start, offset)
            begun = None


def _is_ending(file: IO[bytes], end: int) -> bool:
    file.seek(end - _TAIL_BYTES)
    tail = file.read(_TAIL_BYTES)
    return tail.endswith(_ENDINGS) or tail[:-_CHECKSUM_BYTES].endswith(_ENDINGS)


def excerpt(file: IO[bytes], start: int, end: int) -> Iterator[bytes]:
    """Yield the chunks of a binary log that has the file's format description, and its events in this range."""
    file.seek(FIRST_OFFSET)
    description_bytes = _HEADER.unpack(file.read(_HEADER.size))[-1]
    file.seek(0)
    yield file.read(FIRST_OFFSET + description_bytes)
    file.seek(start)
    while file.tell() < end:
        chunk = file.read(min(CHUNK_BYTES, end - file.tell()))
        if not chunk:
            raise ClusterError("archive-failed", "a binary log was truncated while it was being copied")
        yield chunk
