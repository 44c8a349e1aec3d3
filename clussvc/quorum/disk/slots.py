"""The slots on the quorum disk: what all nodes have said there, and what this one says.

A node's slot has several copies, and none is written over the newest words; see :mod:`clussvc.quorum.disk.layout`.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace

from clussvc.model.errors import ClusterError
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
from clussvc.quorum.disk.messages import FORCE_QUORUM_HINT, DiskFailed, Read, Write
from clussvc.quorum.disk.owner_lease import OwnerLease
from clussvc.quorum.disk.tasks import DiskContext, Request, Task, WriteSlot


class SlotAccess:
    """As this node reads and writes them."""

    def __init__(
        self,
        node: NodeId,
        context: DiskContext,
        lease: OwnerLease,
        block: Superblock,
        *,
        boot: int,
        born_ms: int,
        key: int,
        reset: bool,
        rolled_back: Callable[[], None],
    ) -> None:
        """``born_ms``: when this life of the node began, which nothing of the one before has outlived.
        ``reset``: an administrator has said that a damaged disk is to be written anew.
        ``rolled_back`` is called when the disk no longer has a write that it acknowledged."""
        self._node = node
        self._context = context
        self._lease = lease
        self._block = block
        self._boot = boot
        self._key = key
        self.reset_wanted = reset
        self._mine: NodeSlot | None = None
        """This node's slot as the disk has it, or will have it when the write under way is done; None: not read yet."""
        self._first_write_ms = born_ms + PREVIOUS_BOOT_WRITE_MS if boot > 1 else context.now_ms
        """Until then a write of an earlier life of this node may take effect."""
        self._newest_copy = 0
        self._blocked_until_ms: dict[int, int] = {}
        """Copies into which a write that was not answered may yet go, until then."""
        self._copy_under_way: int | None = None
        self._durable: dict[int, int] = {}
        """The counter in each copy whose last write the device acknowledged."""
        self._rolled_back = rolled_back

    @property
    def mine(self) -> NodeSlot:
        """This node's own, which must have been read."""
        assert self._mine is not None
        return self._mine

    def read(self, nodes: int = NODE_NUMBER_MAX) -> Generator[Request, bytes, arbitration.Slots]:
        """The slots of that many nodes. Whoever contests reads all there can be."""
        data, durable = b"", dict(self._durable)
        wanted = FIRST_SLOT_SECTOR + nodes * SLOT_COPIES
        while len(data) < wanted * SECTOR_BYTES:
            done = len(data) // SECTOR_BYTES
            data += yield Read(sector=done, count=min(CHUNK_SECTORS, wanted - done))
        if not self._is_ours(data[:SECTOR_BYTES]):
            # A disk that was left, or given up, may be prepared for something else while this node does not know.
            raise ClusterError(
                "device-unsuitable",
                "the quorum disk was prepared anew, for another cluster or another quorum. Start any other node, from"
                f" which this one learns where the quorum is now; if there is none, {FORCE_QUORUM_HINT}; if this node is to"
                " leave its cluster, 'cluster node /forcecleanup'",
            )
        data = data[FIRST_SLOT_SECTOR * SECTOR_BYTES :]
        copies = layout.decode_copies(data, self._node, self._block.disk)
        if self._mine is None:
            self._begin(copies)
        elif any((slot := copies[copy]) is None or slot.counter < counter for copy, counter in durable.items()):
            self._durable.clear()
            self._rolled_back()
        return layout.decode_slots(data, self._block.disk)

    def write(self, change: Callable[[NodeSlot], NodeSlot]) -> Task:
        """Have this node's slot written with that change."""
        yield WriteSlot(change)

    def encode_write(self, request: WriteSlot) -> Write | int:
        """The slot as it is to be written now, or when that can be done.

        It counts as said from now on, whatever the device answers.
        """
        copy = self._usable_copy()
        self._copy_under_way = copy
        if copy is None:
            return max(self._first_write_ms, min(self._blocked_until_ms.values(), default=0))
        self._durable.pop(copy, None)
        mine = self.mine
        changed = request.change(mine)
        if self._lease.is_over(self._context.now_ms) and changed.epoch == mine.epoch:
            # Others need not wait for the end of a hold that is over; they would, as long as this slot moves.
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
        """What the device has said to the request under way, which may have been a writing of this node's slot."""
        copy, self._copy_under_way = self._copy_under_way, None
        if copy is None:
            return
        if not isinstance(answer, DiskFailed):
            self._newest_copy = copy
            self._durable[copy] = self._lease.written = self.mine.counter
        elif answer.code == "device-lost":
            self._blocked_until_ms[copy] = self._context.now_ms + LATE_WRITE_MS

    def reset_ballot(self, epoch: int) -> None:
        """What was accepted in another contest says nothing in the one for that epoch."""
        if self.mine.contested != epoch:
            self._mine = replace(self.mine, accepted=0, choice=None)

    def _is_ours(self, first: bytes) -> bool:
        try:
            block = layout.decode_superblock(first)
        except ClusterError:
            if self.reset_wanted:
                # It is written anew with the first writing; see DeviceWorker.
                return True
            raise
        return block is not None and block.disk == self._block.disk

    def _begin(self, copies: Sequence[NodeSlot | None]) -> None:
        """What an earlier life of this node has said still binds it."""
        newest = layout.newest_copy(copies)
        stored = copies[newest] if newest is not None else None
        self._mine = replace(stored or NodeSlot(node=self._node), boot=self._boot, wants=False, held=False)
        self._newest_copy = newest if newest is not None else SLOT_COPIES - 1

    def _usable_copy(self) -> int | None:
        """Where this node's slot can be written now: not over its newest words, if there is another place.

        Nowhere, while the last words of an earlier life may be on their way.
        """
        now_ms = self._context.now_ms
        if now_ms < self._first_write_ms:
            return None
        usable = [number for number in range(SLOT_COPIES) if self._blocked_until_ms.get(number, -1) <= now_ms]
        others = [number for number in usable if number != self._newest_copy]
        return min(others or usable, key=lambda number: (number - self._newest_copy) % SLOT_COPIES, default=None)
