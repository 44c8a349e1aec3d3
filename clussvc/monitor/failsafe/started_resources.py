"""Records of the scripts and plug-in resources that a monitor has started, so that a successor can terminate them.

Only their own code can stop their service, and that needs the resource's properties. The service cannot supply these if
it has died with the monitor. Like the undo log, the files are readable only by root and are not synced to disk.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import msgspec

from clussvc.model.ids import ResourceId
from clussvc.model.messages import encodable
from clussvc.model.monitor_messages import ResourceSpec
from clussvc.monitor.handle.resource_handle import ResourceHandle
from clussvc.system.files import replace_file


class StartedResources:
    """The records in one run directory. Thread-safe."""

    def __init__(self, run_dir: Path) -> None:
        self._directory = run_dir / "started"
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._lock = threading.Lock()

    def add(self, handle: ResourceHandle) -> None:
        """Record a resource before its code starts anything. Raises OSError."""
        with self._lock:
            self._write(handle)

    def refresh(self, handle: ResourceHandle) -> None:
        """Store the present properties of a resource, if it has a record. After an error the old ones remain."""
        with self._lock, contextlib.suppress(OSError):
            if self._path(handle.id).exists():
                self._write(handle)

    def remove(self, resource: ResourceId) -> None:
        """Delete the record of a resource that has stopped."""
        with self._lock:
            self._path(resource).unlink(missing_ok=True)

    def all(self) -> Iterator[ResourceSpec]:
        """Yield the specification with which each recorded resource ran."""
        for path in sorted(self._directory.glob("*.spec")):
            with contextlib.suppress(msgspec.DecodeError):  # Only a power loss tears a file, and that stops everything.
                yield msgspec.msgpack.decode(path.read_bytes(), type=ResourceSpec)

    def _write(self, handle: ResourceHandle) -> None:
        spec = replace(handle.spec, private=handle.properties.snapshot(), checkpoints=())
        replace_file(self._path(handle.id), msgspec.msgpack.encode(spec, enc_hook=encodable), mode=0o600)

    def _path(self, resource: ResourceId) -> Path:
        return self._directory / f"{quote(resource, safe='')}.spec"
