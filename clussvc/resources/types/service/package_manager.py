"""Activity of dpkg and rpm, read from their locks and databases without taking a lock."""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import struct
from pathlib import Path
from typing import Final

DPKG: Final = Path("/var/lib/dpkg")  # unguarded: root's system directory
RPM: Final = (Path("/var/lib/rpm"), Path("/usr/lib/sysimage/rpm"))  # unguarded: root's system directory
ABANDONED_S: Final = 3_600
"""A package that was unpacked this long before a unit stopped is not part of the same upgrade."""

_FLOCK: Final = struct.Struct("@hhqqi4x")
_UNFINISHED: Final = re.compile(r"^Package: (\S+)\n(?:.+\n)*?Status: \S+ \S+ (?:unpacked|half-\S+)$", re.MULTILINE)


def was_active(since_s: float) -> bool:
    """Return whether a package manager runs, or has changed its database since this wall-clock time."""
    names = ("rpmdb.sqlite", "Packages", "Packages.db")
    databases = (DPKG / "status", *(directory / name for directory in RPM for name in names))
    return _is_running() or any(_modified_s(path) >= since_s for path in databases)


def is_unfinished(since_s: float) -> bool:
    """Return whether a package manager runs, or packages of the upgrade at that time are not configured yet."""
    if _is_running():
        return True
    with contextlib.suppress(OSError):
        for name in _UNFINISHED.findall((DPKG / "status").read_text(errors="replace")):
            lists = (DPKG / f"info/{name}.list", *DPKG.glob(f"info/{name}:*.list"))
            if max(map(_modified_s, lists)) >= since_s - ABANDONED_S:
                return True
    return False


def _is_running() -> bool:
    query = _FLOCK.pack(fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0)
    for path in (DPKG / "lock", *(directory / ".rpm.lock" for directory in RPM)):
        with contextlib.suppress(OSError), path.open("rb") as lock:
            if _FLOCK.unpack(fcntl.fcntl(lock, fcntl.F_OFD_GETLK, query))[0] != fcntl.F_UNLCK:
                return True
    return False


def _modified_s(path: Path) -> float:
    try:
        return path.stat().st_mtime
    except OSError:
        return 0.0
