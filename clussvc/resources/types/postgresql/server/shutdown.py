"""Detects that a clean shutdown is complete except for the archiver, which can take any time."""

from __future__ import annotations

import contextlib
import struct
from pathlib import Path
from typing import Final

from clussvc.resources.types.postgresql.server.data_directory import processes_in

_STATE: Final = struct.Struct("=16xI")
"""The state in pg_control follows the system identifier and two version numbers."""
_SHUT_DOWN: Final = 1


def only_archiver_remains(data: Path) -> bool:
    """Return whether a stopping primary has written its last checkpoint, and has sent all WAL to its replicas."""
    if _STATE.unpack_from((data / "global" / "pg_control").read_bytes()) != (_SHUT_DOWN,):
        return False
    titles = b""
    for pid in processes_in(data):
        with contextlib.suppress(OSError):
            if (title := Path(f"/proc/{pid}/cmdline").read_bytes()).startswith(b"postgres: "):
                titles += title
    return b" archiver" in titles and b" walsender " not in titles
