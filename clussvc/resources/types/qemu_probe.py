"""The policy for a guest that does not answer at its Probe address, and the detection of its reboots."""

from __future__ import annotations

import contextlib
import json
import socket
from enum import Enum, auto
from pathlib import Path
from typing import Final

from clussvc.resources.types.qemu_talk import LINE_BYTES_MAX, connected

EVENT_SOCKET: Final = "events.sock"
RESETS_MAX: Final = 3
"""How often a reboot restarts the timeout during one outage. A guest in a boot loop must fail eventually."""


class Verdict(Enum):
    """What to do about a probe that has failed."""

    WARN = auto()
    WAIT = auto()
    SHUT_DOWN = auto()
    FAIL = auto()


class ProbeOutage:
    """One period during which the probe fails."""

    def __init__(self) -> None:
        self._since_ms: int | None = None
        self._shutdown_since_ms: int | None = None
        self._resets = 0

    @property
    def shutting_down(self) -> bool:
        """Whether the timeout has passed and the guest was asked to shut down."""
        return self._shutdown_since_ms is not None

    def failed(self, now_ms: int, *, was_reset: bool, timeout_ms: int, shutdown_ms: int) -> Verdict:
        """Record a failed probe. ``was_reset`` is whether the guest has rebooted since the previous probe."""
        if self._shutdown_since_ms is not None:
            return Verdict.FAIL if now_ms - self._shutdown_since_ms >= shutdown_ms else Verdict.SHUT_DOWN
        if self._since_ms is None:
            self._since_ms = now_ms
            return Verdict.WARN
        if was_reset and self._resets < RESETS_MAX:
            self._since_ms, self._resets = now_ms, self._resets + 1
        if now_ms - self._since_ms < timeout_ms:
            return Verdict.WAIT
        self._shutdown_since_ms = now_ms
        return Verdict.SHUT_DOWN


class ResetWatch:
    """A QMP connection that stays open, because QEMU reports a reboot only as an event. Raises OSError."""

    def __init__(self, folder: Path) -> None:
        self._socket: socket.socket = connected(folder, EVENT_SOCKET)
        self._socket.setblocking(False)
        self._partial = b""

    def was_reset(self) -> bool:
        """Whether the guest has rebooted since the previous call."""
        with contextlib.suppress(OSError):
            self._partial += self._socket.recv(LINE_BYTES_MAX)
        *lines, self._partial = self._partial.split(b"\n")
        return any(json.loads(line).get("event") == "RESET" for line in lines)

    def close(self) -> None:
        """Close the connection."""
        self._socket.close()
