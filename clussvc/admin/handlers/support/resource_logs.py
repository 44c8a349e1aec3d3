"""Merges the nodes' pages of resource logs (:mod:`clussvc.service.queries.resource_logs.page`) into one.

The cursor has a position for each log on each node, so no line is lost or repeated if clocks differ, a resource moves,
or a node is away for a while. Any node can continue from it.
"""

from __future__ import annotations

import base64
import heapq
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from operator import itemgetter
from typing import TYPE_CHECKING, Any

import msgspec

from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.names import resolve_name
from clussvc.admin.handlers.base import BadArgument, Handler, Refused
from clussvc.admin.handlers.support.service_logs import check_search_text
from clussvc.api.support.arguments import LAST_LINES_MAX
from clussvc.model.messages import Message, encodable
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.service_log.resource_logs import RESOURCE_LOG_TOPIC
from clussvc.model.service_log.search import TextSearch
from clussvc.model.win32 import Win32
from clussvc.state.instances import with_replica_groups
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.history import ResourceLogLine, ResourceLogPage

Payload = Mapping[str, Any]


class _Cursor(msgspec.Struct, array_like=True):
    since_ms: int
    """Where a log without a position begins."""
    positions: dict[str, dict[str, str]]
    """By node id and key."""


def resources_named(handler: Handler, name: str, *, only_group: bool) -> list[Resource]:
    """Return the resource with that name, or the resources of the group and their replicas. Raises Refused."""
    config = handler.config
    if not only_group:
        resource = resolve_name(name, config.resource_named, config.resources.values())
        if resource is not None:
            return [resource]
        if resolve_name(name, config.group_named, config.groups.values()) is None:
            message = Message("There is no resource or group {name!r}. 'cluster resource list' shows them.", name=name)
            missing = Report(code="resource-not-found", status=Win32.RESOURCE_NOT_FOUND, message=message)
            raise Refused(handler.with_namesake(missing, "resource", name))
    groups = with_replica_groups(config, [handler.group(name).id])
    return [resource for group in groups for resource in config.resources_of(group)]


def read_page(
    access: ClusterAccess,
    resources: Sequence[Resource],
    nodes: Sequence[Node],
    cursor_text: str,
    *,
    since_ms: int,
    until_ms: int,
    text: str,
    count: int | None,
) -> ResourceLogPage:
    """Answer ``Resource.logs``. Raises Refused."""
    if count is not None and not 0 <= count <= LAST_LINES_MAX:
        raise BadArgument("The number of lines must be 0 to {limit}.", limit=LAST_LINES_MAX)
    check_search_text(text)
    now_ms = wall_ms()
    cursor = _decode(cursor_text) if cursor_text else _Cursor(max(since_ms, 0), {})
    count = None if cursor_text else count
    question = {
        "topic": RESOURCE_LOG_TOPIC,
        "resources": [resource.id for resource in resources],
        "since_ms": cursor.since_ms,
        "until_ms": max(until_ms, 0),
        "text": text,
        "lines": count,
        "positions": cursor.positions,
    }
    replies = access.inquire(question, [node.name for node in nodes])
    pages = [(node, replies[node.name]) for node in nodes if "entries" in replies.get(node.name, ())]
    lines = _merge(pages, resources, cursor)
    more = any(page["more"] for _, page in pages)
    problems = {name: _problem(reply) for name, reply in replies.items()}
    unsearched = {node.name for node, page in pages if "searched" not in page}  # They run release 0.5.0.
    if unsearched and (text or until_ms > 0):
        lines = [line for line in lines if line["node"] not in unsearched or _matches(line, text, until_ms)]
        if count is not None:
            problems |= dict.fromkeys(unsearched, f"it runs the previous release, and searched only {count} lines")
    if count is not None and not more:
        lines = lines[max(len(lines) - count, 0) :]
    if count is not None and not more and len(pages) < len(nodes):
        # A node that answers later must not begin with its oldest line.
        cursor.since_ms = max(cursor.since_ms, lines[0]["at_ms"] if lines else now_ms)
    missing = {name: problem for name, problem in problems.items() if problem}
    return {"lines": lines, "cursor": _encode(cursor), "more": more, "missing": missing, "at_ms": now_ms}


def _merge(
    pages: Sequence[tuple[Node, Payload]], resources: Sequence[Resource], cursor: _Cursor
) -> list[ResourceLogLine]:
    """Return the lines by time, and advance the cursor. They end where a node's page ends if that node has more."""
    names = {resource.id.partition(INSTANCE_SIGN)[0]: resource.name for resource in resources}
    ends = {node.id: len(page["entries"]) for node, page in pages if page["more"]}
    merged = Counter[int]()
    cursor.positions |= {str(node.id): dict(page["positions"]) for node, page in pages}
    lines: list[ResourceLogLine] = []
    streams = [_entries(node, page) for node, page in pages]
    for at_ms, node, (key, position, _, kind, texts) in heapq.merge(*streams, key=itemgetter(0)):
        name = names[key.partition(INSTANCE_SIGN)[0]]
        for text in () if texts is None else texts.split("\n"):
            lines.append({"at_ms": at_ms, "node": node.name, "resource": name, "kind": kind, "text": text})
        cursor.positions[str(node.id)][key] = position
        merged[node.id] += 1
        if merged[node.id] == ends.get(node.id):
            break
    for node, page in pages:
        # What a node has searched in vain need not be searched again, however far it is ahead of the others.
        for key, position, _, _, texts in page["entries"][merged[node.id] :]:
            if texts is not None:
                break
            cursor.positions[str(node.id)][key] = position
    return lines


def _matches(line: ResourceLogLine, text: str, until_ms: int) -> bool:
    is_in_period = until_ms <= 0 or line["at_ms"] <= until_ms
    return is_in_period and bool(TextSearch(text).output_lines(line["kind"], line["text"]))


def _entries(node: Node, page: Payload) -> Iterator[tuple[int, Node, Sequence[Any]]]:
    """Yield a node's entries with their times on this node's clock."""
    for entry in page["entries"]:
        yield entry[2] - page["ahead_ms"], node, entry


def _problem(reply: Payload) -> str:
    return str(reply.get("silent") or reply.get("problem", ""))


def _encode(cursor: _Cursor) -> str:
    return base64.urlsafe_b64encode(msgspec.json.encode(cursor, enc_hook=encodable)).decode()


def _decode(text: str) -> _Cursor:
    try:
        return msgspec.json.decode(base64.urlsafe_b64decode(text), type=_Cursor)
    except (ValueError, msgspec.MsgspecError) as error:
        raise BadArgument("The cursor is not valid. Pass that of the previous answer, or none.") from error
