"""Service log: structured logging as text or JSON, to standard error and to a size-limited file with log rotation.

Each event is one line. All code logs with ``structlog.get_logger()``, and :func:`configure` sets the destination once
per process. Messages that libraries send through the standard ``logging`` module go there too.

The calling thread formats a line and a separate thread writes it, so a slow disk never delays the core, on whose timing
the leases depend. If the writer falls more than LINES_WAITING_MAX lines behind, further lines are dropped and their
number is logged. A ``critical`` line waits briefly until it is written, since the process usually exits afterwards.

When the file would exceed its size, it is renamed to ``NAME.1``, replacing the previous one. That gives two files of 8
MiB, the size of the MSCS cluster log. Times are UTC.
"""

from __future__ import annotations

import contextlib
import errno
import json
import logging
import os
import re
import sys
import threading
import time
from collections import deque
from collections.abc import Mapping
from pathlib import Path
from typing import Any, BinaryIO, Final, Literal

import structlog
from structlog.typing import EventDict, WrappedLogger

from clussvc.model.errors import ClusterError
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.model.security.redaction import STRUCTURAL_FIELDS, USER_TEXT
from clussvc.model.service_log.lines import stamp
from clussvc.model.service_log.search import LOG_LEVELS
from clussvc.system import masking

FILE_BYTES_MAX: Final = 8 * 1024 * 1024
"""Size limit of one log file. There are at most two."""
LINES_WAITING_MAX: Final = 10_000
"""Maximum number of lines queued for the writer."""
VALUE_CHARS_MAX: Final = 4_096
"""Maximum length of one field. Longer values are cut, and their length is noted."""
LINE_BYTES_MAX: Final = 32 * 1024
"""Maximum length of a line."""
CRITICAL_WAIT_S: Final = 2.0
"""How long a critical line waits to be written."""

LEVELS: Final = LOG_LEVELS
LogFormat = Literal["text", "json"]

_SEVERITY_LEVELS: Final = {
    Severity.INFORMATION: logging.INFO,
    Severity.WARNING: logging.WARNING,
    Severity.ERROR: logging.ERROR,
}
_PLAIN: Final = re.compile(r"[\w.:/@+-]+\Z", re.ASCII)


class CappedFile:
    """An append-only log file that is rotated to one predecessor."""

    def __init__(self, path: Path, *, max_bytes: int = FILE_BYTES_MAX) -> None:
        """Open the file for appending, readable for its owner and group. Raises OSError."""
        self._path = path
        self.max_bytes = max_bytes
        self._file: BinaryIO | None = None
        self._reopen()

    def write(self, line: bytes) -> None:
        """Append whole lines. Raises OSError; the next call then reopens the file."""
        try:
            file = self._file or self._reopen()
            if self._size and self._size + len(line) > self.max_bytes:
                file.close()
                self._file = None
                self._path.replace(self._path.with_name(self._path.name + ".1"))
                file = self._reopen()
            if file.write(line) != len(line):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._size += len(line)
        except OSError:
            self.close()
            raise

    def has_room(self, count: int) -> bool:
        """Return whether that many bytes can be written without a rotation."""
        return self._size + count <= self.max_bytes

    def close(self) -> None:
        """Close the file."""
        file, self._file = self._file, None
        if file is not None:
            file.close()

    def _reopen(self) -> BinaryIO:
        descriptor = os.open(self._path, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
        self._file = open(descriptor, "ab", buffering=0)  # noqa: SIM115 - open as long as the log
        self._size = os.fstat(descriptor).st_size
        if self._size and os.pread(descriptor, 1, self._size - 1) != b"\n":
            with contextlib.suppress(OSError):  # A power cut or a full disk has torn the last line.
                self._size += self._file.write(b"\n")
        return self._file


class LogWriter:
    """The writer thread and its bounded queue."""

    def __init__(self, file: CappedFile | None, stream: BinaryIO | None, form: LogFormat) -> None:
        self._form = form
        self._file = file
        self._stream = stream
        self._lines: deque[bytes] = deque()
        self._changed = threading.Condition()
        self._writing = False
        self._closing = False
        self._dropped = 0
        self.lines_lost = 0
        """Number of lines that were dropped or could not be written to the file."""
        self._thread = threading.Thread(target=self._run, name="log-writer", daemon=True)
        self._thread.start()

    def put(self, line: bytes) -> None:
        """Queue a line; never blocks."""
        with self._changed:
            if len(self._lines) >= LINES_WAITING_MAX or self._closing:
                self._dropped += 1
                self.lines_lost += 1
                return
            self._lines.append(line)
            self._changed.notify_all()

    def flush(self, timeout_s: float) -> bool:
        """Wait until all queued lines are written. Returns False on timeout."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._lines and not self._writing, timeout_s)

    def close(self, timeout_s: float = 5.0) -> None:
        """Write the queued lines and close the file, waiting at most ``timeout_s`` for a hung disk."""
        with self._changed:
            self._closing = True
            self._changed.notify_all()
        self._thread.join(timeout_s)

    def _run(self) -> None:
        while True:
            with self._changed:
                self._writing = False
                self._changed.notify_all()
                self._changed.wait_for(lambda: self._lines or self._closing)
                if not self._lines:
                    break
                lines = list(self._lines)
                self._lines.clear()
                self._writing = True
                dropped, self._dropped = self._dropped, 0
            if dropped:
                lines.append(_dropped_line(dropped, self._form))
            joined = b"".join(lines)
            # The file is rotated between lines.
            for data in [joined] if self._file is None or self._file.has_room(len(joined)) else lines:
                self._write(data)
        if self._file is not None:
            self._file.close()

    def _write(self, line: bytes) -> None:
        # An unwritable log must not stop a working service. Lost lines are only counted.
        if self._stream is not None:
            try:
                self._stream.write(line)
                self._stream.flush()
            except OSError, ValueError:
                self._stream = None
        if self._file is not None:
            try:
                self._file.write(line)
            except OSError:
                self.lines_lost += line.count(b"\n")


class ServiceLog:
    """The configured log of this process, as returned by :func:`configure`."""

    def __init__(self, writer: LogWriter) -> None:
        self._writer = writer
        self._libraries = _StdlibBridge()

    @property
    def lines_lost(self) -> int:
        """Number of lines that were never written."""
        return self._writer.lines_lost

    def flush(self, timeout_s: float = CRITICAL_WAIT_S) -> bool:
        """Wait until all lines so far are written. Returns False on timeout."""
        return self._writer.flush(timeout_s)

    def attach_libraries(self) -> None:
        """Forward what libraries log at warning level and above."""
        logging.getLogger().addHandler(self._libraries)

    def close(self) -> None:
        """Write the queued lines. Later lines go to structlog's default destination."""
        logging.getLogger().removeHandler(self._libraries)
        structlog.reset_defaults()
        _configured.clear()
        _loggers.clear()
        masking.redact_with(None)
        self._writer.close()


def configure(
    path: Path | None,
    *,
    level: str = "info",
    form: LogFormat = "text",
    stream: BinaryIO | None = None,
    fields: Mapping[str, str] | None = None,
    max_bytes: int = FILE_BYTES_MAX,
) -> ServiceLog:
    """Send all logging of this process to a file (unless None) and to a stream (standard error by default).

    ``level`` is one of LEVELS. ``fields``, such as the node name, appear in every line. Raises ClusterError:
    ``log-unusable``, ``unknown-log-level``.
    """
    if level not in LEVELS:
        raise ClusterError("unknown-log-level", f"there is no log level {level!r}; choose one of {', '.join(LEVELS)}")
    try:
        file = CappedFile(path, max_bytes=max_bytes) if path is not None else None
    except OSError as error:
        raise ClusterError(
            "log-unusable",
            f"the log file {path} cannot be opened: {error.strerror}; make sure that its directory exists and that "
            "the service may write to it",
        ) from error
    writer = LogWriter(file, stream if stream is not None else sys.stderr.buffer, form)
    given = dict(fields or {})

    def add_fields(_logger: WrappedLogger, _method: str, line: EventDict) -> EventDict:
        return {**given, **line}

    structlog.configure(
        processors=[
            add_fields,
            structlog.processors.add_log_level,
            _stamped,
            structlog.processors.format_exc_info,
            _redacted,
            _RENDERERS[form],
        ],
        wrapper_class=structlog.make_filtering_bound_logger(level),
        logger_factory=lambda *_: _Lines(writer),
        cache_logger_on_first_use=False,
    )
    _configured[:] = [(level, file, max_bytes)]
    _loggers[:] = [structlog.get_logger().bind()]
    service_log = ServiceLog(writer)
    service_log.attach_libraries()
    return service_log


def adjust(level: str | None, max_bytes: int) -> None:
    """Change the level and the file size at run time. None and 0 restore the initial values."""
    for first_level, file, first_bytes in _configured:
        structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(level or first_level))
        _loggers[:] = [structlog.get_logger().bind()]
        if file is not None:
            file.max_bytes = max_bytes or first_bytes


def _stamped(logger: WrappedLogger, method: str, line: EventDict) -> EventDict:
    return line if "logged" in line and "at" in line else _STAMP(logger, method, line)


def _redacted(_logger: WrappedLogger, _method: str, line: EventDict) -> EventDict:
    redactor = masking.redactor()
    clean = redactor.by_pattern if line.get(USER_TEXT) else redactor.redact
    return {
        name: value if name in STRUCTURAL_FIELDS or isinstance(value, int | float | None) else clean(str(value))
        for name, value in line.items()
    }


_configured: list[tuple[str, CappedFile | None, int]] = []
_loggers: list[Any] = []
"""The logger for cluster events, once configured. ``get_logger`` would assemble a new one for every line."""

LATE_EVENT_MS: Final = 10_000
"""An event that is logged later than this after it occurred gets a ``happened`` field."""


def record_to_log(record: Record, *, cursor: int = 0, at_ms: int = 0, was_missed: bool = False) -> None:
    """Write a cluster event to the service log under its dotted name. ``at_ms`` is its wall time, or 0 for now.

    The line of an event that ``was_missed`` by this node has the event's time, and the present one in ``logged``.
    """
    event_fields: dict[str, Any] = {"message": record.message, record.kind: record.object}
    if record.node and record.kind != "node":
        event_fields["node"] = record.node
    if record.because:
        event_fields["because"] = record.because
    if record.event_id:
        event_fields["event_id"] = record.event_id
    if record.author.why:
        event_fields[USER_TEXT] = True
    if cursor:
        event_fields["cursor"] = cursor
    if at_ms and was_missed:
        event_fields["at"] = f"{stamp(at_ms)}000Z"
        event_fields["logged"] = f"{stamp(time.time_ns() // 1_000_000)}Z"
    elif at_ms and time.time_ns() // 1_000_000 - at_ms > LATE_EVENT_MS:
        event_fields["happened"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at_ms // 1000))
    (_loggers[0] if _loggers else structlog.get_logger()).log(
        _SEVERITY_LEVELS[record.severity], record.name, **event_fields
    )


# --- Formatting -------------------------------------------------------------------------------------------------------


class _Lines:
    """The final logger of structlog's chain, which passes lines of every level to the writer."""

    def __init__(self, writer: LogWriter) -> None:
        self._writer = writer

    def msg(self, line: str) -> None:
        data = line.encode("utf-8", "backslashreplace")
        if len(data) >= LINE_BYTES_MAX:
            data = data[: LINE_BYTES_MAX - 4].decode("utf-8", "ignore").encode() + b"..."
        self._writer.put(data + b"\n")

    debug = info = warning = error = msg

    def critical(self, line: str) -> None:
        self.msg(line)
        self._writer.flush(CRITICAL_WAIT_S)

    fatal = critical


class _StdlibBridge(logging.Handler):
    """Forwards records of the standard ``logging`` module to structlog."""

    def __init__(self) -> None:
        super().__init__(logging.WARNING)

    def emit(self, record: logging.LogRecord) -> None:
        """Log one line with the name of the library's logger."""
        try:
            message = record.getMessage()
        except TypeError, ValueError:  # The library's format string does not match its arguments.
            message = str(record.msg)
        known = record.levelname.lower()
        level = getattr(logging, record.levelname) if known in LEVELS else logging.WARNING
        # Never critical: only the service itself knows when it is about to exit.
        level = min(level, logging.ERROR)
        extra = {"exc_info": record.exc_info} if record.exc_info else {}
        structlog.get_logger().log(level, "library.said", library=record.name, message=message, **extra)


def _bounded(value: object) -> object:
    if value is None or isinstance(value, (bool, int, float)):
        return value
    text = value if isinstance(value, str) else str(value)
    if len(text) > VALUE_CHARS_MAX:
        return f"{text[:VALUE_CHARS_MAX]}... ({len(text)} characters)"
    return text


def _render_json(_logger: WrappedLogger, _method: str, line: EventDict) -> str:
    return json.dumps({name: _bounded(value) for name, value in line.items()})


def _render_text(_logger: WrappedLogger, _method: str, line: EventDict) -> str:
    """Format time, level and event, followed by ``name=value`` pairs.

    A value that is not a single plain word is quoted, so external text cannot imitate another line or field.
    """
    head = f"{line.pop('at')} {line.pop('level'):<8} {_quoted(line.pop('event', ''))}"
    return " ".join([head, *(f"{_quoted(name)}={_quoted(value)}" for name, value in line.items())])


def _quoted(value: object) -> str:
    text = str(_bounded(value))
    if _PLAIN.match(text):
        return text
    return json.dumps(text, ensure_ascii=not text.isprintable())


def _dropped_line(dropped: int, form: LogFormat) -> bytes:
    line: EventDict = {"level": "warning", "event": "log.lines_dropped", "count": dropped}
    line["because"] = "lines were logged faster than they could be written"
    return _RENDERERS[form](None, "", _STAMP(None, "", line)).encode() + b"\n"


_STAMP: Final = structlog.processors.TimeStamper(fmt="iso", utc=True, key="at")
_RENDERERS: Final = {"text": _render_text, "json": _render_json}
