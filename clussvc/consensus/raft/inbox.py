"""Bounded queue of received frames that wait for the node's next step.

There is no backpressure on the sender: a full queue drops frames (load shedding).
"""

from __future__ import annotations

from collections import deque


class FrameQueue:
    """A frame queue that drops and counts frames beyond its limits. Peers retransmit what matters."""

    def __init__(self, *, frames_max: int, bytes_max: int) -> None:
        self._frames_max = frames_max
        self._bytes_max = bytes_max
        self._frames: deque[tuple[int, bytes]] = deque()
        self._bytes = 0
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._frames)

    def put(self, sender: int, frame: bytes) -> None:
        """Queue a frame if there is room."""
        if len(self._frames) >= self._frames_max or self._bytes + len(frame) > self._bytes_max:
            self.dropped += 1
            return
        self._frames.append((sender, frame))
        self._bytes += len(frame)

    def take(self) -> tuple[int, bytes]:
        """Remove the oldest frame and return its sender and the frame."""
        sender, frame = self._frames.popleft()
        self._bytes -= len(frame)
        return sender, frame

    def clear(self) -> None:
        """Discard all frames."""
        self._frames.clear()
        self._bytes = 0
