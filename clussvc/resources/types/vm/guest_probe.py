"""Guest health probe: the policy for a guest that does not answer at its Probe address, and reboot detection."""

from __future__ import annotations

import contextlib
import json
import socket
from enum import Enum, auto
from pathlib import Path
from typing import Final

from clussvc.resources.types.vm.qmp import LINE_BYTES_MAX, open_session

EVENT_SOCKET: Final = "events.sock"
RESETS_MAX: Final = 3
"""Maximum number of reboots that restart the timeout during one outage, so that a guest in a boot loop fails
eventually.
"""


class ProbeAction(Enum):
    """The reaction to a failed probe."""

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

    def failed(self, now_ms: int, *, was_reset: bool, timeout_ms: int, shutdown_ms: int) -> ProbeAction:
        """Record a failed probe. ``was_reset`` is whether the guest has rebooted since the previous probe."""
        if self._shutdown_since_ms is not None:
            return ProbeAction.FAIL if now_ms - self._shutdown_since_ms >= shutdown_ms else ProbeAction.SHUT_DOWN
        if self._since_ms is None:
            self._since_ms = now_ms
            return ProbeAction.WARN
        if was_reset and self._resets < RESETS_MAX:
            self._since_ms, self._resets = now_ms, self._resets + 1
        if now_ms - self._since_ms < timeout_ms:
            return ProbeAction.WAIT
        self._shutdown_since_ms = now_ms
        return ProbeAction.SHUT_DOWN


class ResetWatch:
    """A QMP connection that stays open, because QEMU reports a reboot only as an event. Raises OSError."""

    def __init__(self, directory: Path) -> None:
        self._socket: socket.socket = open_session(directory, EVENT_SOCKET)
        self._socket.setblocking(False)
        self._partial = b""

    def was_reset(self) -> bool:
        """Return whether the guest has rebooted since the previous call."""
        with contextlib.suppress(OSError):
            self._partial += self._socket.recv(LINE_BYTES_MAX)
        *lines, self._partial = self._partial.split(b"\n")
        return any(json.loads(line).get("event") == "RESET" for line in lines)

    def close(self) -> None:
        """Close the connection."""
        self._socket.close()
