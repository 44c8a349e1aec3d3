"""The slots on the quorum disk: what all nodes have said there, and what this one says.

A node's slot has several copies, and none is written over the newest words; see :mod:`clussvc.quorum_disk.layout`.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.quorum_disk import arbitration, layout
from clussvc.quorum_disk.layout import (
    CHUNK_SECTORS,
    FIRST_SLOT_SECTOR,
    GHOST_MS,
    LAST_WORDS_MS,
    SECTOR_BYTES,
    SLOT_COPIES,
    Slot,
    Superblock,
)
from clussvc.quorum_disk.messages import BY_FORCE, DiskFailed, Read, Write
from clussvc.quorum_disk.tasks import Present, Request, Say, Task
from clussvc.quorum_disk.tenure import Tenure


class SlotAccess:
    """As this node reads and writes them."""

    def __init__(
        self,
        node: NodeId,
        present: Present,
        tenure: Tenure,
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
        self._present = present
        self._tenure = tenure
        self._block = block
        self._boot = boot
        self._key = key
        self.reset_wanted = reset
        self._mine: Slot | None = None
        """This node's slot as the disk has it, or will have it when the write under way is done; None: not read yet."""
        self._last_words_ms = born_ms + LAST_WORDS_MS if boot > 1 else present.now_ms
        """Until then a write of an earlier life of this node may take effect."""
        self._newest_copy = 0
        self._doubtful: dict[int, int] = {}
        """Copies into which a write that was not answered may yet go, until then."""
        self._copy_under_way: int | None = None
        self._durable: dict[int, int] = {}
        """The counter in each copy whose last write the device acknowledged."""
        self._rolled_back = rolled_back

    @property
    def mine(self) -> Slot:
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
                f" which this one learns where the quorum is now; if there is none, {BY_FORCE}; if this node is to"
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

    def say(self, change: Callable[[Slot], Slot]) -> Task:
        """Have this node's slot written with that change."""
        yield Say(change)

    def spell(self, say: Say) -> Write | int:
        """The slot as it is to be written now, or when that can be done.

        It counts as said from now on, whatever the device answers.
        """
        copy = self._usable_copy()
        self._copy_under_way = copy
        if copy is None:
            return max(self._last_words_ms, min(self._doubtful.values(), default=0))
        self._durable.pop(copy, None)
        mine = self.mine
        changed = say.change(mine)
        if self._tenure.is_over(self._present.now_ms) and changed.epoch == mine.epoch:
            # Others need not wait for the end of a hold that is over; they would, as long as this slot moves.
            changed = replace(changed, held=False)
        self._mine = replace(
            changed,
            counter=changed.counter + 1,
            key=self._key,
            hold_ms=self._tenure.binding_ms(self._present),
            client_networks=self._present.client_networks,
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
            self._durable[copy] = self._tenure.written = self.mine.counter
        elif answer.code == "device-lost":
            self._doubtful[copy] = self._present.now_ms + GHOST_MS

    def forget_contest(self, epoch: int) -> None:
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

    def _begin(self, copies: Sequence[Slot | None]) -> None:
        """What an earlier life of this node has said still binds it."""
        newest = layout.newest_copy(copies)
        said = copies[newest] if newest is not None else None
        self._mine = replace(said or Slot(node=self._node), boot=self._boot, wants=False, held=False)
        self._newest_copy = newest if newest is not None else SLOT_COPIES - 1

    def _usable_copy(self) -> int | None:
        """Where this node's slot can be written now: not over its newest words, if there is another place.

        Nowhere, while the last words of an earlier life may be on their way.
        """
        now_ms = self._present.now_ms
        if now_ms < self._last_words_ms:
            return None
        usable = [number for number in range(SLOT_COPIES) if self._doubtful.get(number, -1) <= now_ms]
        others = [number for number in usable if number != self._newest_copy]
        return min(others or usable, key=lambda number: (number - self._newest_copy) % SLOT_COPIES, default=None)
