"""The files of PostgreSQL's logging collector, which RHEL and SUSE turn on. It takes over standard error."""

from __future__ import annotations

import contextlib
import csv
import json
import re
import time
from typing import Final

from clussvc.plugin import masking
from clussvc.resources.types.postgresql.server.data_directory import processes_in
from clussvc.system.guarded import GuardedPath

FLUSH_TIMEOUT_S: Final = 0.5
_INDEX: Final = "current_logfiles"
_INDEX_BYTES_MAX: Final = 4_096
_CSV_SEVERITY: Final = 11
_CSV_MESSAGE: Final = 13


def forget_files(data: GuardedPath) -> None:
    """Remove the index of the last run. A server that fails before it starts its collector would leave it."""
    with contextlib.suppress(OSError):
        (data / _INDEX).unlink()


def current_file(data: GuardedPath, user: str) -> GuardedPath | None:
    """Return the file that the collector writes, preferably in plain text, if it is under the user's control."""
    with contextlib.suppress(OSError), (data / _INDEX).open("rb") as index:
        text = index.read(_INDEX_BYTES_MAX).decode(errors="replace")
        first = re.match(r"\w+ ([^\n\0]+)", text)
        if first:
            path = data / first[1]
            path.require_controlled_by(user)
            return path if path.is_file() else None
    return None


def last_messages(data: GuardedPath, user: str, limit_bytes: int) -> str:
    """Return the end of the log of a server that has exited, as plain text; empty if it had no collector."""
    path = current_file(data, user)
    if path is None:
        return ""
    deadline_s = time.monotonic() + FLUSH_TIMEOUT_S
    try:
        # The collector outlives the server until it has written everything.
        while processes_in(data) and time.monotonic() < deadline_s:
            time.sleep(0.01)
        with path.open_chosen(user) as log:
            lines = masking.read_tail(log, limit_bytes).strip().splitlines()
    except OSError:
        return ""
    return "\n".join(_as_text(line, path.suffix) for line in lines)


def _as_text(line: str, suffix: str) -> str:
    with contextlib.suppress(ValueError, LookupError, TypeError, csv.Error):
        if suffix == ".json":
            entry = json.loads(line)
            return f"{entry['error_severity']}:  {entry['message']}"
        if suffix == ".csv":
            (fields,) = csv.reader([line])
            return f"{fields[_CSV_SEVERITY]}:  {fields[_CSV_MESSAGE]}"
    return line
