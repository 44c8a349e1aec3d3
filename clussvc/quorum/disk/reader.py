"""Quorum disk log recovery: reads the previous owner's snapshot and replays the log to its end."""

from __future__ import annotations

from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import DiskLogDamaged
from clussvc.quorum.disk import encryption, layout
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.layout import (
    BATCH_SECTORS_MAX,
    CHUNK_SECTORS,
    SECTOR_BYTES,
    LogDamaged,
    LogLocation,
    Superblock,
)
from clussvc.quorum.disk.messages import Read, Write
from clussvc.quorum.disk.tasks import Task


class LogReader:
    """Brings this node's applied state up to the end of the log on the disk.

    Raises ClusterError(``quorum-damaged``) if the log is damaged, since such a log is never taken over. Raises Diverged
    if this node has applied entries that differ from the log's.
    """

    def __init__(self, block: Superblock, applied_log: AppliedLog, cipher: DiskCipher) -> None:
        self._cipher = cipher
        self._block = block
        self._applied = applied_log

    def read(self, location: LogLocation) -> Task:
        """Read the snapshot and the log, and apply what this node is missing."""
        try:
            yield from self._read_snapshot(location)
            yield from self._replay(location)
        except LogDamaged as damage:
            raise ClusterError("quorum-damaged", DiskLogDamaged(damage=str(damage))) from damage

    def _read_snapshot(self, location: LogLocation) -> Task:
        if location.image_index < self._applied.index:
            return
        start = layout.area_start(self._block, location.area)
        snapshot = b""
        while len(snapshot) < location.image_bytes:
            done = len(snapshot) // SECTOR_BYTES
            count = min(CHUNK_SECTORS, location.log_start - done)
            snapshot += yield Read(sector=start + done, count=count)
        snapshot = snapshot[: location.image_bytes]
        is_needed = location.image_index > self._applied.index
        if not is_needed and layout.crc(snapshot) != location.image_crc:
            return
        snapshot = encryption.read_snapshot(self._cipher, location, snapshot)
        self._applied.check_snapshot(location.image_index, snapshot)
        if is_needed:
            self._applied.restore(location.image_index, snapshot)

    def _replay(self, location: LogLocation) -> Task:
        """Read the log to its end, and apply every entry that this node has not applied yet."""
        applied_log = self._applied
        start = layout.area_start(self._block, location.area) + location.log_start
        capacity = self._block.area_sectors - location.log_start
        position, index, data = 0, location.image_index, b""
        commands: list[bytes] = []
        maybe_volatile = b""
        while True:
            found = layout.decode_batch(data, location, position)
            if isinstance(found, int):
                count = min(max(found, CHUNK_SECTORS), capacity - position)
                if count * SECTOR_BYTES <= len(data):
                    break
                data = yield Read(sector=start + position, count=count)
                continue
            if found is None:
                break
            if found.first_index != index + 1:
                raise LogDamaged(f"entry {found.first_index} follows entry {index}")
            commands += encryption.read_commands(self._cipher, location, found)
            index = location.image_index + len(commands)
            if position + found.sectors > location.tail:
                maybe_volatile += data[: found.sectors * SECTOR_BYTES]
            position += found.sectors
            data = data[found.sectors * SECTOR_BYTES :]
        yield from self._check_end(location, position, index)
        # Readable does not imply durable, so rewrite the last entries before any node acts on them.
        first = position - len(maybe_volatile) // SECTOR_BYTES
        for at in range(0, len(maybe_volatile), CHUNK_SECTORS * SECTOR_BYTES):
            piece = maybe_volatile[at : at + CHUNK_SECTORS * SECTOR_BYTES]
            yield Write(sector=start + first + at // SECTOR_BYTES, data=piece)
        for number, command in enumerate(commands, location.image_index + 1):
            applied_log.check_entry(number, command)
            if number > applied_log.index and not applied_log.retired:
                applied_log.apply(number, command)

    def _check_end(self, location: LogLocation, position: int, index: int) -> Task:
        """Verify that the log really ends after entry ``index``, where it stops being readable."""
        start = layout.area_start(self._block, location.area) + location.log_start
        count = min(BATCH_SECTORS_MAX + 1, self._block.area_sectors - location.log_start - position)
        data = (yield Read(sector=start + position, count=count)) if count else b""
        layout.check_end(data, location, position)
        if index < self._applied.index:
            raise LogDamaged(f"the log ends at entry {index}, but this node has applied entry {self._applied.index}")
