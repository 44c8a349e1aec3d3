"""Slot access: reads all nodes' slots on the quorum disk and writes this node's.

A slot has several copies, and the newest is never overwritten; see :mod:`clussvc.quorum.disk.layout`.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace

from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.devices import DiskReinitialized
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum.disk import arbitration, layout
from clussvc.quorum.disk.layout import (
    CHUNK_SECTORS,
    FIRST_SLOT_SECTOR,
    LATE_WRITE_MS,
    PREVIOUS_BOOT_WRITE_MS,
    SECTOR_BYTES,
    SLOT_COPIES,
    NodeSlot,
    Superblock,
)
from clussvc.quorum.disk.messages import DiskFailed, Read, Write
from clussvc.quorum.disk.owner_lease import OwnerLease
from clussvc.quorum.disk.tasks import DiskContext, Request, Task, WriteSlot


class SlotAccess:
    """Reads and writes slots for one node."""

    def __init__(
        self,
        node: NodeId,
        context: DiskContext,
        lease: OwnerLease,
        block: Superblock,
        *,
        boot: int,
        service_started_ms: int,
        key: int,
        reset: bool,
        rolled_back: Callable[[], None],
    ) -> None:
        """``service_started_ms`` is when this service process started, by which time the previous one had exited.

        ``reset`` is true if the administrator has asked to rewrite a damaged disk. ``rolled_back`` is called when the
        disk no longer has a write that it acknowledged.
        """
        self._node = node
        self._context = context
        self._lease = lease
        self._block = block
        self._boot = boot
        self._key = key
        self.reset_wanted = reset
        self._mine: NodeSlot | None = None
        """This node's slot as it is on the disk, or will be after the outstanding write; None until it has
        been read.
        """
        self._first_write_ms = service_started_ms + PREVIOUS_BOOT_WRITE_MS if boot > 1 else context.now_ms
        """Until this time, a write from this node's previous process may still take effect."""
        self._newest_copy = 0
        self._blocked_until_ms: dict[int, int] = {}
        """For each copy with an unanswered write, until when that write may still take effect."""
        self._copy_in_progress: int | None = None
        self._durable: dict[int, int] = {}
        """The counter in each copy whose last write the device acknowledged."""
        self._rolled_back = rolled_back
        self.prepared_with_residue = False
        """Whether the superblock that was read last says that the areas had content before the first log."""

    @property
    def mine(self) -> NodeSlot:
        """This node's slot, which must have been read."""
        assert self._mine is not None
        return self._mine

    def read(self, nodes: int = NODE_NUMBER_MAX) -> Generator[Request, bytes, arbitration.Slots]:
        """Read the slots of the first ``nodes`` nodes. A candidate must read all of them."""
        data, durable = b"", dict(self._durable)
        wanted = FIRST_SLOT_SECTOR + nodes * SLOT_COPIES
        while len(data) < wanted * SECTOR_BYTES:
            done = len(data) // SECTOR_BYTES
            data += yield Read(sector=done, count=min(CHUNK_SECTORS, wanted - done))
        if not self._is_ours(data[:SECTOR_BYTES]):
            # A disk that the cluster has left may have been reinitialized without this node's knowledge.
            raise ClusterError("device-unsuitable", DiskReinitialized())
        data = data[FIRST_SLOT_SECTOR * SECTOR_BYTES :]
        copies = layout.decode_copies(data, self._node, self._block.disk)
        if self._mine is None:
            self._begin(copies)
        elif any((slot := copies[copy]) is None or slot.counter < counter for copy, counter in durable.items()):
            self._durable.clear()
            self._rolled_back()
        return layout.decode_slots(data, self._block.disk)

    def write(self, change: Callable[[NodeSlot], NodeSlot]) -> Task:
        """Write this node's slot with ``change`` applied."""
        yield WriteSlot(change)

    def encode_write(self, request: WriteSlot) -> Write | int:
        """Return the write request for the changed slot, or the time at which it can be written.

        From now on the change counts as written, whatever the device replies.
        """
        copy = self._usable_copy()
        self._copy_in_progress = copy
        if copy is None:
            return max(self._first_write_ms, min(self._blocked_until_ms.values(), default=0))
        self._durable.pop(copy, None)
        mine = self.mine
        changed = request.change(mine)
        if self._lease.is_over(self._context.now_ms) and changed.epoch == mine.epoch:
            # Clear ``held``, or other nodes would keep waiting for an expired disk lease as long as this slot changes.
            changed = replace(changed, held=False)
        self._mine = replace(
            changed,
            counter=changed.counter + 1,
            key=self._key,
            hold_ms=self._lease.binding_ms(self._context),
            client_networks=self._context.client_networks,
        )
        data = layout.encode_slot(self._mine, self._block.disk)
        return Write(sector=layout.slot_sector(self._node, copy), data=data)

    def answered(self, answer: bytes | DiskFailed) -> None:
        """Record the device's reply if the outstanding request was a write of this node's slot."""
        copy, self._copy_in_progress = self._copy_in_progress, None
        if copy is None:
            return
        if not isinstance(answer, DiskFailed):
            self._newest_copy = copy
            self._durable[copy] = self._lease.written = self.mine.counter
        elif answer.code == "device-lost":
            self._blocked_until_ms[copy] = self._context.now_ms + LATE_WRITE_MS

    def reset_ballot(self, epoch: int) -> None:
        """Discard a ballot accepted in the election for another epoch."""
        if self.mine.contested != epoch:
            self._mine = replace(self.mine, accepted=0, choice=None)

    def _is_ours(self, first: bytes) -> bool:
        try:
            block = layout.decode_superblock(first)
        except ClusterError:
            if self.reset_wanted:
                # The first write repairs the superblock; see DeviceWorker.
                return True
            raise
        self.prepared_with_residue = block is not None and block.residue
        return block is not None and block.disk == self._block.disk

    def _begin(self, copies: Sequence[NodeSlot | None]) -> None:
        """Load this node's slot. What a previous process wrote there is still binding."""
        newest = layout.newest_copy(copies)
        stored = copies[newest] if newest is not None else None
        self._mine = replace(stored or NodeSlot(node=self._node), boot=self._boot, wants=False, held=False)
        self._newest_copy = newest if newest is not None else SLOT_COPIES - 1

    def _usable_copy(self) -> int | None:
        """Return the copy to write next, avoiding the newest one if possible.

        Return None while a write from the previous process may be in flight, or every copy is blocked.
        """
        now_ms = self._context.now_ms
        if now_ms < self._first_write_ms:
            return None
        usable = [number for number in range(SLOT_COPIES) if self._blocked_until_ms.get(number, -1) <= now_ms]
        others = [number for number in usable if number != self._newest_copy]
        return min(others or usable, key=lambda number: (number - self._newest_copy) % SLOT_COPIES, default=None)
