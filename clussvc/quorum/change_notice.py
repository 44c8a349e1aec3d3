"""What nodes say to each other that take part in logs of different generations (docs/decisions/change-of-quorum.md).

Frames of a log carry its generation, and reach that log only. When a node connects it says in which one it takes part
(:class:`Notice`); so does whoever hears from a later one. A node that hears of an earlier one sends :class:`NewsPiece`
after piece what it needs to follow: the state of a node that acts by a quorum disk, or a snapshot of the log that is
replicated among the nodes.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from clussvc.model.ids import NodeId
from clussvc.model.tags import tagged

CHUNK_BYTES = 1024 * 1024
CHUNKS_MAX = 257
"""An image of the configuration is at most 256 MiB long."""


@tagged("Notice")
@dataclass(frozen=True, slots=True, kw_only=True)
class GenerationNotice:
    """In the log of which generation the sender takes part."""

    generation: int


@tagged("NewsPiece")
@dataclass(frozen=True, slots=True, kw_only=True)
class StateChunk:
    """A part of what a node needs that takes part in an earlier log; ``total`` parts make it whole."""

    generation: int
    index: int
    """What it has of the log; with a snapshot, what is in that."""
    snapshot: bool
    """It is a snapshot of the log that is replicated among the nodes; else the configuration."""
    number: int
    total: int
    data: bytes


def split_state(*, generation: int, index: int, snapshot: bool, data: bytes) -> list[StateChunk]:
    """The news in parts that fit into frames."""
    total = max(1, -(-len(data) // CHUNK_BYTES))
    assert total <= CHUNKS_MAX, f"news of {len(data)} bytes"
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
    """Puts parts together. From each sender one text is under way; whatever does not follow drops it."""

    _parts: dict[NodeId, list[StateChunk]] = field(default_factory=dict)

    def add(self, sender: NodeId, chunk: StateChunk) -> bytes | None:
        """The whole, if this was the last part of it."""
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
        """The connection to a node is gone."""
        self._parts.pop(sender, None)
