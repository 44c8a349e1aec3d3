"""Simulated local disk: written data, durable data, and what survives a power failure.

The journal is kept in memory because it is written constantly. Snapshots are real files in the run's temporary
directory, because PySyncObj renames them itself.
"""

from __future__ import annotations

import errno
import random
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from clussvc.consensus.raft.persistence.initial_snapshot import JOURNAL_NAME, SNAPSHOT_NAME
from clussvc.consensus.raft.persistence.storage import AppendFile
from clussvc.service.workers.health_probe import SLOW_FOR_S, SLOW_S, WRITE_INTERVAL_S
from clussvc.system.space_reserve import RESERVE_BYTES, NoSpace


@dataclass(frozen=True, slots=True)
class DiskCopy:
    """The contents of a disk at one moment."""

    journals: dict[Path, bytes]
    files: dict[Path, bytes]


class Disk:
    """The Raft log's Storage port for one machine."""

    def __init__(self, directory: Path, rng: random.Random, now_us: Callable[[], int]) -> None:
        self.directory = directory
        self._rng = rng
        self._now_us = now_us
        self._journals: dict[Path, bytearray] = {}
        self._durable: dict[Path, int] = {}
        self._snapshot_names: dict[Path, bytes | None] = {}
        self.full = False
        """Whether writes find no space. Existing data can still be read and synced."""
        self.reserve_bytes = RESERVE_BYTES
        """How much can still be appended to journals while the disk is full."""
        self.writes_left: int | None = None
        """The number of writes that succeed before the power fails. None means no limit."""
        self.stalled_until_us = -1
        """Syncs requested before this time complete only then."""
        self.sync_ms = 0
        """How long every sync takes. The Raft log's thread is blocked meanwhile."""
        self._busy_until_us = -1
        self._fast_us = 0
        self._not_yet: list[tuple[int, Path, int]] = []
        """Syncs delayed by a stall: completion time, file, and the number of bytes that are durable until then."""

    @property
    def busy_us(self) -> int:
        """The time until the slow syncs so far complete. The log's thread is that far ahead of the world."""
        return max(0, self._busy_until_us - self._now_us())

    @property
    def wait_us(self) -> int:
        """The time until the syncs so far complete, on a slow or a stalled disk."""
        return max(self.busy_us, self.stalled_until_us - self._now_us())

    def probe(self) -> int:
        """Return the sync time that the health probe reports. It notices a slow disk as late as the real one may."""
        if self.sync_ms < 1000 * SLOW_S:
            self._fast_us = self._now_us()
        return self.sync_ms if self._now_us() - self._fast_us > 1e6 * (WRITE_INTERVAL_S + SLOW_FOR_S) else 0

    def _sync(self) -> None:
        self._busy_until_us = self._now_us() + self.busy_us + 1000 * self.sync_ms

    def _operate(self) -> None:
        if self.writes_left is not None:
            self.writes_left -= 1
            if self.writes_left < 0:
                raise OSError(errno.EIO, "the power is off")

    # --- the Storage port -------------------------------------------------------------------------------------------

    def read(self, path: Path) -> bytes | None:
        if path in self._journals:
            return bytes(self._journals[path])
        return path.read_bytes() if path.exists() else None

    def append_to(self, path: Path, size: int) -> AppendFile:
        del self._journals[path][size:]
        self._durable[path] = size
        self._not_yet = [waiting for waiting in self._not_yet if waiting[1] != path]
        return _JournalFile(self, path)

    def write_synced(self, path: Path, data: bytes) -> None:
        if self.full:
            raise NoSpace(errno.ENOSPC, "no space left on device")
        self._operate()
        self._sync()
        if path.name.startswith(JOURNAL_NAME):
            self._journals[path] = bytearray(data)
            self._durable[path] = len(data)
        else:
            path.write_bytes(data)

    def replace(self, path: Path, data: bytes) -> None:
        self.sync_directory(path.parent)
        self.write_synced(path, data)
        self.sync_directory(path.parent)

    def sync_file(self, path: Path) -> None:
        self._sync()
        if path in self._journals:
            if self.wait_us:
                self._not_yet.append((self._now_us() + self.wait_us, path, self._durable.get(path, 0)))
            self._durable[path] = len(self._journals[path])

    def sync_directory(self, directory: Path) -> None:
        self._sync()
        snapshot = directory / SNAPSHOT_NAME
        self._snapshot_names[snapshot] = snapshot.read_bytes() if snapshot.exists() else None

    # --- journal file operations --------------------------------------------------------------------------------------

    def append(self, path: Path, data: bytes) -> None:
        """Append to a file. A failed write may be partly done."""
        if self.full:
            if len(data) > self.reserve_bytes:
                raise NoSpace(errno.ENOSPC, "no space left on device")
            self.reserve_bytes -= len(data)
        try:
            self._operate()
        except OSError:
            self._journals[path] += data[: self._rng.randrange(len(data) + 1)]
            raise
        self._journals[path] += data

    # --- faults -----------------------------------------------------------------------------------------------------

    def lose_power(self) -> None:
        """Simulate a power failure: keep synced data and a torn tail, and possibly lose the newest renames."""
        for done_us, path, durable in self._not_yet:
            if done_us > self._now_us():
                self._durable[path] = min(self._durable[path], durable)
        self._not_yet.clear()
        self.stalled_until_us = self._busy_until_us = -1
        for path, content in self._journals.items():
            kept = self._rng.randint(min(self._durable.get(path, 0), len(content)), len(content))
            lost = len(content) - kept
            del content[kept:]
            if lost and self._rng.random() < 0.3:
                # The file had already grown, but its last blocks were not written.
                content += bytes(self._rng.randint(1, lost))
            self._durable[path] = len(content)
        for path, before in self._snapshot_names.items():
            if self._rng.random() < 0.5:
                if before is None:
                    path.unlink(missing_ok=True)
                else:
                    path.write_bytes(before)
        self.writes_left = None

    def copy(self) -> DiskCopy:
        """Return the data that would certainly survive a power failure now."""
        journals = {path: bytes(content[: self._durable.get(path, 0)]) for path, content in self._journals.items()}
        waiting = {path: durable for done_us, path, durable in reversed(self._not_yet) if done_us > self._now_us()}
        journals |= {path: journals[path][:durable] for path, durable in waiting.items()}
        files = {path: path.read_bytes() for path in sorted(self.directory.rglob("*")) if path.is_file()}
        return DiskCopy(journals, files)

    def revert(self, copy: DiskCopy) -> None:
        """Revert the disk to a copy."""
        self.erase()
        for path, content in copy.files.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        for path, journal in copy.journals.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            self._journals[path] = bytearray(journal)
            self._durable[path] = len(journal)

    def erase(self) -> None:
        """Erase everything, as when a machine is reinstalled."""
        self._journals.clear()
        self._durable.clear()
        self._not_yet.clear()
        self._snapshot_names.clear()
        if self.directory.name and self.directory.exists():
            shutil.rmtree(self.directory)

    def erase_directory(self, directory: Path) -> None:
        """Erase the contents of one directory."""
        for known in (self._journals, self._durable, self._snapshot_names):
            for path in [path for path in known if path.parent == directory]:
                del known[path]
        self._not_yet = [waiting for waiting in self._not_yet if waiting[1].parent != directory]
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)


class _JournalFile:
    def __init__(self, disk: Disk, path: Path) -> None:
        self._disk = disk
        self._path = path

    def write(self, data: bytes) -> None:
        self._disk.append(self._path, data)

    def sync(self) -> None:
        self._disk.sync_file(self._path)

    def close(self) -> None:
        """Do nothing: no real file is open."""
