"""The monitor's end of the connection to the service: receives commands, sends reports, and detects disconnection."""

from __future__ import annotations

import contextlib
import select
import selectors
import socket
import sys
from collections import deque
from collections.abc import Callable
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import MonitorCommand, MonitorReport, ResourceLogged, ResourceReported
from clussvc.model.states import ResourceState
from clussvc.monitor.calls.timeouts import NEVER_MS
from clussvc.monitor.main_loop import MainLoop
from clussvc.plugin.monitor_link.protocol import FrameReader, Ping, Pong, command_codec, report_codec, send_queued
from clussvc.system.syscalls import monotonic_ms

OUTBOX_MAX: Final = 20_000
"""Maximum number of unread reports; beyond it the service counts as gone."""
OUTBOX_LOGS_MAX: Final = 1_000
"""Log lines are dropped while this many reports are queued."""
BATCH_MS: Final = 100
"""How long state reports are collected while many resources start or stop. Each batch costs the service a pass over the
group and a log entry.
"""


class ServiceLink:
    """Non-blocking connection to the service. Used only by the main loop."""

    def __init__(
        self,
        connection: socket.socket,
        loop: MainLoop,
        *,
        on_command: Callable[[MonitorCommand], None],
        on_lost: Callable[[str], None],
    ) -> None:
        """``on_lost(why)`` is called once, when the connection to the service is lost."""
        connection.setblocking(False)
        self._connection = connection
        self._selector = loop.selector
        self._on_command = on_command
        self._on_lost = on_lost
        self._frames = FrameReader()
        self._commands = command_codec()
        self._reports = report_codec()
        self._outbox: deque[bytes] = deque()
        self._batch: list[bytes] = []
        self.batch_due_ms = NEVER_MS
        self.gone = False
        self.died = False
        """True if the service closed the connection in both directions, and so has died. A live service that stops this
        monitor closes only its sending side.
        """

    def start(self) -> None:
        """Start reading commands."""
        self._selector.register(self._connection, selectors.EVENT_READ, self._on_connection)

    def report(self, report: MonitorReport) -> None:
        """Send a report to the service."""
        if isinstance(report, ResourceLogged) and len(self._outbox) >= OUTBOX_LOGS_MAX:
            return
        frame = self._reports.encode(report)
        if isinstance(report, ResourceReported) and report.state is not ResourceState.FAILED:
            self._batch.append(frame)
            self.batch_due_ms = min(self.batch_due_ms, monotonic_ms() + BATCH_MS)
        else:
            self._send(frame)

    def send_batch(self, *, expects_more: bool) -> None:
        """Send the collected state reports, unless they can wait for more. Any other message takes them along."""
        if self._batch and (not expects_more or monotonic_ms() >= self.batch_due_ms):
            self._send(b"")

    def _on_connection(self) -> None:
        self._flush()
        try:
            chunk = self._connection.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            chunk = b""
        if not chunk:
            self._disconnect("the service closed the connection or died")
            return
        try:
            for body in self._frames.feed(chunk):
                message = self._commands.decode(body)
                if isinstance(message, Ping):
                    self._send(self._reports.encode(Pong(number=message.number)))
                else:
                    self._on_command(message)
        except ClusterError as error:
            self._give_up(error.message)

    def _send(self, frame: bytes) -> None:
        frame, self._batch, self.batch_due_ms = b"".join([*self._batch, frame]), [], NEVER_MS
        if self.gone:
            return
        if len(self._outbox) >= OUTBOX_MAX:
            self._give_up("the service does not read its reports")
            return
        self._outbox.append(frame)
        self._flush()

    def _flush(self) -> None:
        send_queued(self._connection, self._outbox)
        if not self.gone:
            events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self._outbox else 0)
            if self._selector.get_key(self._connection).events != events:
                self._selector.modify(self._connection, events, self._on_connection)

    def _give_up(self, reason: str) -> None:
        """Disconnect from a service that is alive. It can learn the reason only from this process's output."""
        self._disconnect(reason)
        # The termination has begun by now, so a disk that hangs does not delay it.
        with contextlib.suppress(OSError):
            print(f"the resource monitor has closed its connection: {reason}", file=sys.stderr, flush=True)

    def _disconnect(self, reason: str) -> None:
        if self.gone:
            return
        self.gone = True
        self.died = _hung_up(self._connection)
        self._outbox.clear()
        self._selector.unregister(self._connection)
        self._connection.close()
        self._on_lost(reason)


def _hung_up(connection: socket.socket) -> bool:
    poller = select.poll()
    poller.register(connection, 0)
    return any(events & select.POLLHUP for _, events in poller.poll(0))
