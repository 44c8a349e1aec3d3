"""Events for journald or syslog, with the source name and event ids of MSCS. Sending never blocks."""

from __future__ import annotations

import contextlib
import socket
from typing import Final

from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.user_input.text import sanitize

SOURCE: Final = "ClusSvc"
SOCKETS: Final = {"journald": "/run/systemd/journal/socket", "syslog": "/dev/log"}
DAEMON: Final = 3
PRIORITIES: Final = {Severity.INFORMATION: 6, Severity.WARNING: 4, Severity.ERROR: 3}


def to_system_log(kind: str, record: Record, cursor: int) -> None:
    """Send an event to the log ``kind``, one of SOCKETS. If it is not accepted at once it is dropped; the event history
    still has it.
    """
    message, priority = sanitize(record.message, keep=""), PRIORITIES[record.severity]
    fields = {
        "MESSAGE": message,
        "PRIORITY": priority,
        "SYSLOG_IDENTIFIER": SOURCE,
        "SYSLOG_FACILITY": DAEMON,
        "EVENT_ID": record.event_id,
        "EVENT": record.name,
        "EVENT_OBJECT": sanitize(record.object, keep=""),
        "EVENT_CURSOR": cursor,
    }
    payload = "".join(f"{name}={value}\n" for name, value in fields.items())
    if kind == "syslog":
        payload = f"<{8 * DAEMON + priority}>{SOURCE}: [{record.event_id}] {record.name}: {message}"
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendto(payload.encode(), socket.MSG_DONTWAIT, SOCKETS[kind])
