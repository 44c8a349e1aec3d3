"""The far end of the connection to the service: commands come in, reports go out, and its end is noticed."""

from __future__ import annotations

import select
import selectors
import socket
from collections import deque
from collections.abc import Callable
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import MonitorCommand, MonitorReport, ResourceLogged
from clussvc.resources.monitor.loop import MainLoop
from clussvc.resources.monitor.protocol import FrameReader, Ping, Pong, command_codec, report_codec

OUTBOX_MAX: Final = 20_000
"""Reports that wait for a service that does not read; beyond it the service counts as gone."""
OUTBOX_LOGS_MAX: Final = 1_000
"""Log lines are dropped when so many reports wait."""


class ServiceLink:
    """Used by the main loop alone, and never waits."""

    def __init__(
        self,
        connection: socket.socket,
        loop: MainLoop,
        *,
        obey: Callable[[MonitorCommand], None],
        lost: Callable[[str], None],
    ) -> None:
        """``lost(why)`` is called once, when there is nobody any more who commands."""
        connection.setblocking(False)
        self._connection = connection
        self._selector = loop.selector
        self._obey = obey
        self._lost = lost
        self._frames = FrameReader()
        self._commands = command_codec()
        self._reports = report_codec()
        self._outbox: deque[bytes] = deque()
        self.gone = False
        self.died = False
        """The service let go of the connection altogether, which one that lives and wants this monitor to end does not:
        it still reads."""

    def start(self) -> None:
        """Begin to listen."""
        self._selector.register(self._connection, selectors.EVENT_READ, self._on_connection)

    def report(self, report: MonitorReport) -> None:
        """Tell the service."""
        if isinstance(report, ResourceLogged) and len(self._outbox) >= OUTBOX_LOGS_MAX:
            return
        self._send(self._reports.encode(report))

    def _on_connection(self) -> None:
        self._flush()
        try:
            chunk = self._connection.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            chunk = b""
        if not chunk:
            self._lose("the service closed the connection or died")
            return
        try:
            for body in self._frames.feed(chunk):
                message = self._commands.decode(body)
                if isinstance(message, Ping):
                    self._send(self._reports.encode(Pong(number=message.number)))
                else:
                    self._obey(message)
        except ClusterError as error:
            self._lose(error.message)

    def _send(self, frame: bytes) -> None:
        if self.gone:
            return
        if len(self._outbox) >= OUTBOX_MAX:
            self._lose("the service does not read its reports")
            return
        self._outbox.append(frame)
        self._flush()

    def _flush(self) -> None:
        while self._outbox:
            try:
                sent = self._connection.send(self._outbox[0])
            except BlockingIOError:
                break
            except OSError:
                # Reading will tell that the service is gone; what it left unread before is still worth obeying.
                self._outbox.clear()
                break
            if sent < len(self._outbox[0]):
                self._outbox[0] = self._outbox[0][sent:]
                break
            self._outbox.popleft()
        if not self.gone:
            events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self._outbox else 0)
            if self._selector.get_key(self._connection).events != events:
                self._selector.modify(self._connection, events, self._on_connection)

    def _lose(self, why: str) -> None:
        if self.gone:
            return
        self.gone = True
        self.died = _hung_up(self._connection)
        self._outbox.clear()
        self._selector.unregister(self._connection)
        self._connection.close()
        self._lost(why)


def _hung_up(connection: socket.socket) -> bool:
    poller = select.poll()
    poller.register(connection, 0)
    return any(events & select.POLLHUP for _, events in poller.poll(0))
