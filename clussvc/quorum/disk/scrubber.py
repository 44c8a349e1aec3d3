"""Overwrites the earlier logs on the quorum disk that are in clear or under a former key.

The owner does that in steps between its appends. A late write of zeros must not hit a log:

* It names another pair of areas in its slot before it writes there, so that its successors avoid that pair.
* It reads the slots before each write, so a successor has seen that claim and the present location of the log.
* After a step that did not finish, the claim stays and compaction is postponed until the write cannot take effect.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace

from clussvc.model.quorum import AREAS
from clussvc.quorum.disk import layout
from clussvc.quorum.disk.layout import CHUNK_SECTORS, LATE_WRITE_MS, Superblock
from clussvc.quorum.disk.messages import DiskFailed, Read, Write
from clussvc.quorum.disk.slots import SlotAccess
from clussvc.quorum.disk.tasks import DiskContext, Request, Task
from clussvc.quorum.disk.writer import DiskLogWriter

StillOwns = Callable[[], Generator[Request, bytes, bool]]


class DiskScrubber:
    """Fills all areas with zeros. The log moves to the other area of its pair when only its own is left."""

    def __init__(self, context: DiskContext, slots: SlotAccess, writer: DiskLogWriter, block: Superblock) -> None:
        self._context = context
        self._slots = slots
        self._writer = writer
        self._block = block
        self._for_log = (0, 0)
        """The epoch and the key for which ``_sectors_left`` counts."""
        self._sectors_left: dict[int, int] = {}
        self._claimed: int | None = None

    @property
    def wanted(self) -> bool:
        """Whether a step is due."""
        has_work = self._writer.location.residue or self._slots.mine.scrubbed_pair is not None
        return has_work and self._context.now_ms >= self._writer.spare_unsafe_until_ms

    def step(self, still_owns: StillOwns) -> Task:
        """Overwrite one chunk, move the log, or record that nothing is left."""
        self._writer.spare_unsafe_until_ms = self._context.now_ms + LATE_WRITE_MS
        try:
            yield from self._step(still_owns)
        except DiskFailed:
            self._writer.spare_unsafe_until_ms = self._context.now_ms + LATE_WRITE_MS
            raise
        self._writer.spare_unsafe_until_ms = 0

    def _step(self, still_owns: StillOwns) -> Task:
        location = self._writer.location
        if self._for_log != (location.epoch, location.key_id):
            self._for_log = location.epoch, location.key_id
            self._sectors_left = dict.fromkeys(range(AREAS), self._block.area_sectors)
            self._claimed = None
        areas = [area for area, count in self._sectors_left.items() if count and location.residue]
        unused = [area for area in areas if area != location.area]
        if unused:
            yield from self._overwrite_chunk(unused[0], still_owns)
        elif areas:
            yield from self._writer.replace_log()
        else:
            self._writer.forget_residue()
            yield from self._slots.write(lambda mine: replace(self._writer.with_tail(mine), scrubbed_pair=None))

    def _overwrite_chunk(self, area: int, still_owns: StillOwns) -> Task:
        count = min(CHUNK_SECTORS, self._sectors_left[area])
        sector = layout.area_start(self._block, area) + self._sectors_left[area] - count
        data = yield Read(sector=sector, count=count)
        zeros = bytes(len(data))
        if data != zeros:  # Thinly provisioned disks stay thin.
            pair = area // 2
            if pair != self._claimed:
                yield from self._slots.write(lambda mine: replace(mine, scrubbed_pair=pair))
                self._claimed = pair
            if not (yield from still_owns()):
                return
            yield Write(sector=sector, data=zeros)
        self._sectors_left[area] -= count
