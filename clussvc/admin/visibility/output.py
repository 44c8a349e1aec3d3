"""The cluster as the role read-only sees it: without the output of programs, wherever that is quoted."""

from __future__ import annotations

import functools
import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.admin.views.stored_output import TextRewriter, without_printed_secrets
from clussvc.admin.visibility.limited import LimitedAccess
from clussvc.model.config import Config
from clussvc.model.facts.outages import ClientsCutOff, NodeLost
from clussvc.model.facts.replicas.statuses import IsPrimary
from clussvc.model.facts.texts import with_texts
from clussvc.model.operations import FINISHED_KEPT, RUNNING_MAX, Operation
from clussvc.model.outages.table import OutageQuery, OutageRow, OutageTable
from clussvc.model.patching.runs import patch_runs
from clussvc.model.records import EVERYTHING, HistoryEntry, Selection
from clussvc.model.security.quoted_output import (
    UNREADY_EVENT,
    WITHHELD,
    event_without_output,
    without_nested_output,
    without_output,
    without_output_fields,
)
from clussvc.model.security.redaction import STRUCTURAL_FIELDS
from clussvc.model.service_log.lines import parse_log_lines
from clussvc.model.view import LiveView

_OWN_WORDS: Final = ("Node.", "Network")
_FROM_RESOURCES: Final = ("Node.unready", "Node.second_copies")
"""The places of texts that quote no resource begin as in the first tuple, and are not in the second."""

_TOPICS_WITHOUT_OUTPUT: Final = frozenset(
    {
        *("agents", "disk-overlaps", "firewall", "former-checkpoints", "host", "http-api", "listen", "machine"),
        *("metrics", "nlb", "patch", "paths", "quorum-access", "quorum-disk", "release", "samples", "self-fence"),
        *("sessions", "ways", "witness-marker", "witness-time", "duties"),
    }
)
"""The node queries whose replies quote no resource. Every text in the reply to any other is cut."""
_NODE_LOG_EVENTS: Final = ("cluster.", "coordinator.", "interface.", "network.", "node.", "quorum.", "service.")
_LOG_FIELDS: Final = STRUCTURAL_FIELDS | {"object", "group", "resource", "node"}


class AccessWithoutOutput(LimitedAccess):
    """Cluster access for a caller who may not read logs."""

    def config(self) -> Config:
        """Return the configuration without quoted output."""
        return _CONFIGS.shown(without_printed_secrets(self.whole.config(), self.whole.redactor()))

    def view(self) -> LiveView:
        """Return this node's state without quoted output."""
        return view_without_output(self.whole.view())

    def history(self, *, after: int, limit: int, wait_ms: int = 0, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        """Return events without quoted output."""
        return self.visible_events(self.whole.history(after=after, limit=limit, wait_ms=wait_ms, only=only))

    def outages(self, query: OutageQuery) -> OutageTable:
        """Return a part of the outage table without quoted output."""
        table = self.whole.outages(query)
        return replace(table, rows=tuple(map(outage_without_output, table.rows))) if query.with_texts else table

    def visible_events(self, entries: Iterable[HistoryEntry]) -> list[HistoryEntry]:
        """Return the events without quoted output."""
        return [replace(entry, record=event_without_output(entry.record)) for entry in entries]

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> Mapping[str, Mapping[str, Any]]:
        """Query the nodes, and return their replies without quoted output."""
        replies = self.whole.inquire(question, nodes)
        if question["topic"] in _TOPICS_WITHOUT_OUTPUT:
            return with_texts(replies, lambda text, _: without_output_fields(text))
        return {node: _reply_without_output(question["topic"], reply) for node, reply in replies.items()}

    def __getattr__(self, name: str) -> Any:
        return getattr(self.whole, name)


def stored_text_without_output(text: str, place: str) -> str:
    """Cut a text of the configuration. The status of a primary has marks, but only the cluster's words."""
    is_own = place.startswith(_OWN_WORDS) and place not in _FROM_RESOURCES
    return without_output_fields(text) if is_own or IsPrimary.occurs_in(text) else without_output(text)


class _Configs:
    """Cuts the texts of successive configurations. Only what has changed is examined again."""

    def __init__(self) -> None:
        self._texts = TextRewriter()
        self._last: tuple[Config, Config] | None = None

    def shown(self, config: Config) -> Config:
        last = self._last
        if last is not None and last[0] is config:
            return last[1]
        patches = {run.number for run in patch_runs(config)}
        operations = tuple(_operation(operation, operation.number in patches) for operation in config.operations)
        shown = replace(self._texts.rewritten(config, stored_text_without_output), operations=operations)
        self._last = config, shown
        return shown


_CONFIGS: Final = _Configs()


@functools.lru_cache(maxsize=2 * (FINISHED_KEPT + RUNNING_MAX))
def _operation(operation: Operation, is_patch: bool) -> Operation:
    progress = operation.progress
    error = progress.error and replace(progress.error, message=without_output(progress.error.message))
    result = _patch_result(progress.result) if is_patch else without_nested_output(json.loads(progress.result))
    progress = replace(
        progress,
        lines=tuple(map(without_output, progress.lines)),
        result=json.dumps(result),
        error=error,
        left_behind=without_output(progress.left_behind),
    )
    return replace(operation, progress=progress)


def _patch_result(result: str) -> dict[str, Any]:
    from clussvc.api.engine.run import RESULT_BYTES_MAX
    from clussvc.model.patching.stored_report import fit_report, read_report

    report = read_report(result)
    if not report.nodes and not report.output:
        return dict(json.loads(result))
    rows = tuple(replace(row, notes=tuple(map(without_output, row.notes))) for row in report.nodes)
    return dict(json.loads(result)) | fit_report(replace(report, nodes=rows, output=""), 2 * RESULT_BYTES_MAX)


def outage_without_output(row: OutageRow) -> OutageRow:
    """Return the row without quoted output, as its events would be shown."""

    def cut(text: str, _place: str) -> str:
        is_of_node = row.outage.kind != "group" or isinstance(text, NodeLost | ClientsCutOff)
        return without_output_fields(text) if is_of_node else without_output(text)

    return with_texts(row, cut)


def view_without_output(view: LiveView, kept: Collection[str] = ()) -> LiveView:
    """Return a node's state with the output of only the resources that have the ids in ``kept``."""
    resources = dict(view.resources)
    for key, local in view.resources.items():
        if local.last_failure and key not in kept:
            resources[key] = replace(local, last_failure=without_output(local.last_failure))
    held = dict(view.held)
    for key, state in view.held.items():
        if key not in kept:
            held[key] = replace(
                state, detail=without_output(state.detail), warnings=without_nested_output(state.warnings)
            )
    others = with_texts(replace(view, resources={}, held={}), lambda text, _: without_output_fields(text))
    return replace(others, resources=resources, held=held)


def _reply_without_output(topic: str, reply: Mapping[str, Any]) -> Mapping[str, Any]:
    if "silent" in reply:
        return reply
    if topic == "log":
        return {**reply, "lines": [*map(_log_line, reply.get("lines", ()))]}
    state = reply.get("state")
    if isinstance(state, Mapping) and "result" in state:  # The code of a package reads what its own job has returned.
        return reply
    # The facts of stored events travel as plain values, whose output could not be recognised.
    return dict(without_nested_output({key: value for key, value in reply.items() if key != "entry_facts"}))


def _log_line(text: str) -> str:
    """Return a line of the service log. One that is not about the cluster or a node keeps only its names."""
    line = next(parse_log_lines("", {"lines": [text], "ahead_ms": 0}), None)
    if line is None:
        return ""
    if line.event.startswith(_NODE_LOG_EVENTS) and line.event != UNREADY_EVENT:
        return text
    fields = {name: value for name, value in line.fields.items() if name in _LOG_FIELDS}
    fields["message"] = f"{line.event} {WITHHELD}"
    written = " ".join(f"{name}={json.dumps(value)}" for name, value in fields.items())
    return text.removesuffix(line.rest) + written
