"""The values that the logs of resources consist of. docs/decisions/resource-types.md has the design."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

RESOURCE_LOG_TOPIC: Final = "resource-log"
LINE_BYTES_MAX: Final = 16 << 10
"""A longer line of output is split, and one of an external log is cut."""

LineKind = Literal["output", "info", "warning", "error", "cluster"]
"""``output`` was printed, ``cluster`` is a marker such as a change of state, and the others are from log calls."""


class LogEntry(NamedTuple):
    """A line that was read from a log on this node. Its text is not sanitised, redacted or cut yet."""

    position: str
    """Where reading continues after this line. Only the log that the line is from can interpret it."""
    at_ms: int
    kind: LineKind
    text: str


class ExternalLog(NamedTuple):
    """A log that a resource's service writes without the cluster: the journal of a systemd unit, or a file."""

    kind: Literal["unit", "file"]
    name: str
