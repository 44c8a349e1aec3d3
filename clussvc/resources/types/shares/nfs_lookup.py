"""A minimal NFS 4.0 client (RFC 7530) that looks shares up, as a mount does."""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Iterable
from typing import Final

from clussvc.resources.types.shares.nfs_common import PORT

TIMEOUT_S: Final = 10.0
REPLY_BYTES_MAX: Final = 4_096
RESERVED_PORTS: Final = range(665, 1024)
PROGRAM, VERSION, COMPOUND, AUTH_SYS = 100_003, 4, 1, 1
PUTROOTFH, LOOKUP = 24, 15
NOBODY: Final = 65_534
LAST_FRAGMENT: Final = 1 << 31
SERVED: Final = frozenset((0, 10_008, 10_013))
"""NFS4_OK, and NFS4ERR_DELAY and NFS4ERR_GRACE, after which a client tries again."""


def source_address(server: str) -> str:
    """Return the loopback address from which lookups are sent, with a reserved port. No real client uses it."""
    return "::1" if ":" in server else "127.0.0.254"


def exported(server: str, names: Iterable[str]) -> set[str]:
    """Return the names that the server at that address exports. Raises OSError."""
    found = set()
    with _connect(server) as connection, connection.makefile("rb") as replies:
        for number, name in enumerate(names, 1):
            connection.sendall(_request(number, name))
            length = int.from_bytes(replies.read(4), "big") & ~LAST_FRAGMENT
            reply = replies.read(min(length, REPLY_BYTES_MAX))
            # The RPC header of an accepted call with an empty verifier, and then the status of the operations.
            if len(reply) < 28 or struct.unpack_from(">6I", reply) != (number, 1, 0, 0, 0, 0):
                raise OSError(errno.EPROTO, "the NFS server has not accepted the request")
            if int.from_bytes(reply[24:28], "big") in SERVED:
                found.add(name)
    return found


def _request(number: int, name: str) -> bytes:
    credentials = struct.pack(">5I", 0, 0, NOBODY, NOBODY, 0)
    call = struct.pack(">7I", number, 0, 2, PROGRAM, VERSION, COMPOUND, AUTH_SYS) + _opaque(credentials) + bytes(8)
    call += _opaque(b"") + struct.pack(">4I", 0, 2, PUTROOTFH, LOOKUP) + _opaque(name.encode())
    return struct.pack(">I", LAST_FRAGMENT | len(call)) + call


def _opaque(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data + bytes(-len(data) % 4)


def _connect(server: str) -> socket.socket:
    for port in RESERVED_PORTS:
        connection = socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET)
        try:
            connection.settimeout(TIMEOUT_S)
            # Close with a reset: reserved ports are too few to leave in TIME_WAIT.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.bind((source_address(server), port))
            connection.connect((server, PORT))
        except OSError as error:
            connection.close()
            if error.errno != errno.EADDRINUSE:
                raise
        else:
            return connection
    raise OSError(errno.EADDRINUSE, "no reserved port is free")
