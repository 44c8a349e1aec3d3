"""Records of the files with secrets that resources have written on this node.

A record outlives its resource and a reboot, so that the service can remove the file once nothing needs it.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import stat
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.plugin.sdk.paths import node_run_directory
from clussvc.plugin.types.base import Resource
from clussvc.system.files import read_record, replace_file
from clussvc.system.guarded import GuardedPath, UnsafePathError, trees

__all__ = ["GuardedPath", "UnsafePathError", "remember_secret_files"]

_DIRECTORY: Final = "secret-files"


@dataclass(frozen=True, slots=True, kw_only=True)
class SecretFile:
    """One file. For an instance, ``resource`` is the id of the parallel group's resource."""

    resource: str
    path: str
    digest: str = ""
    """For a configuration file, the SHA-256 of its content. Another file at that path is not removed."""
    former_digest: str = ""
    """That of the content before, which stays if the write fails."""

    def remove(self, run: Path) -> None:
        """Remove the file, and then its record. Raises OSError."""
        with contextlib.suppress(FileNotFoundError), GuardedPath(self.path).in_parent() as (directory, name):
            with trees.entry(directory, name) as file:
                is_ours = stat.S_ISREG(file.status.st_mode) and self._matches(file.read(FILES_BYTES_MAX + 1))
            if is_ours:
                os.unlink(name, dir_fd=directory)
        forget_file(run, self.resource, self.path)

    def _matches(self, content: bytes) -> bool:
        return not self.digest or hashlib.sha256(content).hexdigest() in (self.digest, self.former_digest)


def remember_secret_files(resource: Resource, *paths: Path) -> None:
    """Have these files on the node's own disk removed after the resource is deleted. Call this before writing them."""
    for path in paths:
        remember_file(node_run_directory(resource), resource.id, str(path))


def remember_file(run: Path, resource_id: str, path: str, digest: str = "") -> None:
    """Record a file in the node's run directory. A full disk is tolerated, since it must not prevent a start."""
    resource = resource_id.partition(INSTANCE_SIGN)[0]
    record = _record_path(run, resource, path)
    stored = read_record(record)
    if stored.get("digest") == digest:
        return
    file = SecretFile(resource=resource, path=path, digest=digest, former_digest=stored.get("digest", ""))
    with contextlib.suppress(OSError):
        record.parent.mkdir(0o700, exist_ok=True)
        replace_file(record, json.dumps(asdict(file)).encode(), mode=0o600, durable=True)


def forget_file(run: Path, resource: str, path: str) -> None:
    """Remove the record of a file, if it has one. Raises OSError."""
    _record_path(run, resource, path).unlink(missing_ok=True)


def recorded_files(run: Path) -> Iterator[SecretFile]:
    """Yield the files that are recorded in a node's run directory."""
    for record in run.glob(f"{_DIRECTORY}/[0-9a-f]*"):
        if stored := read_record(record):
            yield SecretFile(**stored)


def _record_path(run: Path, resource: str, path: str) -> Path:
    return run / _DIRECTORY / hashlib.sha256(f"{resource} {path}".encode(errors="surrogateescape")).hexdigest()
