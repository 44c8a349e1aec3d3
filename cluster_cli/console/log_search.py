"""The lines of the Logs page and of a resource's log. The nodes search, and this merges and words their answers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.model.records import RECORDS_PER_ENTRY_MAX
from clussvc.model.service_log.lines import LogLine
from clussvc.plugin.commands.session import Session
from clussvc.system.syscalls import wall_ms
from cluster_cli.inputs.service_logs import LogFilter, read_log

LINES_MAX: Final = 100_000
"""The most lines that a page may request, as it does for an export."""


def search(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the newest matching ``lines`` of the service logs, and whether older ones match too (``is_cut``).

    ``missing`` has the reason for each node whose log is absent or incomplete. Every node logs the cluster's events;
    only the earliest line of each is returned.
    """
    now_ms = wall_ms()
    count = max(min(int(request["lines"]), LINES_MAX), 1)
    wanted = LogFilter(
        since_ms=max(int(request["since_ms"]), 0),
        until_ms=int(request["until_ms"]),
        text=str(request["text"]),
        level=str(request["level"]),
    )
    lines: list[LogLine] = []
    is_cut = False
    missing = {}
    for node in session.call(api.node.status(request["node"] or None)):
        log = read_log(session, node["name"], wanted, count)
        if log.problem:
            missing[node["name"]] = log.problem
        lines = _merged(lines, [line for line in log.lines if line.at_ms >= wanted.since_ms])
        is_cut = is_cut or log.is_cut or len(lines) > count
        lines = lines[-count:]
    return {"lines": [*map(_row, lines)], "is_cut": is_cut, "missing": missing, "now_ms": now_ms}


def search_output(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return a page of ``Resource.logs``. A line that the program has not printed begins with its kind."""
    query = api.resource.logs(
        request["name"],
        request["node"] or None,
        request["since_ms"],
        request["lines"],
        request["cursor"],
        request["group"],
        request["until_ms"],
        request["text"],
    )
    page = session.call(query)
    lines = [
        line if line["kind"] == "output" else {**line, "text": f"[{line['kind']}] {line['text']}"}
        for line in page["lines"]
    ]
    return {**page, "lines": lines}


def _merged(lines: list[LogLine], others: list[LogLine]) -> list[LogLine]:
    """Return the lines by time. Of an event, that is the line of the first node that has logged it as it happened."""
    kept: dict[object, LogLine] = {}
    for number, line in enumerate(sorted([*lines, *others], key=lambda line: (line.is_caught_up, line.at_ms))):
        kept.setdefault(_event_key(line) or number, line)
    return sorted(kept.values(), key=lambda line: line.at_ms)


def _event_key(line: LogLine) -> str:
    """Return what identifies a cluster event in the logs of all nodes, or "" for a line of the node itself."""
    cursor = line.fields.get("cursor", "") if " cursor=" in line.rest else ""
    # The last cursor of a Raft log entry marks a gap in the history of one node.
    is_shared = cursor.isdecimal() and (int(cursor) + 1) % RECORDS_PER_ENTRY_MAX != 0
    return f"{cursor} {line.event}" if is_shared else ""


def _row(line: LogLine) -> dict[str, Any]:
    # The messages of events and of resources repeat the line's other fields.
    has_message = line.event == "resource.log" or (" cursor=" in line.rest and "cursor" in line.fields)
    text = line.fields.get("message", line.rest) if has_message else line.rest
    row = {"at_ms": line.at_ms, "node": line.node, "level": line.level, "event": line.event, "text": text}
    return row | {"event_key": _event_key(line)}
