"""The journal of a systemd unit, read with journalctl. A position is a cursor of the journal."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from typing import Any, Final

from clussvc.model.service_log.resource_logs import LogEntry
from clussvc.plugin import masking

TIMEOUT_S: Final = 10
ENTRY_BYTES_MAX: Final = 1 << 20
"""Larger entries are skipped."""
_COMMAND: Final = ("journalctl", "--no-pager", "--quiet", "--all", "--output=json", "--output-fields=MESSAGE")


class UnitJournal:
    """What a unit has logged, and what systemd has logged about it."""

    def __init__(self, unit: str) -> None:
        self._unit = unit

    def backwards(self) -> Iterator[LogEntry]:
        """Yield the entries from the newest to the oldest. Raises OSError."""
        return self._read("--reverse")

    def after(self, position: str, since_ms: int) -> Iterator[LogEntry]:
        """Yield the entries after a position, or without one those since that time. Raises OSError."""
        if position:
            # With a filter, --after-cursor of systemd before 255 can skip an entry.
            return (entry for entry in self._read(f"--cursor={position}") if entry.position != position)
        return self._read(f"--since=@{since_ms / 1000:.3f}") if since_ms > 0 else self._read()

    def _read(self, *options: str) -> Iterator[LogEntry]:
        argv = ["timeout", str(TIMEOUT_S), *_COMMAND, f"--unit={self._unit}", *options]
        with subprocess.Popen(
            argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        ) as reader:
            assert reader.stdout is not None
            complaint = ""
            try:
                while line := reader.stdout.readline(ENTRY_BYTES_MAX):
                    try:
                        entry = _entry(json.loads(line))
                    except ValueError, KeyError, TypeError:
                        complaint = masking.head(line.decode(errors="replace"), 200).strip()
                    else:
                        yield entry
            except GeneratorExit:
                reader.terminate()
                raise
        if reader.returncode:
            raise OSError(f"journalctl ended with status {reader.returncode} {complaint}".strip())


def _entry(fields: dict[str, Any]) -> LogEntry:
    message = fields.get("MESSAGE") or ""
    if isinstance(message, list):  # The message has control characters or is not UTF-8.
        message = bytes(message).decode(errors="replace")
    return LogEntry(fields["__CURSOR"], int(fields["__REALTIME_TIMESTAMP"]) // 1000, "output", message)
