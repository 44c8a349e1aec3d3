"""The snapshot that a leader sends to this node: collected in pieces, and given to the library as a whole.

A piece tells the library of term and leader and of nothing else, so it never moves the commit index.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.entries import entry_problem
from clussvc.global_update.raft.link import Link, RaftFatal
from clussvc.global_update.raft.snapshot_file import SNAPSHOT_BYTES_MAX, Snapshot
from clussvc.global_update.raft.transfers import CHUNK_BYTES, CHUNKS_MAX
from clussvc.model.errors import ClusterError


@dataclass(slots=True)
class _Incoming:
    """A snapshot on its way from the leader."""

    sender: int
    transfer: int
    term: int
    total: int
    pieces: dict[int, bytes] = field(default_factory=dict)
    size: int = 0


class Installer:
    """Of one node; it takes one snapshot at a time."""

    def __init__(self, link: Link, decode_snapshot: Callable[[bytes, int], Snapshot]) -> None:
        self._link = link
        self._decode_snapshot = decode_snapshot
        self._incoming: _Incoming | None = None

    @property
    def idle(self) -> bool:
        """Whether no snapshot is on its way."""
        return self._incoming is None

    def forget_older_terms(self) -> None:
        """Nobody completes what the leader of an earlier term has begun."""
        if self._incoming is not None and self._incoming.term < self._link.term:
            self._incoming = None

    def collect(self, sender: int, piece: wire.Chunk, *, echo: float) -> None:
        """Take a piece of what this node lacks, confirm it, and install the whole when that is all."""
        incoming = self._find(sender, piece)
        if incoming is None:
            return
        if piece.sequence not in incoming.pieces:
            incoming.pieces[piece.sequence] = piece.data
            incoming.size += len(piece.data)
        if incoming.size > SNAPSHOT_BYTES_MAX + CHUNK_BYTES:
            self._link.drops["snapshot too large"] += 1
            self._incoming = None
            return
        self._link.say(sender, wire.ChunkReply(self._link.term, piece.transfer, piece.sequence, echo))
        if len(incoming.pieces) == incoming.total:
            self._incoming = None
            self._install(sender, piece, b"".join(incoming.pieces[number] for number in range(incoming.total)))

    def _find(self, sender: int, piece: wire.Chunk) -> _Incoming | None:
        """The transfer to which the piece belongs, which it may begin; None if it is of no use."""
        drops = self._link.drops
        if not piece.sequence < piece.total <= CHUNKS_MAX:
            drops["chunk out of range"] += 1
            return None
        incoming = self._incoming
        if incoming is None or (incoming.sender, incoming.transfer, incoming.term) != (
            sender,
            piece.transfer,
            piece.term,
        ):
            if (
                incoming is not None
                and incoming.sender == sender
                and incoming.term == piece.term
                and incoming.transfer > piece.transfer
            ):
                drops["chunk of an old transfer"] += 1
                return None
            incoming = self._incoming = _Incoming(sender, piece.transfer, piece.term, piece.total)
        if incoming.total != piece.total:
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
