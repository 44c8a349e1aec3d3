"""Asking a QEMU through the socket of its machine protocol (QMP): lines of JSON, one session a question."""

from __future__ import annotations

import json
import os
import socket
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError

SOCKET: Final = "qmp.sock"
LIMIT_S: Final = 20.0
LINE_BYTES_MAX: Final = 1 << 20


def connected(folder: Path, name: str) -> socket.socket:
    """A QMP session at the socket of that name, ready for commands and events. Raises OSError."""
    near = os.open(folder, os.O_PATH)  # The path of a socket must be short.
    talk = socket.socket(socket.AF_UNIX)
    try:
        talk.settimeout(LIMIT_S)
        talk.connect(f"/proc/self/fd/{near}/{name}")
        talk.sendall(b'{"execute": "qmp_capabilities"}\n')
    except OSError:
        talk.close()
        raise
    finally:
        os.close(near)
    return talk


def ask_qemu(folder: Path, command: str, *descriptors: int, **arguments: object) -> Any:
    """What the one in that folder returns. Raises ClusterError: ``no-answer``, ``command-failed``."""
    question = {"execute": command, "id": 1, "arguments": {k.replace("_", "-"): v for k, v in arguments.items()}}
    try:
        with connected(folder, SOCKET) as talk, talk.makefile("rb") as lines:
            socket.send_fds(talk, [json.dumps(question).encode() + b"\n"], descriptors)
            while "id" not in (answer := json.loads(lines.readline(LINE_BYTES_MAX))):
                pass
    except (OSError, ValueError) as error:
        raise ClusterError("no-answer", f"QEMU does not answer: {error}") from error
    if "error" in answer:
        raise ClusterError("command-failed", f"QEMU refuses {command}: {answer['error']['desc']}")
    return answer["return"]
