"""Questions to the kernel over netlink sockets, spoken directly (docs/decisions/netlink.md).

A list that does not fit into one message is read in several steps, and the kernel lets it change in between: entries
may then be missing though they were there all the time. It marks such an answer (NLM_F_DUMP_INTR), which is thrown
away here and asked for anew. So whatever is not in a list was not there.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Iterator
from typing import Final

ROUTE: Final = socket.NETLINK_ROUTE
SOCK_DIAG: Final = 4

REPLACE, EXCL, CREATE = 0x100, 0x200, 0x400
"""What a change may do: take the place of what is there, refuse if something is there, or make something new."""
_REQUEST, _ACK, _DUMP = 0x1, 0x4, 0x300
_INTERRUPTED: Final = 0x10
_ERROR, _DONE = 2, 3
_HEADER: Final = struct.Struct("=IHHII")
_ATTRIBUTE: Final = struct.Struct("=HH")

RECEIVE_BYTES: Final = 1 << 17
ANSWER_LIMIT_S: Final = 5.0
DUMPS_MAX: Final = 50
"""How often a list is asked for that changes each time while it is read. A thousand addresses take some two
milliseconds."""

Message = tuple[int, bytes]
"""What it is, and what stands behind the header."""


def change(protocol: int, kind: int, flags: int, body: bytes) -> None:
    """Have the kernel do something. Raises OSError when it does not."""
    _exchange(protocol, kind, _REQUEST | _ACK | flags, body)


def ask(protocol: int, kind: int, body: bytes) -> Message:
    """The answer to a question about one thing. Raises OSError, for a thing that is not there as well."""
    (answer,) = _exchange(protocol, kind, _REQUEST, body, parts=False)
    return answer


def dump(protocol: int, kind: int, body: bytes) -> list[Message]:
    """A whole list, as it was at one moment.

    Raises OSError; with EAGAIN when it changed DUMPS_MAX times while it was read, so that nobody can say what was not
    in it.
    """
    for _ in range(DUMPS_MAX):
        try:
            return _exchange(protocol, kind, _REQUEST | _DUMP, body)
        except InterruptedError:
            continue
    raise OSError(errno.EAGAIN, "the system's list changed each time while it was read")


def _exchange(protocol: int, kind: int, flags: int, body: bytes, *, parts: bool = True) -> list[Message]:
    """Ask, and read the answer: until the kernel says that it is complete, or without ``parts`` a single one.

    Raises OSError: InterruptedError for a list that changed meanwhile.
    """
    found: list[Message] = []
    interrupted = False
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_CLOEXEC, protocol) as kernel:
        kernel.settimeout(ANSWER_LIMIT_S)
        kernel.bind((0, 0))
        kernel.send(_HEADER.pack(_HEADER.size + len(body), kind, flags, 1, 0) + body)
        while True:
            for answer, marks, payload in _messages(kernel.recv(RECEIVE_BYTES)):
                interrupted = interrupted or bool(marks & _INTERRUPTED)
                if answer in (_ERROR, _DONE):
                    # Both begin with what went wrong, as a negative number; 0: nothing.
                    (negative,) = struct.unpack_from("=i", payload)
                    if negative < 0:
                        raise OSError(-negative, os.strerror(-negative))
                    if interrupted:
                        raise InterruptedError(errno.EINTR, os.strerror(errno.EINTR))
                    return found
                found.append((answer, payload))
            if not parts:
                return found


def _messages(chunk: bytes) -> Iterator[tuple[int, int, bytes]]:
    at = 0
    while at + _HEADER.size <= len(chunk):
        length, kind, flags, _, _ = _HEADER.unpack_from(chunk, at)
        if length < _HEADER.size:
            return
        yield kind, flags, chunk[at + _HEADER.size : at + length]
        at += (length + 3) & ~3


def attribute(kind: int, value: bytes) -> bytes:
    """One attribute as it stands in a message."""
    length = _ATTRIBUTE.size + len(value)
    return _ATTRIBUTE.pack(length, kind) + value + bytes(-length % 4)


def attributes(data: bytes) -> dict[int, bytes]:
    """All attributes that stand one after the other, by their kind."""
    found = {}
    at = 0
    while at + _ATTRIBUTE.size <= len(data):
        length, kind = _ATTRIBUTE.unpack_from(data, at)
        if length < _ATTRIBUTE.size:
            break
        # The two highest bits say how the value is meant, not which it is.
        found[kind & 0x3FFF] = data[at + _ATTRIBUTE.size : at + length]
        at += (length + 3) & ~3
    return found
