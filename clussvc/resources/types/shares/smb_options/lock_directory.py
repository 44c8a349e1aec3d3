"""The place of Samba's lock, cache and RPC directories, which its processes must reach as the connected user.

A process looks into the lock directory to see whether the holder of an open file still runs. If it cannot, it discards
that holder's share mode and locks, and two clients overwrite each other's changes. The service's data directory is
closed to users, so these directories are under ``/run``.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import secrets
import stat
from pathlib import Path
from typing import Final

from clussvc.plugin.sdk.paths import RUNTIME_ROOT
from clussvc.system.guarded import GuardedPath

NAMES: Final = ("lock", "cache", "ncalrpc")


def create(run_directory: Path) -> Path:
    """Create empty directories for the server with this run directory, and return their parent."""
    parent = GuardedPath(run_directory)
    if not _users_can_enter(run_directory) and os.access(RUNTIME_ROOT.parent, os.W_OK):  # unguarded: only /run
        parent = _under_run(run_directory)
        for left in RUNTIME_ROOT.glob(f".{parent.name}-*"):
            left.remove_tree(ignore_errors=True)
        _make_open(RUNTIME_ROOT)
        _make_open(parent)
    for name in NAMES:
        (parent / name).remove_tree(ignore_errors=True)
        _make_open(parent / name)
    return parent


def set_aside(run_directory: Path) -> Path:
    """Rename what ``create`` has made outside the run directory, and return the path to delete."""
    parent = _under_run(run_directory)
    aside = parent.with_name(f".{parent.name}-{secrets.token_hex(4)}")
    with contextlib.suppress(OSError):
        parent.rename(aside)
    return aside


def _under_run(run_directory: Path) -> GuardedPath:
    return RUNTIME_ROOT / f"smb-{hashlib.sha256(bytes(run_directory)).hexdigest()[:16]}"


def _users_can_enter(directory: Path) -> bool:
    real = directory.resolve()
    return all(each.stat().st_mode & stat.S_IXOTH for each in (*directory.parents, real, *real.parents))


def _make_open(directory: Path) -> None:
    directory.mkdir(exist_ok=True)
    directory.chmod(0o755)  # Regardless of the umask.
