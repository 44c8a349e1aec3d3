"""Receives a Raft snapshot from the leader in chunks, and passes it to the library as a whole.

A chunk gives the library only the term and the leader, so it never moves the commit index.

This is the follower's side of InstallSnapshot (the "install snapshot" RPC).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.persistence.entries import entry_problem
from clussvc.consensus.raft.persistence.snapshot_file import SNAPSHOT_BYTES_MAX, Snapshot
from clussvc.consensus.raft.protocol.link import LibraryLink, RaftFatal
from clussvc.consensus.raft.protocol.snapshot_sender import CHUNK_BYTES, CHUNKS_MAX
from clussvc.model.errors import ClusterError


@dataclass(slots=True)
class _Incoming:
    """A partly received snapshot."""

    sender: int
    transfer: int
    term: int
    total: int
    chunks: dict[int, bytes] = field(default_factory=dict)
    size: int = 0


class SnapshotReceiver:
    """Receives one snapshot at a time."""

    def __init__(self, link: LibraryLink, decode_snapshot: Callable[[bytes, int], Snapshot]) -> None:
        self._link = link
        self._decode_snapshot = decode_snapshot
        self._incoming: _Incoming | None = None

    @property
    def idle(self) -> bool:
        """Whether no snapshot is being received."""
        return self._incoming is None

    def forget_older_terms(self) -> None:
        """Discard a transfer from the leader of an earlier term, which will never be completed."""
        if self._incoming is not None and self._incoming.term < self._link.term:
            self._incoming = None

    def collect(self, sender: int, chunk: wire.Chunk, *, echo: float) -> None:
        """Store and acknowledge a chunk, and install the snapshot once it is complete."""
        incoming = self._find(sender, chunk)
        if incoming is None:
            return
        if chunk.sequence not in incoming.chunks:
            incoming.chunks[chunk.sequence] = chunk.data
            incoming.size += len(chunk.data)
        if incoming.size > SNAPSHOT_BYTES_MAX + CHUNK_BYTES:
            self._link.drops["snapshot too large"] += 1
            self._incoming = None
            return
        self._link.queue_message(sender, wire.ChunkReply(self._link.term, chunk.transfer, chunk.sequence, echo))
        if len(incoming.chunks) == incoming.total:
            self._incoming = None
            self._install(sender, chunk, b"".join(incoming.chunks[number] for number in range(incoming.total)))

    def _find(self, sender: int, chunk: wire.Chunk) -> _Incoming | None:
        """Return the transfer that the chunk belongs to or starts, or None if the chunk is useless."""
        drops = self._link.drops
        if not chunk.sequence < chunk.total <= CHUNKS_MAX:
            drops["chunk out of range"] += 1
            return None
        incoming = self._incoming
        if incoming is None or (incoming.sender, incoming.transfer, incoming.term) != (
            sender,
            chunk.transfer,
            chunk.term,
        ):
            if (
                incoming is not None
                and incoming.sender == sender
                and incoming.term == chunk.term
                and incoming.transfer > chunk.transfer
            ):
                drops["chunk of an old transfer"] += 1
                return None
            incoming = self._incoming = _Incoming(sender, chunk.transfer, chunk.term, chunk.total)
        if incoming.total != chunk.total:
            drops["chunk out of range"] += 1
            return None
        return incoming

    def _install(self, sender: int, message: wire.Chunk, blob: bytes) -> None:
        link = self._link
        try:
            snapshot = self._decode_snapshot(blob, sender)
        except ClusterError as error:
            link.drops[f"snapshot refused: {error.code}"] += 1
            return
        if snapshot.index != message.index or snapshot.last[2] != message.index_term:
            link.drops["snapshot refused: not the announced one"] += 1
            return
        bytes_max = link.settings.command_bytes_max
        if any(entry_problem(entry[0], command_bytes_max=bytes_max) for entry in (snapshot.previous, snapshot.last)):
            link.drops["snapshot refused: an entry that must not enter the log"] += 1
            return
        link.installing = link.journal.clear_allowed = True
        try:
            link.deliver(
                sender,
                {"type": "append_entries", "term": message.term, "commit_index": 0, "serialized": (blob, True, True)},
            )
        finally:
            link.installing = link.journal.clear_allowed = False
        if link.raft.raftLastApplied != snapshot.index:
            raise RaftFatal(f"the snapshot of node {sender} up to entry {snapshot.index} could not be installed")
        link.journal.raise_floor(snapshot.index)
