"""A node's record of one configuration file, which all resources that declare its path share.

The record is a directory. It has the fingerprint of the declaration from which the file was last written, and a file
for each resource with the fingerprint that this one declares. A full disk must not prevent a start, so errors of the
record are ignored.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from clussvc.system.files import locked_directory, read_or_empty, replace_file

_ORIGIN: Final = ".origin"


class PathRecord:
    """The record of one path."""

    def __init__(self, run: Path, path: str) -> None:
        self._directory = run / "config-paths" / hashlib.sha256(os.fsencode(path)).hexdigest()

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Keep the other resources from writing or removing the file."""
        with contextlib.ExitStack() as held:
            with contextlib.suppress(OSError):
                self._directory.parent.mkdir(0o700, exist_ok=True)
                self._directory.mkdir(0o700, exist_ok=True)
                held.enter_context(locked_directory(self._directory, fcntl.LOCK_EX))
            yield

    def origin(self) -> str:
        """Return the fingerprint of the declaration from which this node last wrote the file; empty if unknown."""
        return read_or_empty(self._directory / _ORIGIN)

    def set_origin(self, fingerprint: str) -> None:
        """Record that the file is as declared."""
        self._write(_ORIGIN, fingerprint)

    def declared_by(self, resource: str) -> str:
        """Return the fingerprint with which a resource last used the file; empty if it has not."""
        return read_or_empty(self._directory / quote(resource, safe=""))

    def resources(self) -> set[str]:
        """Return the ids of the resources that use the file."""
        return {unquote(entry.name) for entry in self._directory.glob("[!.]*")}

    def add(self, resource: str, fingerprint: str) -> None:
        """Record that a resource uses the file."""
        self._write(quote(resource, safe=""), fingerprint)

    def discard(self, resource: str) -> None:
        """Record that a resource no longer declares the file. The sweeper removes a record without resources."""
        with contextlib.suppress(OSError):
            (self._directory / quote(resource, safe="")).unlink()

    def _write(self, name: str, text: str) -> None:
        if read_or_empty(self._directory / name) != text:
            with contextlib.suppress(OSError):
                replace_file(self._directory / name, text.encode())
