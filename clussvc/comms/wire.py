"""Frames between nodes: ``u32 length, u8 kind, payload``. The big-endian length covers kind and payload.

Malformed input raises only :class:`ClusterError`. The heartbeat datagram is described in
``clussvc/native/heartbeat_core.h``.
"""

from __future__ import annotations

import struct
from enum import IntEnum, unique

from clussvc.model.errors import ClusterError

FRAME_BYTES_MAX = 4 * 1024 * 1024
"""Maximum frame size between members."""

ANONYMOUS_FRAME_BYTES_MAX = 64 * 1024
"""Maximum frame size for a client without a certificate."""


@unique
class FrameKind(IntEnum):
    """The type of a frame."""

    RAFT = 1
    """A Raft message, if the Raft log is the cluster's first log."""
    AUTHORITY_REQUEST = 2
    """An anonymous request for the authority's certificate, to compare with the fingerprint in a join token."""
    AUTHORITY_REPLY = 3
    JOIN_REQUEST = 4
    JOIN_REPLY = 5
    DISK_LOG = 6
    """A quorum disk log message, if that is the cluster's first log."""
    LATER_LOG = 7
    """A message of a log that the cluster has switched to, prefixed with the quorum generation."""
    QUORUM = 8
    """A quorum change notice; see clussvc.quorum.change_notice."""
    FORCE = 9
    """A message between nodes that are forcing quorum; see clussvc.setup.forced_start."""
    ADDRESSES = 10
    """An address announcement or its reply; see clussvc.service.workers.address_announcer. It uses a separate
    connection, which releases before functional level 1 close.
    """
    NODE_QUERY = 11
    """A query about a node or its reply, also on a separate connection; see clussvc.service.queries.node_query."""


ANONYMOUS_KINDS = frozenset((FrameKind.AUTHORITY_REQUEST, FrameKind.JOIN_REQUEST))


def encode_frame(kind: FrameKind, payload: bytes) -> bytes:
    """Encode one frame. The payload must be shorter than FRAME_BYTES_MAX."""
    assert len(payload) < FRAME_BYTES_MAX, len(payload)
    return struct.pack(">IB", len(payload) + 1, kind) + payload


class FrameDecoder:
    """Splits a byte stream into frames."""

    def __init__(self, *, bytes_max: int = FRAME_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[tuple[FrameKind, bytes]]:
        """Add received bytes and return the completed frames.

        Raises ClusterError(``malformed-frame``) if a frame is too long, empty or of unknown kind. The connection must
        then be closed, because the start of the next frame is unknown.
        """
        self._buffer += data
        frames = []
        at = 0
        while len(self._buffer) - at >= 5:
            length, kind = struct.unpack_from(">IB", self._buffer, at)
            if not 1 <= length <= self._bytes_max:
                raise ClusterError(
                    "malformed-frame", f"a frame of {length} bytes (limit {self._bytes_max})", remote=True
                )
            if kind not in FrameKind.__members__.values():
                raise ClusterError("malformed-frame", f"a frame of unknown kind {kind}", remote=True)
            if len(self._buffer) - at < 4 + length:
                break
            frames.append((FrameKind(kind), bytes(self._buffer[at + 5 : at + 4 + length])))
            at += 4 + length
        del self._buffer[:at]
        return frames
