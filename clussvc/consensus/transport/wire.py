"""Frames between nodes. The body of each frame (:mod:`clussvc.system.framing`) is one byte for its kind, then the
payload.

Malformed input raises only :class:`ClusterError`. The heartbeat datagram is described in
``clussvc/system/native/heartbeat_core.h``.
"""

from __future__ import annotations

from enum import IntEnum, unique

from clussvc.model.errors import ClusterError
from clussvc.system.framing import FrameSplitter, FrameTooLongError, frame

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
    connection.
    """
    NODE_QUERY = 11
    """A query about a node or its reply, also on a separate connection; see clussvc.service.queries.node_query."""
    CONNECTIONS = 12
    """Part of a list of client connections or its reply, on a separate connection;
    see clussvc.groups.connections.replication.
    """


ANONYMOUS_KINDS = frozenset((FrameKind.AUTHORITY_REQUEST, FrameKind.JOIN_REQUEST))


def encode_frame(kind: FrameKind, payload: bytes) -> bytes:
    """Encode one frame. The payload must be shorter than FRAME_BYTES_MAX."""
    assert len(payload) < FRAME_BYTES_MAX, len(payload)
    return frame(bytes((kind,)) + payload)


class FrameDecoder:
    """Splits a byte stream into frames."""

    def __init__(self, *, bytes_max: int = FRAME_BYTES_MAX) -> None:
        self._bytes_max = bytes_max
        self._splitter = FrameSplitter(bytes_max)

    def feed(self, data: bytes) -> list[tuple[FrameKind, bytes]]:
        """Add received bytes and return the completed frames.

        Raises ClusterError(``malformed-frame``) if a frame is too long, empty or of unknown kind. The connection must
        then be closed, because the start of the next frame is unknown.
        """
        try:
            frames = [(self._kind_of(body), body[1:]) for body in self._splitter.feed(data)]
        except FrameTooLongError as error:
            raise self._bad_length(error.length) from error
        if start := self._splitter.peek(1):
            # Reject an unknown kind right away, without waiting for the rest of the frame.
            self._kind_of(start)
        return frames

    def _kind_of(self, body: bytes) -> FrameKind:
        if not body:
            raise self._bad_length(0)
        try:
            return FrameKind(body[0])
        except ValueError:
            raise ClusterError("malformed-frame", f"a frame of unknown kind {body[0]}", remote=True) from None

    def _bad_length(self, length: int) -> ClusterError:
        return ClusterError("malformed-frame", f"a frame of {length} bytes (limit {self._bytes_max})", remote=True)
