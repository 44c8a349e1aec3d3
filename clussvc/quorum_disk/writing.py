"""The owner's log on the quorum disk: entries behind an image, and a new image when there is no more room."""

from __future__ import annotations

from collections import deque
from collections.abc import Generator
from dataclasses import replace

from clussvc.model.errors import ClusterError
from clussvc.quorum_disk import layout
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.layout import (
    BATCH_BYTES_MAX,
    BATCH_SECTORS_MAX,
    CHUNK_SECTORS,
    SECTOR_BYTES,
    LogPlace,
    Slot,
    Superblock,
)
from clussvc.quorum_disk.messages import DiskFailed, DiskRequest, Fate, Read, Write
from clussvc.quorum_disk.proposals import QUEUE_MAX, Waiting
from clussvc.quorum_disk.slots import SlotAccess
from clussvc.quorum_disk.tasks import Present, Request, Task
from clussvc.quorum_disk.tenure import Role, Tenure

LEFT = "the cluster has another quorum now"


class LogWriter:
    """Appends what waits, in batches. An entry is applied and answered only when the device has said it is durable."""

    def __init__(
        self,
        present: Present,
        tenure: Tenure,
        history: History,
        slots: SlotAccess,
        block: Superblock,
        *,
        log_bytes_max: int,
    ) -> None:
        self._present = present
        self._tenure = tenure
        self._history = history
        self._slots = slots
        self._block = block
        self.limit(log_bytes_max)
        self._place: LogPlace | None = None
        self._position = 0
        self._queue: deque[Waiting] = deque()
        self._writing: list[Waiting] = []
        self._unchecked: list[int] = []
        """The checksums of the sectors of image and log that were not read back yet, from ``_unchecked_from`` on."""
        self._unchecked_from = 0

    def limit(self, log_bytes_max: int) -> None:
        """Let the log grow so far before an image replaces it."""
        # Room for two of the longest batches at least.
        self._log_sectors = max(2 * BATCH_SECTORS_MAX, log_bytes_max // SECTOR_BYTES)

    # --- what waits -------------------------------------------------------------------------------------------------

    @property
    def wanted(self) -> bool:
        """Whether something waits to be written."""
        return bool(self._queue)

    @property
    def deadlines_ms(self) -> list[int]:
        """When what waits is given up."""
        return [waiting.deadline_ms for waiting in self._queue]

    def enqueue(self, waiting: Waiting) -> None:
        """To be appended soon, if there is room to wait."""
        if len(self._queue) >= QUEUE_MAX:
            waiting.done(Fate.NOT_APPLIED, "too many commands wait for the quorum disk already")
        else:
            self._queue.append(waiting)

    def expire(self) -> None:
        """Give up what has waited for too long."""
        while self._queue and self._present.now_ms >= self._queue[0].deadline_ms:
            self._queue.popleft().done(Fate.NOT_APPLIED, "the quorum disk has not answered in time")

    def fail(self, because: str) -> None:
        """This node writes no more. What was being written may come to be all the same."""
        writing, self._writing = self._writing, []
        queue, self._queue = self._queue, deque()
        for waiting in writing:
            waiting.done(Fate.UNKNOWN, because)
        for waiting in queue:
            waiting.done(Fate.NOT_APPLIED, because)

    # --- on the disk ------------------------------------------------------------------------------------------------

    def with_tail(self, mine: Slot) -> Slot:
        """The slot, saying how much of the log is durable for certain."""
        if self._tenure.role is not Role.OWNER or self._place is None:
            return mine
        return replace(mine, log=replace(self._place, tail=self._position, tail_index=self._history.index))

    def append(self) -> Task:
        """Append what waits, in one batch; before that, replace the log by an image if it is full."""
        assert self._place is not None
        commands: list[bytes] = []
        for waiting in self._queue:
            if commands and layout.batch_room([*commands, waiting.command]) > BATCH_BYTES_MAX:
                break
            commands.append(waiting.command)
        room = min(self._log_sectors, self._block.area_sectors - self._place.log_start)
        if self._position + layout.batch_sectors(commands) > room:
            yield from self.replace_log()
            return
        self._writing = [self._queue.popleft() for _ in commands]
        first = self._history.index + 1
        data = layout.encode_batch(self._place, self._position, first, commands)
        start = layout.area_start(self._block, self._place.area) + self._place.log_start + self._position
        yield from self._insist(Write(sector=start, data=data))
        # The hold was checked when the answer came in; if it had ended this task would have been given up.
        assert self._tenure.role is Role.OWNER
        self._unchecked += _checksums(data)
        self._position += len(data) // SECTOR_BYTES
        written, self._writing = self._writing, []
        for number, waiting in enumerate(written):
            if self._history.retired:
                waiting.done(Fate.NOT_APPLIED, LEFT)
                continue
            self._history.apply(first + number, waiting.command)
            waiting.index = first + number
            waiting.done(Fate.COMMITTED, "")

    def replace_log(self) -> Task:
        """Write an image into the other area of the pair, and continue the log behind it."""
        assert self._place is not None
        yield from self.write_image(generation=self._place.generation + 1, area=self._place.area ^ 1)

    def end_is_intact(self) -> Generator[Request, bytes, bool]:
        """Read back what was written since the last call, and return whether the disk still has it."""
        place, left = self._place, len(self._unchecked)
        while left:
            count = min(left, CHUNK_SECTORS)
            found = yield Read(sector=self._unchecked_from, count=count)
            if place is not self._place:
                return True
            if _checksums(found) != self._unchecked[:count]:
                return False
            left -= count
            # The last sector is checked every time, so that an idle log is covered too.
            checked = count if left else count - 1
            del self._unchecked[:checked]
            self._unchecked_from += checked
        return True

    def write_image(self, *, generation: int, area: int) -> Task:
        """Write the whole state into an area, and say in the slot that the log goes on behind it."""
        image, index = self._history.state.snapshot(), self._history.index
        place = LogPlace(
            disk=self._block.disk,
            epoch=self._tenure.epoch,
            generation=generation,
            area=area,
            image_bytes=len(image),
            image_crc=layout.crc(image),
            image_index=index,
            tail_index=index,
        )
        least = place.log_start + 2 * BATCH_SECTORS_MAX
        if least > self._block.area_sectors:
            raise ClusterError(
                "quorum-full",
                f"the configuration has {len(image)} bytes and does not fit onto the quorum disk; choose a larger"
                " one: 'cluster /quorum /path:PLACE'",
            )
        start = layout.area_start(self._block, area)
        padded = image.ljust(place.log_start * SECTOR_BYTES, b"\0")
        for at in range(0, len(padded), CHUNK_SECTORS * SECTOR_BYTES):
            data = padded[at : at + CHUNK_SECTORS * SECTOR_BYTES]
            yield from self._insist(Write(sector=start + at // SECTOR_BYTES, data=data))
        while True:
            try:
                yield from self._slots.say(lambda mine: replace(mine, log=place))
                break
            except DiskFailed as failure:
                self._unless_lost(failure)
        self._place, self._position = place, 0
        self._unchecked, self._unchecked_from = _checksums(padded), start

    def _insist(self, request: DiskRequest) -> Task:
        """Ask until the device does it, or the hold ends."""
        while True:
            try:
                yield request
                return
            except DiskFailed as failure:
                self._unless_lost(failure)

    def _unless_lost(self, failure: DiskFailed) -> None:
        if failure.code != "device-lost" or self._tenure.role is Role.FOLLOWING:
            raise failure


def _checksums(data: bytes) -> list[int]:
    return [layout.crc(data[at : at + SECTOR_BYTES]) for at in range(0, len(data), SECTOR_BYTES)]
