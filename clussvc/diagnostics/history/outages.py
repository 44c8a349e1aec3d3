"""What every reader of the outage table needs to know about one row: its bounds, its subject and its cause."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from clussvc.diagnostics.history.spans import Span, merged, total, without
from clussvc.groups.autonomy.observation import online_instances
from clussvc.model.config import Config
from clussvc.model.facts.history import OutOfServiceNow
from clussvc.model.facts.outages import NodeLost
from clussvc.model.ids import GroupId
from clussvc.model.outages.outage import Outage
from clussvc.model.outages.table import OutageRow, OutageTable
from clussvc.model.records import RECORDS_PER_ENTRY_MAX, HistoryEntry
from clussvc.model.service_log.lines import format_duration
from clussvc.model.states import ResourceState
from clussvc.model.view import LiveView

SLACK_MS: Final = 2_000
"""How much two estimates of the same moment may differ, for example by the time to commit a log entry."""
NOTABLE_MS: Final = 300
"""Bounds that are closer together are shown as one value."""
OWN_INDEX: Final = 2**62 // RECORDS_PER_ENTRY_MAX
"""The index of the rows that stand for the answering node's current outage."""


@dataclass(frozen=True, slots=True)
class Account:
    """An outage, the name under which its subject is shown, and its events as far as the event history has them."""

    name: str
    row: OutageRow
    steps: Sequence[HistoryEntry] = ()

    @property
    def outage(self) -> Outage:
        """The recorded value."""
        return self.row.outage

    def events(self, name: str) -> list[HistoryEntry]:
        """Return the steps with that name."""
        return [step for step in self.steps if step.record.name == name]


def end_of(outage: Outage, now_ms: int) -> int:
    """Return the end, or the present time while the outage lasts."""
    return now_ms if outage.ended_ms is None else outage.ended_ms


def is_planned(outage: Outage) -> bool:
    """Return whether the outage began on request, and nothing failed during it."""
    return outage.planned and outage.failed_ms is None


def certain_spans(outage: Outage, ended_ms: int) -> list[Span]:
    """Return the parts of an outage in which clients were certainly not served."""
    span = outage.latest_ms, min(outage.earliest_end_ms or ended_ms, ended_ms)
    if not outage.certain or span[0] >= span[1]:
        return []
    return without([span], merged(outage.doubts)) if outage.doubts else [span]


def describe_length(row: OutageRow, now_ms: int) -> str:
    """Return how long an outage has lasted, such as ``3.1 s`` or ``between 3.1 and 8.1 s``."""
    outage = row.outage
    ended_ms = end_of(outage, now_ms)
    estimate = format_duration(ended_ms - outage.began_ms)
    if row.is_unbounded:
        return f"at least {estimate}"
    return describe_range(total(certain_spans(outage, ended_ms)), ended_ms - outage.earliest_ms) or estimate


def describe_range(shortest_ms: int, longest_ms: int) -> str:
    """Return the bounds of a duration, or an empty string if they are too close to be worth showing."""
    shortest, longest = format_duration(shortest_ms), format_duration(longest_ms)
    if longest_ms - shortest_ms < NOTABLE_MS or shortest == longest:
        return ""
    if shortest == format_duration(0):
        return f"up to {longest}"
    unit = f" {longest.split()[-1]}"
    return f"between {shortest.removesuffix(unit)} and {longest}"


def node_loss(outage: Outage) -> NodeLost | None:
    """Return the cause, if it is the loss of a node."""
    return outage.cause if isinstance(outage.cause, NodeLost) else None


def own_account(cause: str) -> str:
    """Return what a node has said about its own loss; empty if it has not, or for another cause."""
    if isinstance(cause, NodeLost):
        return cause.reported
    return cause.because if isinstance(cause, OutOfServiceNow) else ""


def shown_name(config: Config, outage: Outage) -> str:
    """Return the present name of the subject. An instance is named by its node."""
    group = config.groups.get(GroupId(outage.parent or outage.subject))
    if group is None:
        return outage.name
    return f"{group.name} on {outage.node}" if outage.parent and outage.node else group.name


def own_outage(config: Config, view: LiveView, now_ms: int) -> OutageRow | None:
    """Return a row for the answering node's outage, if it is in one. The table gets that only when it has ended."""
    if view.outage_ms is None:
        return None
    name, began_ms = config.node_name(view.node), now_ms - view.outage_ms
    running = (config.groups[group.instance_of or group.id].name for group in online_instances(config, view))
    outage = Outage(
        id="",
        kind="node",
        subject=str(view.node),
        name=name,
        node=name,
        cause=OutOfServiceNow(node=name, since_ms=began_ms, running=tuple(running), because=view.outage_because),
        planned=False,
        earliest_ms=began_ms,
        began_ms=began_ms,
        latest_ms=began_ms,
        ended_ms=None,
    )
    return OutageRow(outage=outage, began_index=OWN_INDEX, ended_index=0, index=OWN_INDEX)


def with_own_outage(table: OutageTable, config: Config, view: LiveView, now_ms: int) -> OutageTable:
    """Add the outage of the answering node and of the groups that it ran, unless the table has them as down."""
    own = own_outage(config, view, now_ms)
    if own is None:
        return table
    running = {instance.id for instance in online_instances(config, view)}
    outages = [own.outage]
    for group in config.groups_owned_by(view.node):
        was_online = any(resource.state is ResourceState.ONLINE for resource in config.resources_of(group.id))
        if was_online and group.id not in running:
            parent = group.instance_of or ""
            outages.append(replace(own.outage, kind="group", subject=group.id, name=group.name, parent=parent))
    down = {row.outage.subject for row in table.rows if row.outage.ended_ms is None}
    rows = (replace(own, outage=outage) for outage in outages if outage.subject not in down)
    return replace(table, rows=(*table.rows, *rows))
