"""Commands to multipathd, through its socket.

Its command-line client is not used, because a monitor kills the child processes of a resource that has stopped.
"""

from __future__ import annotations

import socket
import struct
from typing import Final

from clussvc.model.errors import error_text

ADDRESSES: Final = ("\0/org/kernel/linux/storage/multipathd", "/run/multipathd.socket")
TIMEOUT_S: Final = 30.0
_LENGTH: Final = struct.Struct("@N")
"""Precedes each message, which ends with a zero byte."""


def command(*words: str) -> str:
    """Return multipathd's reply, such as ``ok``, or the reason why there is none."""
    request, problem = " ".join(words).encode() + b"\0", ""
    for address in ADDRESSES:
        try:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.settimeout(TIMEOUT_S)
                connection.connect(address)
                connection.sendall(_LENGTH.pack(len(request)) + request)
                with connection.makefile("rb") as reply:
                    (length,) = _LENGTH.unpack(reply.read(_LENGTH.size))
                    return reply.read(length).decode(errors="replace").strip("\0\n")
        except ConnectionRefusedError, FileNotFoundError:
            problem = "it is not running"
        except (OSError, struct.error) as error:
            return f"it does not reply: {error_text(error)}"
    return problem
