"""Length-prefixed framing for byte streams: a four-byte big-endian length, followed by that many bytes of body.

The node transport, the resource monitor protocol and the quorum type protocol all use it, each with its own size limit
and body format.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from typing import Final

LENGTH: Final = struct.Struct(">I")


class FrameTooLongError(Exception):
    """The peer announced a body above the limit. The connection must be closed."""

    def __init__(self, length: int, bytes_max: int) -> None:
        super().__init__(f"it announced a message of {length} bytes; at most {bytes_max} are allowed")
        self.length = length


def frame(body: bytes) -> bytes:
    """Return ``body`` with its length prefix."""
    return LENGTH.pack(len(body)) + body


def read_frame(receive: Callable[[int], bytes], bytes_max: int) -> bytes:
    """Read one frame and return its body. ``receive(count)`` must return exactly ``count`` bytes or raise.

    Raises FrameTooLongError before any of the body is read.
    """
    return receive(_body_length(receive(LENGTH.size), bytes_max))


class FrameSplitter:
    """Splits a stream that arrives in arbitrary chunks into frame bodies. It buffers at most one incomplete frame."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._buffer = bytearray()

    @property
    def is_empty(self) -> bool:
        """Whether no incomplete frame is buffered."""
        return not self._buffer

    def peek(self, count: int) -> bytes:
        """Return up to ``count`` bytes from the start of the incomplete frame's body."""
        return bytes(self._buffer[LENGTH.size : LENGTH.size + count])

    def feed(self, chunk: bytes) -> Iterator[bytes]:
        """Yield the bodies that ``chunk`` completes, in order. Raises FrameTooLongError."""
        self._buffer += chunk
        while len(self._buffer) >= LENGTH.size:
            end = LENGTH.size + _body_length(self._buffer, self._bytes_max)
            if len(self._buffer) < end:
                return
            body = bytes(self._buffer[LENGTH.size : end])
            del self._buffer[:end]
            yield body


def _body_length(data: bytes | bytearray, bytes_max: int) -> int:
    length: int = LENGTH.unpack_from(data)[0]
    if length > bytes_max:
        raise FrameTooLongError(length, bytes_max)
    return length
