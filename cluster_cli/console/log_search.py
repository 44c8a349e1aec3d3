"""Search in the service logs and the resource logs of all nodes. Only the newest matches go to the browser."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.model.records import RECORDS_PER_ENTRY_MAX
from clussvc.model.service_log.lines import LogLine, parse_log_lines
from clussvc.plugin.commands.session import Session

LINES_MAX: Final = 1_000
PARTS_MAX: Final = 200
"""Limit on the replies that are read from one node. Each holds up to 300,000 characters."""
LEVELS: Final = ("debug", "info", "warning", "error", "critical")


def search(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the newest ``lines`` that contain every word of ``text`` and have at least that ``level``.

    They begin at ``since_ms``, or else ``minutes`` ago. ``matches`` counts all of them, and ``missing`` has the reason
    for each node whose log is absent or incomplete. Every node logs the cluster's events; only the earliest line of
    each is returned.
    """
    now_ms = time.time_ns() // 1_000_000
    since_ms = max(int(request.get("since_ms") or now_ms - 60_000 * int(request["minutes"])), 0)
    words, hidden = str(request.get("text", "")).casefold().split(), LEVELS[: LEVELS.index(request["level"])]
    found: list[LogLine] = []
    events: set[str] = set()
    matches, missing = 0, {}
    for node in (each["name"] for each in session.call(api.node.status(request.get("node") or None))):
        newest, skip = deque[LogLine](maxlen=LINES_MAX), 0
        for _ in range(PARTS_MAX):
            reply = session.call(api.insight.log(node, since_ms, 2**53, skip))
            skip += len(reply.get("lines", ()))
            for line in parse_log_lines(node, reply):
                if line.at_ms >= since_ms and line.level not in hidden and _contains(line, words):
                    newest.append(line)
                    if key := _event_key(line):
                        events.add(key)
                    else:
                        matches += 1
            if not reply.get("more"):
                break
        if "silent" in reply or reply.get("more"):
            missing[node] = reply.get("silent") or "it is too long; choose a shorter period"
        found += newest
    earliest: dict[object, LogLine] = {}
    for at, line in enumerate(sorted(found, key=lambda line: line.at_ms)):
        earliest.setdefault(_event_key(line) or at, line)
    rows = [_row(line) for line in [*earliest.values()][-LINES_MAX:]]
    return {"lines": rows, "matches": matches + len(events), "missing": missing, "now_ms": now_ms}


def search_output(session: Session, request: Mapping[str, Any]) -> dict[str, Any]:
    """Return a page of ``Resource.logs``, with only the lines that contain every word of ``text``."""
    query = api.resource.logs(
        request["name"], request["node"] or None, 0, request["lines"], request["cursor"], request["group"]
    )
    page = session.call(query)
    words = str(request["text"]).casefold().split()
    matches = []
    for line in page["lines"]:
        text = line["text"] if line["kind"] == "output" else f"[{line['kind']}] {line['text']}"
        if all(word in text.casefold() for word in words):
            matches.append({**line, "text": text})
    return {**page, "lines": matches[-LINES_MAX:]}


def _event_key(line: LogLine) -> str:
    """Return what identifies a cluster event in the logs of all nodes, or "" for a line of the node itself."""
    cursor = line.fields.get("cursor", "") if " cursor=" in line.rest else ""
    # The last cursor of a Raft log entry marks a gap in the history of one node.
    is_shared = cursor.isdecimal() and (int(cursor) + 1) % RECORDS_PER_ENTRY_MAX != 0
    return f"{cursor} {line.event}" if is_shared else ""


def _contains(line: LogLine, words: list[str]) -> bool:
    if not words:
        return True
    text = f"{'cluster' if _event_key(line) else line.node} {line.level} {line.event} {line.rest}".casefold()
    return all(word in text for word in words)


def _row(line: LogLine) -> dict[str, Any]:
    fields = line.fields
    # The messages of events and of resources repeat the line's other fields.
    text = fields.get("message", line.rest) if "cursor" in fields or line.event == "resource.log" else line.rest
    row = {"at_ms": line.at_ms, "node": line.node, "level": line.level, "event": line.event, "text": text}
    return row | {"event_key": _event_key(line)}
