"""The progress of a clean shutdown: its last checkpoint, and whether only the archiver remains, which can be slow."""

from __future__ import annotations

import contextlib
import signal
import struct
from pathlib import Path
from typing import Final

from clussvc.model.resources.replicas import WalPosition
from clussvc.resources.types.postgresql.server.data_directory import processes_in
from clussvc.resources.types.postgresql.server.user_access import signal_process
from clussvc.system.guarded import GuardedPath, UnsafePathError

_STATE: Final = struct.Struct("=16xI")
"""The state in pg_control follows the system identifier and two version numbers."""
_SHUT_DOWN: Final = 1
_CHECKPOINT: Final = struct.Struct("=Q24xQQI")
"""The system identifier in pg_control, and the location, redo location and timeline of the latest checkpoint."""


def shutdown_checkpoint(data: GuardedPath) -> WalPosition | None:
    """Return where the latest checkpoint begins if it is that of a shutdown. Only then is it its own redo location.

    Unlike the state in pg_control, this stays valid when the server restarts as a standby.
    """
    control = _control_file(data)
    if not control:
        return None
    system, location, redo, timeline = _CHECKPOINT.unpack_from(control)
    return WalPosition(system=str(system), timeline=timeline, offset=location) if location == redo else None


def is_shut_down(data: GuardedPath) -> bool:
    """Return whether the last server was a primary and has shut down cleanly."""
    control = _control_file(data)
    return bool(control) and _STATE.unpack_from(control) == (_SHUT_DOWN,)


def only_archiver_remains(data: GuardedPath) -> bool:
    """Return whether a stopping primary has written its last checkpoint, and has sent all WAL to its replicas."""
    titles = b"".join(each for each in _titles_after_shutdown(data).values() if each.startswith(b"postgres: "))
    return b" archiver" in titles and b" walsender " not in titles


def end_unfinished_connections(data: GuardedPath, postmaster: int, user: str) -> None:
    """End the processes of a stopped primary that wait for a client's first message.

    The postmaster waits for them until authentication_timeout, and no message arrives once the address has moved.
    """
    titles = _titles_after_shutdown(data)
    inherited = titles.pop(postmaster, None)  # Such a process has not set a title of its own yet.
    for pid in (pid for pid, title in titles.items() if title == inherited):
        signal_process(pid, user, signal.SIGTERM)


def _control_file(data: GuardedPath) -> bytes:
    """Return the beginning of pg_control, or nothing if it has been replaced. That must not make a stop fail."""
    try:
        with (data / "global" / "pg_control").open("rb") as file:
            control = file.read(_CHECKPOINT.size)
    except UnsafePathError, FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return b""
    return control if len(control) == _CHECKPOINT.size else b""


def _titles_after_shutdown(data: GuardedPath) -> dict[int, bytes]:
    titles = {}
    if is_shut_down(data):
        for pid in _server_processes(data):
            with contextlib.suppress(OSError):
                titles[pid] = Path(f"/proc/{pid}/cmdline").read_bytes()
    return titles


def _server_processes(data: GuardedPath) -> list[int]:
    """Return the postmaster and its children. Clients are waiting, so all processes are searched only if necessary."""
    try:
        postmaster = int((data / "postmaster.pid").read_text().partition("\n")[0])
    except OSError, ValueError:
        return []
    try:
        return [postmaster, *map(int, Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text().split())]
    except OSError:
        return processes_in(data)
