"""QMP (QEMU Machine Protocol) client: lines of JSON over a Unix socket, with one session for each command."""

from __future__ import annotations

import json
import socket
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.system.files import short_path
from clussvc.system.net.patient_socket import PatientSocket

SOCKET: Final = "qmp.sock"
TIMEOUT_S: Final = 20.0
LINE_BYTES_MAX: Final = 1 << 20


def open_session(directory: Path, name: str) -> socket.socket:
    """Open a QMP session at the named socket, ready for commands and events. Raises OSError."""
    session = PatientSocket(socket.AF_UNIX)
    try:
        session.settimeout(TIMEOUT_S)
        with short_path(directory, name) as address:
            session.connect(address)
        session.sendall(b'{"execute": "qmp_capabilities"}\n')
    except OSError:
        session.close()
        raise
    return session


def qmp_command(directory: Path, command: str, *descriptors: int, **arguments: object) -> Any:
    """Run a command on the QEMU in that directory. Raises ClusterError: ``no-answer``, ``command-failed``."""
    request = {"execute": command, "id": 1, "arguments": {k.replace("_", "-"): v for k, v in arguments.items()}}
    try:
        with open_session(directory, SOCKET) as session, session.makefile("rb") as lines:
            socket.send_fds(session, [json.dumps(request).encode() + b"\n"], descriptors)
            while "id" not in (reply := json.loads(lines.readline(LINE_BYTES_MAX))):
                pass
    except (OSError, ValueError) as error:
        raise ClusterError("no-answer", f"QEMU does not answer: {error_text(error)}") from error
    if "error" in reply:
        raise ClusterError("command-failed", f"QEMU refuses {command}: {reply['error']['desc']}")
    return reply["return"]
