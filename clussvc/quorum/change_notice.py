"""Quorum change notices between nodes that use logs of different generations (docs/decisions/change-of-quorum.md).

Log frames carry their generation and are delivered only to that log. A node sends a :class:`GenerationNotice` when it
connects, and when it receives a frame of a later generation. A node that learns of a peer on an earlier generation
sends it the current state as a series of :class:`StateChunk`: the configuration if the quorum is a disk, otherwise a
Raft snapshot.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.ids import NodeId
from clussvc.model.tags import tagged

CHUNK_BYTES = 1024 * 1024
CHUNKS_MAX = 257
"""An encoded configuration is at most 256 MiB."""
NO_GENERATION = -1
"""The generation of a node that has no usable log, and therefore gets the state from every peer."""


@tagged("Notice")
@dataclass(frozen=True, slots=True, kw_only=True)
class GenerationNotice:
    """A message that names the generation of the log that the sender uses."""

    generation: int
    level: int = 0
    """The newest functional level of the sender's release, or 0 if it does not say."""


@tagged("NewsPiece")
@dataclass(frozen=True, slots=True, kw_only=True)
class StateChunk:
    """One of ``total`` parts of the state for a node that uses an earlier log."""

    generation: int
    index: int
    """The log index of the state."""
    snapshot: bool
    """Whether the state is a Raft snapshot instead of a configuration."""
    number: int
    total: int
    data: bytes


def split_state(*, generation: int, index: int, snapshot: bool, data: bytes) -> list[StateChunk]:
    """Split the state into chunks that fit into frames."""
    total = max(1, -(-len(data) // CHUNK_BYTES))
    assert total <= CHUNKS_MAX, f"a state of {len(data)} bytes"
    return [
        StateChunk(
            generation=generation,
            index=index,
            snapshot=snapshot,
            number=number,
            total=total,
            data=data[number * CHUNK_BYTES : (number + 1) * CHUNK_BYTES],
        )
        for number in range(total)
    ]


@dataclass(slots=True)
class StateAssembler:
    """Reassembles chunks, one transfer per sender. A chunk out of sequence aborts the transfer."""

    _parts: dict[NodeId, list[StateChunk]] = field(default_factory=dict)

    def add(self, sender: NodeId, chunk: StateChunk) -> bytes | None:
        """Add a chunk, and return the whole state if it was the last one."""
        if not 0 <= chunk.number < chunk.total <= CHUNKS_MAX:
            self._parts.pop(sender, None)
            return None
        parts = self._parts.setdefault(sender, []) if chunk.number else []
        if chunk.number != len(parts) or any(
            (part.generation, part.index, part.total, part.snapshot)
            != (chunk.generation, chunk.index, chunk.total, chunk.snapshot)
            for part in parts[:1]
        ):
            self._parts.pop(sender, None)
            return None
        parts.append(chunk)
        if len(parts) < chunk.total:
            self._parts[sender] = parts
            return None
        self._parts.pop(sender, None)
        return b"".join(part.data for part in parts)

    def forget(self, sender: NodeId) -> None:
        """Abort the transfer from a node whose connection has closed."""
        self._parts.pop(sender, None)
