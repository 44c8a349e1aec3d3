"""Snapshots on their way from a leader to followers: in pieces, of which only some are under way."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.link import Link
from clussvc.global_update.raft.snapshot_file import SNAPSHOT_BYTES_MAX, Snapshot

CHUNK_BYTES = 512 * 1024
CHUNKS_IN_FLIGHT = 4
CHUNKS_MAX = SNAPSHOT_BYTES_MAX // CHUNK_BYTES + 1
"""Pieces of the longest snapshot; a transfer that announces more is not begun."""

TRANSFER_IDLE_S_MAX = 30.0


@dataclass(slots=True)
class _Transfer:
    """A snapshot on its way to one peer."""

    number: int
    index: int
    index_term: int
    chunks: list[bytes]
    progress_s: float
    next_new: int = 0
    in_flight: dict[int, float] = field(default_factory=dict)


class Transfers:
    """Of one leader, one for each peer at most."""

    def __init__(self, link: Link, read_snapshot: Callable[[], tuple[Snapshot, bytes] | None]) -> None:
        self._link = link
        self._read_snapshot = read_snapshot
        self._transfers: dict[int, _Transfer] = {}
        self._count = 0

    def __bool__(self) -> bool:
        return bool(self._transfers)

    def begin(self, peer: int) -> None:
        """Send the newest snapshot, if there is one and none is on its way."""
        if peer in self._transfers:
            return
        found = self._read_snapshot()
        if found is None:
            return
        snapshot, blob = found
        self._count += 1
        chunks = [blob[start : start + CHUNK_BYTES] for start in range(0, len(blob), CHUNK_BYTES)]
        now = self._link.now_s()
        self._transfers[peer] = _Transfer(self._count, snapshot.index, snapshot.last[2], chunks, now)
        self._drive(peer, self._link.now_s())

    def drive(self, now: float) -> None:
        """Move all of them on."""
        for peer in list(self._transfers):
            self._drive(peer, now)

    def confirm(self, peer: int, reply: wire.ChunkReply) -> None:
        """A piece has arrived."""
        transfer = self._transfers.get(peer)
        if transfer is not None and transfer.number == reply.transfer:
            if transfer.in_flight.pop(reply.sequence, None) is not None:
                transfer.progress_s = self._link.now_s()
            self._drive(peer, self._link.now_s())

    def reached(self, peer: int, next_index: int) -> None:
        """The peer goes on from there; if that is behind the snapshot, it needs no more of it."""
        transfer = self._transfers.get(peer)
        if transfer is not None and next_index > transfer.index:
            del self._transfers[peer]

    def drop(self, peer: int) -> None:
        """The peer is gone."""
        self._transfers.pop(peer, None)

    def clear(self) -> None:
        """This node has another role."""
        self._transfers.clear()

    def _drive(self, peer: int, now: float) -> None:
        transfer = self._transfers[peer]
        if now - transfer.progress_s > TRANSFER_IDLE_S_MAX:
            del self._transfers[peer]
            self._link.drops["snapshot transfer abandoned"] += 1
            return
        patience = self._link.settings.election_timeout_s_max
        all_sent = transfer.next_new == len(transfer.chunks)
        if all_sent and not transfer.in_flight and now - transfer.progress_s > patience:
            # All pieces arrived, but no word of the whole: the answer was lost, or the peer has started anew. The
            # library asks for another transfer, whose first piece tells.
            del self._transfers[peer]
            return
        late = [number for number, sent in transfer.in_flight.items() if now - sent > patience]
        while len(transfer.in_flight) < CHUNKS_IN_FLIGHT and transfer.next_new < len(transfer.chunks):
            transfer.in_flight[transfer.next_new] = now
            late.append(transfer.next_new)
            transfer.next_new += 1
        for number in late:
            transfer.in_flight[number] = now
            piece = wire.Chunk(
                self._link.term,
                transfer.number,
                transfer.index,
                transfer.index_term,
                number,
                len(transfer.chunks),
                transfer.chunks[number],
                now,
            )
            self._link.say(peer, piece)
