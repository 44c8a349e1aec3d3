"""Sends Raft snapshots from the leader to followers, in chunks with a limited window.

This is Raft's InstallSnapshot RPC. The leader uses it to install a snapshot on a lagging follower whose next entry was
removed by log compaction. The window provides flow control.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.persistence.snapshot_file import SNAPSHOT_BYTES_MAX, Snapshot
from clussvc.consensus.raft.protocol.link import LibraryLink

CHUNK_BYTES = 512 * 1024
CHUNKS_IN_FLIGHT = 4
CHUNKS_MAX = SNAPSHOT_BYTES_MAX // CHUNK_BYTES + 1
"""The number of chunks in the largest snapshot. A transfer that announces more is rejected."""

TRANSFER_IDLE_S_MAX = 30.0


@dataclass(slots=True)
class _Transfer:
    """A snapshot transfer to one peer."""

    number: int
    index: int
    index_term: int
    chunks: list[bytes]
    progress_s: float
    next_new: int = 0
    in_flight: dict[int, float] = field(default_factory=dict)


class SnapshotSender:
    """The snapshot transfers of one leader, at most one for each peer."""

    def __init__(self, link: LibraryLink, read_snapshot: Callable[[], tuple[Snapshot, bytes] | None]) -> None:
        self._link = link
        self._read_snapshot = read_snapshot
        self._transfers: dict[int, _Transfer] = {}
        self._count = 0

    def __bool__(self) -> bool:
        return bool(self._transfers)

    def begin(self, peer: int) -> None:
        """Start sending the newest snapshot, unless there is none or a transfer to the peer is in progress."""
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
        """Advance all transfers."""
        for peer in list(self._transfers):
            self._drive(peer, now)

    def confirm(self, peer: int, reply: wire.ChunkReply) -> None:
        """Handle the acknowledgement of a chunk."""
        transfer = self._transfers.get(peer)
        if transfer is not None and transfer.number == reply.transfer:
            if transfer.in_flight.pop(reply.sequence, None) is not None:
                transfer.progress_s = self._link.now_s()
            self._drive(peer, self._link.now_s())

    def reached(self, peer: int, next_index: int) -> None:
        """End the transfer if the peer's next index is past the snapshot."""
        transfer = self._transfers.get(peer)
        if transfer is not None and next_index > transfer.index:
            del self._transfers[peer]

    def drop(self, peer: int) -> None:
        """Cancel the transfer to a peer."""
        self._transfers.pop(peer, None)

    def clear(self) -> None:
        """Cancel all transfers after a change of role."""
        self._transfers.clear()

    def _drive(self, peer: int, now: float) -> None:
        transfer = self._transfers[peer]
        if now - transfer.progress_s > TRANSFER_IDLE_S_MAX:
            del self._transfers[peer]
            self._link.drops["snapshot transfer abandoned"] += 1
            return
        timeout_s = self._link.settings.election_timeout_s_max
        all_sent = transfer.next_new == len(transfer.chunks)
        if all_sent and not transfer.in_flight and now - transfer.progress_s > timeout_s:
            # All chunks were acknowledged but the installation was not: the reply was lost or the peer restarted. The
            # library requests another transfer, and the reply to its first chunk shows whether the peer has the
            # snapshot.
            del self._transfers[peer]
            return
        late = [number for number, sent in transfer.in_flight.items() if now - sent > timeout_s]
        while len(transfer.in_flight) < CHUNKS_IN_FLIGHT and transfer.next_new < len(transfer.chunks):
            transfer.in_flight[transfer.next_new] = now
            late.append(transfer.next_new)
            transfer.next_new += 1
        for number in late:
            transfer.in_flight[number] = now
            chunk = wire.Chunk(
                self._link.term,
                transfer.number,
                transfer.index,
                transfer.index_term,
                number,
                len(transfer.chunks),
                transfer.chunks[number],
                now,
            )
            self._link.queue_message(peer, chunk)
