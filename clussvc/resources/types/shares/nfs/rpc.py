"""ONC RPC messages (RFC 5531) and their encoding, XDR (RFC 4506), as far as the NFS helpers need them."""

from __future__ import annotations

import struct
from typing import Final

PORTMAP, NFS, MOUNT, LOCK, STATUS = 100_000, 100_003, 100_005, 100_021, 100_024
"""Program numbers."""
PORTMAP_PORT, NFS_PORT, MOUNT_PORT, LOCK_PORT = 111, 2049, 20_048, 4045
CALL, REPLY, RPC_VERSION, AUTH_SYS = 0, 1, 2, 1
SUCCESS, PROGRAM_UNAVAILABLE, VERSION_MISMATCH, PROCEDURE_UNAVAILABLE, GARBAGE_ARGUMENTS = range(5)
LAST_FRAGMENT: Final = 1 << 31
MESSAGE_BYTES_MAX: Final = 8_192


class Reader:
    """Decodes the fields of a message in order. Raises ValueError if it is too short."""

    def __init__(self, data: bytes) -> None:
        self._data, self._offset = data, 0

    def number(self) -> int:
        """Read an unsigned 32-bit number."""
        return int.from_bytes(self._take(4), "big")

    def opaque(self) -> bytes:
        """Read a string or variable-length data."""
        length = self.number()
        return self._take(length + -length % 4)[:length]

    def _take(self, count: int) -> bytes:
        self._offset += count
        if self._offset > len(self._data):
            raise ValueError("the RPC message is truncated")
        return self._data[self._offset - count : self._offset]


def encode(*fields: int | str | bytes) -> bytes:
    """Encode unsigned numbers, strings and variable-length data."""
    parts = []
    for field in fields:
        if isinstance(field, int):
            parts.append(struct.pack(">I", field))
        else:
            data = field.encode() if isinstance(field, str) else field
            parts.append(struct.pack(">I", len(data)) + data + bytes(-len(data) % 4))
    return b"".join(parts)


def call(xid: int, program: int, version: int, procedure: int, arguments: bytes = b"") -> bytes:
    """Return a call with the credentials of root."""
    return encode(xid, CALL, RPC_VERSION, program, version, procedure, AUTH_SYS, bytes(20), 0, b"") + arguments


def reply(xid: int, status: int, results: bytes = b"") -> bytes:
    """Return the reply to an accepted call."""
    return encode(xid, REPLY, 0, 0, b"", status) + results


def results(xid: int, message: bytes) -> Reader:
    """Return the results in the reply to a call. Raises ValueError unless the call succeeded."""
    reader = Reader(message)
    if (reader.number(), reader.number(), reader.number()) != (xid, REPLY, 0):
        raise ValueError("the RPC call was not accepted")
    reader.number(), reader.opaque()
    if status := reader.number():
        raise ValueError(f"the RPC call failed with status {status}")
    return reader


def record(message: bytes) -> bytes:
    """Frame a message for TCP."""
    return encode(LAST_FRAGMENT | len(message)) + message
