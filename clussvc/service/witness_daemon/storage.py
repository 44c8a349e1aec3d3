"""The witness daemon's write-once files, in ``clusters/NAME/TOKEN/``.

A file is written under a temporary name, synced, and hard-linked to its final name, which fails if that exists. Nothing
is reported about a file before its directory has been synced, not even to a reader or to a writer that lost: a decision
that a node has seen must survive a power failure.
"""

from __future__ import annotations

import errno
import os
import secrets
from pathlib import Path
from typing import Final

from clussvc.consensus.devices.stores.objects import IDENTITY
from clussvc.system.files import sync_directory

FILES_MAX: Final = 10_000
"""Maximum number of files and directories of one cluster, so that it cannot fill the disk for the others."""
_TEMPORARY: Final = ".new-"


class UnknownWitness(Exception):
    """The witness was never set up here, or its files are gone."""


class Storage:
    """The files of all clusters. Thread-safe. Names must have been validated. Methods raise OSError."""

    def __init__(self, data: Path) -> None:
        self._root = data / "clusters"

    def remove_temporary_files(self) -> None:
        """Delete what an earlier process left behind. Call it before serving."""
        for path in self._root.glob(f"*/*/{_TEMPORARY}*"):
            path.unlink()

    def create(self, cluster: str, token: str, name: str, content: bytes) -> bool:
        """Create a file unless it exists, and return whether it was created. Only the identity starts a new witness."""
        directory = self._root / cluster / token
        if not (directory / name).exists() and self._count(cluster) >= FILES_MAX:
            raise OSError(errno.EDQUOT, f"the cluster has reached its limit of {FILES_MAX} files")
        if name == IDENTITY:
            directory.mkdir(parents=True, exist_ok=True)
            sync_directory(directory.parent)
            sync_directory(self._root)
        else:
            _require_identity(directory)
        created = not (directory / name).exists() and _link_new_file(directory / name, content)
        sync_directory(directory)
        _require_identity(directory)
        return created

    def read(self, cluster: str, token: str, name: str) -> bytes | None:
        """Return the content of a file, or None if it does not exist."""
        directory = self._root / cluster / token
        try:
            content = (directory / name).read_bytes()
        except FileNotFoundError:
            content = None
        _require_identity(directory)
        if content is not None and name != IDENTITY:
            sync_directory(directory)
        return content

    def delete(self, cluster: str, token: str, name: str) -> None:
        """Delete a file if it exists."""
        (self._root / cluster / token / name).unlink(missing_ok=True)

    def decisions(self, cluster: str) -> int:
        """Return the number of ties that were decided for a cluster."""
        return sum(1 for _ in (self._root / cluster).glob("*/decision-*"))

    def _count(self, cluster: str) -> int:
        return sum(len(directories) + len(files) for _, directories, files in os.walk(self._root / cluster))


def _require_identity(directory: Path) -> None:
    if not (directory / IDENTITY).exists():
        raise UnknownWitness


def _link_new_file(path: Path, content: bytes) -> bool:
    temporary = path.with_name(f"{_TEMPORARY}{secrets.token_hex(16)}")
    try:
        with temporary.open("xb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        os.link(temporary, path)
    except FileExistsError:
        return False
    finally:
        temporary.unlink(missing_ok=True)
    return True
