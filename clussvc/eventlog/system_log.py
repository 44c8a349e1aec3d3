"""Events for the log of the machine, under the source and the numbers that the original has. Nobody waits for it."""

from __future__ import annotations

import contextlib
import socket
from typing import Final

from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.text import harmless

SOURCE: Final = "ClusSvc"
SOCKETS: Final = {"journald": "/run/systemd/journal/socket", "syslog": "/dev/log"}
DAEMON: Final = 3
PRIORITIES: Final = {Severity.INFORMATION: 6, Severity.WARNING: 4, Severity.ERROR: 3}


def to_system_log(kind: str, record: Record, cursor: int) -> None:
    """``kind`` is one of SOCKETS. What it does not take at once is lost there; the history has it."""
    message, priority = harmless(record.message, keep=""), PRIORITIES[record.severity]
    fields = {
        "MESSAGE": message,
        "PRIORITY": priority,
        "SYSLOG_IDENTIFIER": SOURCE,
        "SYSLOG_FACILITY": DAEMON,
        "EVENT_ID": record.event_id,
        "EVENT": record.name,
        "EVENT_OBJECT": harmless(record.object, keep=""),
        "EVENT_CURSOR": cursor,
    }
    said = "".join(f"{name}={value}\n" for name, value in fields.items())
    if kind == "syslog":
        said = f"<{8 * DAEMON + priority}>{SOURCE}: [{record.event_id}] {record.name}: {message}"
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as way:
        way.sendto(said.encode(), socket.MSG_DONTWAIT, SOCKETS[kind])
