"""Asking a PostgreSQL server through its socket, in a session that stays open.

Whoever leads copies looks at them many times a second, for which a program for each look would be too much, and a
library for clients more than these few messages of the protocol (version 3, which every release has). The server trusts
who can reach the socket, so there are no passwords here.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from pathlib import Path
from types import TracebackType
from typing import Final

from clussvc.model.errors import ClusterError

Row = tuple[str, ...]
"""An answer's row; what is null is an empty text."""

PROTOCOL: Final = 3 << 16
CONNECT_LIMIT_S: Final = 3.0
ANSWER_BYTES_MAX: Final = 16 * 1024 * 1024
NO_LIMIT_MS: Final = 2**31
"""For waits that take as long as they take, such as the copy of a large database."""
SERVER_FULL: Final = "server-full"
"""The code of the error when the server has no free connection. It is serving clients, so it has not failed."""
SESSION: Final = {
    "database": "postgres",
    "application_name": "clussvc",
    # Whatever the cluster itself writes must not wait for copies that may be gone.
    "synchronous_commit": "local",
    # Defaults that are meant for applications must not disable the cluster's sessions.
    "default_transaction_read_only": "off",
    "default_transaction_isolation": "read committed",
    "statement_timeout": "0",
    "lock_timeout": "0",
}


class Talk:
    """One session. Raises ClusterError: ``query-failed`` (the server refuses), ``no-answer`` (begin a new one)."""

    def __init__(self, folder: Path, port: int, user: str, *, limit_s: float = CONNECT_LIMIT_S) -> None:
        """``limit_s``: how long an answer may take."""
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._socket.settimeout(limit_s)
        try:
            self._socket.connect(str(folder / f".s.PGSQL.{port}"))
            said = ("user", user, *(word for pair in SESSION.items() for word in pair))
            body = struct.pack("!i", PROTOCOL) + b"".join(word.encode() + b"\0" for word in said) + b"\0"
            self._socket.sendall(struct.pack("!i", len(body) + 4) + body)
            self._answer()
        except OSError as error:
            self.close()
            raise _silent(error) from error
        except ClusterError:
            self.close()
            raise

    def __enter__(self) -> Talk:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """End the session."""
        with contextlib.suppress(OSError):
            self._socket.sendall(b"X\0\0\0\4")
        self._socket.close()

    def ask(self, query: str, *, limit_s: float | None = None) -> list[Row]:
        """The rows that the server answers."""
        before = self._socket.gettimeout()
        try:
            if limit_s is not None:
                self._socket.settimeout(limit_s)
            body = query.encode() + b"\0"
            self._socket.sendall(b"Q" + struct.pack("!i", len(body) + 4) + body)
            rows = self._answer()
            self._socket.settimeout(before)
            return rows
        except OSError as error:
            self.close()
            raise _silent(error) from error

    def _answer(self) -> list[Row]:
        """Everything up to the message that the server is ready for the next query."""
        rows: list[Row] = []
        refusal = ""
        while True:
            kind, body = self._message()
            if kind == b"D":
                rows.append(_row(body))
            elif kind == b"E":
                refusal = _said(body)
                if body.startswith((b"SFATAL", b"SPANIC")):
                    raise ClusterError(SERVER_FULL if b"\0C53300\0" in body else "query-failed", refusal)
            elif kind == b"R" and body != b"\0\0\0\0":
                raise ClusterError("query-failed", "the server asks for a password at its own socket")
            elif kind == b"Z":
                if refusal:
                    raise ClusterError("query-failed", refusal)
                return rows

    def _message(self) -> tuple[bytes, bytes]:
        head = self._read(5)
        size = struct.unpack("!i", head[1:])[0] - 4
        if not 0 <= size <= ANSWER_BYTES_MAX:
            raise OSError("it does not speak as PostgreSQL does")
        return head[:1], self._read(size)

    def _read(self, size: int) -> bytes:
        found = bytearray()
        while len(found) < size:
            chunk = self._socket.recv(size - len(found))
            if not chunk:
                raise ConnectionResetError("the server has ended the session")
            found += chunk
        return bytes(found)


def literal(text: str) -> str:
    """A text as SQL has it."""
    return "'" + text.replace("'", "''") + "'"


def _row(body: bytes) -> Row:
    values, at = [], 2
    for _ in range(struct.unpack_from("!h", body)[0]):
        size = struct.unpack_from("!i", body, at)[0]
        at += 4
        values.append(body[at : at + max(size, 0)].decode(errors="replace"))
        at += max(size, 0)
    return tuple(values)


def _said(body: bytes) -> str:
    fields = {part[:1]: part[1:].decode(errors="replace") for part in body.split(b"\0") if part}
    return fields.get(b"M", "the server refuses without a reason")


def _silent(error: OSError) -> ClusterError:
    return ClusterError("no-answer", f"the database server does not answer: {error.strerror or error}", retryable=True)
