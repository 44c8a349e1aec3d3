"""Quorum disk log writer: appends entries after a snapshot, and compacts the log when it is full."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator
from dataclasses import replace

from clussvc.model.errors import ClusterError
from clussvc.quorum.disk import encryption, layout
from clussvc.quorum.disk.applied_log import AppliedLog
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.layout import (
    BATCH_BYTES_MAX,
    BATCH_SECTORS_MAX,
    CHUNK_SECTORS,
    SECTOR_BYTES,
    LogLocation,
    NodeSlot,
    Superblock,
)
from clussvc.quorum.disk.messages import DiskFailed, DiskRequest, ProposalResult, Read, Write
from clussvc.quorum.disk.owner_lease import DiskRole, OwnerLease
from clussvc.quorum.disk.proposals import QUEUE_MAX, PendingCommand
from clussvc.quorum.disk.slots import SlotAccess
from clussvc.quorum.disk.tasks import DiskContext, Request, Task

QUORUM_CHANGED = "the cluster has switched to another quorum"


class DiskLogWriter:
    """Appends queued commands in batches. An entry is applied and acknowledged only once it is durable."""

    def __init__(
        self,
        context: DiskContext,
        lease: OwnerLease,
        applied_log: AppliedLog,
        slots: SlotAccess,
        block: Superblock,
        cipher: DiskCipher,
        *,
        log_bytes_max: int,
    ) -> None:
        self._context = context
        self._lease = lease
        self._applied = applied_log
        self._slots = slots
        self._block = block
        self._cipher = cipher
        self.spare_unsafe_until_ms = 0
        """Until this time, a write of the scrubber may still hit the other area of the pair."""
        self.limit(log_bytes_max)
        self._location: LogLocation | None = None
        self._position = 0
        self._queue: deque[PendingCommand] = deque()
        self._writing: list[PendingCommand] = []
        self._unchecked: list[int] = []
        """Checksums of the snapshot and log sectors that have not been read back yet, from ``_unchecked_from`` on."""
        self._unchecked_from = 0

    def limit(self, log_bytes_max: int) -> None:
        """Set the size at which the log is compacted into a snapshot."""
        # Leave room for at least two batches of maximum size.
        self._log_sectors = max(2 * BATCH_SECTORS_MAX, log_bytes_max // SECTOR_BYTES)

    # --- the queue ----------------------------------------------------------------------------------------------------

    @property
    def wanted(self) -> bool:
        """Whether commands are waiting to be written."""
        return bool(self._queue)

    @property
    def deadlines_ms(self) -> list[int]:
        """The deadlines of the queued commands."""
        return [waiting.deadline_ms for waiting in self._queue]

    def enqueue(self, waiting: PendingCommand) -> None:
        """Queue a command, or fail it if the queue is full."""
        if len(self._queue) >= QUEUE_MAX:
            waiting.done(ProposalResult.NOT_APPLIED, "too many commands are waiting for the quorum disk")
        else:
            self._queue.append(waiting)

    def expire(self) -> None:
        """Fail the commands whose deadline has passed."""
        while self._queue and self._context.now_ms >= self._queue[0].deadline_ms:
            self._queue.popleft().done(ProposalResult.NOT_APPLIED, "the quorum disk did not respond in time")

    def fail(self, because: str) -> None:
        """Fail all commands because this node has stopped writing. Those being written may still be committed."""
        writing, self._writing = self._writing, []
        queue, self._queue = self._queue, deque()
        for waiting in writing:
            waiting.done(ProposalResult.UNKNOWN, because)
        for waiting in queue:
            waiting.done(ProposalResult.NOT_APPLIED, because)

    # --- on the disk ------------------------------------------------------------------------------------------------

    @property
    def location(self) -> LogLocation:
        """The log that this node writes as the owner."""
        assert self._location is not None
        return self._location

    @property
    def key_is_outdated(self) -> bool:
        """Whether the log must be replaced, because the functional level was raised or the keys were rotated."""
        return self.location.key_id != self._wanted_key_id

    @property
    def _wanted_key_id(self) -> int:
        return self._cipher.key_id if self._applied.state.encrypts else 0

    def forget_residue(self) -> None:
        """Record that all earlier logs have been overwritten."""
        self._location = replace(self.location, residue=False)

    def with_tail(self, mine: NodeSlot) -> NodeSlot:
        """Return the slot updated with the length of the log that is known to be durable."""
        if self._lease.role is not DiskRole.OWNER or self._location is None:
            return mine
        return replace(mine, log=replace(self._location, tail=self._position, tail_index=self._applied.index))

    def append(self, still_owns: Callable[[], Generator[Request, bytes, bool]]) -> Task:
        """Append the queued commands as one batch. If the log is full, compact it instead.

        ``still_owns`` is asked once the batch is durable. It ends the ownership before it returns False.
        """
        assert self._location is not None
        commands: list[bytes] = []
        for waiting in self._queue:
            if commands and layout.batch_bytes([*commands, waiting.command]) > BATCH_BYTES_MAX:
                break
            commands.append(waiting.command)
        first = self._applied.index + 1
        stored = encryption.stored_commands(self._cipher, self._location, first, commands)
        capacity = self._block.area_sectors - self._location.log_start
        if self._context.now_ms >= self.spare_unsafe_until_ms:
            capacity = min(capacity, self._log_sectors)
        if self._position + layout.batch_sectors(stored) > capacity:
            yield from self.replace_log()
            return
        self._writing = [self._queue.popleft() for _ in commands]
        data = layout.encode_batch(self._location, self._position, first, stored)
        start = layout.area_start(self._block, self._location.area) + self._location.log_start + self._position
        yield from self._retry(Write(sector=start, data=data))
        if not (yield from still_owns()):
            return
        # The disk lease was checked when the reply arrived. Had it expired, this task would have been canceled.
        assert self._lease.role is DiskRole.OWNER
        self._unchecked += _checksums(data)
        self._position += len(data) // SECTOR_BYTES
        written, self._writing = self._writing, []
        for number, waiting in enumerate(written):
            if self._applied.retired:
                waiting.done(ProposalResult.NOT_APPLIED, QUORUM_CHANGED)
                continue
            self._applied.apply(first + number, waiting.command)
            waiting.index = first + number
            waiting.done(ProposalResult.COMMITTED, "")

    def replace_log(self) -> Task:
        """Write a snapshot to the other area of the pair, and continue the log after it."""
        present = self.location
        yield from self.write_snapshot(present, generation=present.generation + 1, area=present.area ^ 1)

    def end_is_intact(self) -> Generator[Request, bytes, bool]:
        """Read back what was written since the last call, and return whether the disk still has it."""
        location, left = self._location, len(self._unchecked)
        while left:
            count = min(left, CHUNK_SECTORS)
            found = yield Read(sector=self._unchecked_from, count=count)
            if location is not self._location:
                return True
            if _checksums(found) != self._unchecked[:count]:
                return False
            left -= count
            # The last sector is checked every time, so that an idle log is covered too.
            checked = count if left else count - 1
            del self._unchecked[:checked]
            self._unchecked_from += checked
        return True

    def write_snapshot(self, former: LogLocation | None, *, generation: int, area: int) -> Task:
        """Write a snapshot to an area, and record in the slot that the log continues after it, not at ``former``."""
        index, key_id = self._applied.index, self._wanted_key_id
        residue = self._slots.prepared_with_residue if former is None else former.residue or former.key_id != key_id
        location = LogLocation(
            disk=self._block.disk,
            epoch=self._lease.epoch,
            generation=generation,
            area=area,
            image_bytes=0,
            image_crc=0,
            image_index=index,
            tail_index=index,
            key_id=key_id,
            residue=residue and key_id != 0,
        )
        snapshot = encryption.stored_snapshot(self._cipher, location, self._applied.state.snapshot())
        location = replace(location, image_bytes=len(snapshot), image_crc=layout.crc(snapshot))
        least = location.log_start + 2 * BATCH_SECTORS_MAX
        if least > self._block.area_sectors:
            raise ClusterError(
                "quorum-full",
                f"the configuration has {len(snapshot)} bytes and does not fit on the quorum disk; choose a larger "
                "disk with 'cluster quorum set disk --path PATH'",
            )
        start = layout.area_start(self._block, area)
        padded = snapshot.ljust(location.log_start * SECTOR_BYTES, b"\0")
        for at in range(0, len(padded), CHUNK_SECTORS * SECTOR_BYTES):
            data = padded[at : at + CHUNK_SECTORS * SECTOR_BYTES]
            yield from self._retry(Write(sector=start + at // SECTOR_BYTES, data=data))
        while True:
            try:
                yield from self._slots.write(lambda mine: replace(mine, log=location))
                break
            except DiskFailed as failure:
                self._raise_unless_retryable(failure)
        self._location, self._position = location, 0
        self._unchecked, self._unchecked_from = _checksums(padded), start

    def _retry(self, request: DiskRequest) -> Task:
        """Repeat a request until it succeeds or the disk lease expires."""
        while True:
            try:
                yield request
                return
            except DiskFailed as failure:
                self._raise_unless_retryable(failure)

    def _raise_unless_retryable(self, failure: DiskFailed) -> None:
        if failure.code != "device-lost" or self._lease.role is DiskRole.FOLLOWING:
            raise failure


def _checksums(data: bytes) -> list[int]:
    return [layout.crc(data[at : at + SECTOR_BYTES]) for at in range(0, len(data), SECTOR_BYTES)]
