"""Handlers for reports of suspensions, overlaps and start times, and for the end of a wait."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL
from clussvc.state.result import Accepted, Result, event_records, find_group, find_node, with_groups
from clussvc.state.updates import (
    EndedSuspension,
    EndWaits,
    Overlap,
    ReportOverlaps,
    ReportStartTime,
    ReportSuspensions,
)


def report_suspensions(config: Config, update: ReportSuspensions) -> Result:
    """Add one event for each suspension of a group that still exists."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    known = (each for each in update.suspensions if each.group in config.groups)
    records = (record for each in known for record in _records(each, config.groups[each.group].name, node.name))
    return Accepted(config=config, records=tuple(records))


def _records(ended: EndedSuspension, group: str, node: str) -> tuple[Record, ...]:
    duration, because = f"{ended.duration_ms / 1000:.2f} s", ended.terminated_because
    stall = f", after a stall of {ended.stall_ms / 1000:.2f} s," if ended.stall_ms else ""
    if not because:
        name, outcome = "group.resumed", f"was suspended on {node} for {duration}{stall} and has resumed"
    elif ended.duration_ms:
        name = "group.terminated"
        outcome = f"was suspended on {node} for {duration}{stall} and then terminated, because {because}"
    else:
        name = "group.terminated"
        outcome = f"was terminated on {node} instead of being suspended, because {because}"
    return event_records(
        name,
        f"Group {group} {outcome}. It had to stop serving because {ended.cause}.",
        kind="group",
        subject=group,
        because=ended.cause,
        severity=Severity.WARNING,
        node=node,
    )


def report_overlaps(config: Config, update: ReportOverlaps) -> Result:
    """Add one event for each overlap of a group that still exists, and mark the group."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    known = [overlap for overlap in update.overlaps if overlap.group in config.groups]
    records = tuple(overlap_record(config, overlap, node.name) for overlap in known)
    for overlap in known if config.level >= FENCE_WAIT_LEVEL else ():
        text = f"on {node.name}, {overlap.cause}"
        config = with_groups(config, [replace(config.groups[overlap.group], overlap=text)])
    return Accepted(config=config, records=records)


def overlap_record(config: Config, overlap: Overlap, node: str) -> Record:
    """Return the event for an overlap on the node of that name."""
    group, duration = config.groups[overlap.group].name, f"{overlap.duration_ms / 1000:.3f} s"
    when = f"for up to {duration}" if overlap.at_most else f"until {duration} after {node} noticed"
    (record,) = event_records(
        "group.overlap",
        f"Possible overlap: group {group} may have run on {node} and on another node {when}, because {overlap.cause}."
        " Check its data. FencingRequired=1 with a fence device prevents this.",
        kind="group",
        subject=group,
        because=overlap.cause,
        severity=Severity.ERROR,
        node=node,
    )
    return record


def report_start_time(config: Config, update: ReportStartTime) -> Result:
    """Store how long the group's last start took."""
    group = find_group(config, update.group)
    if isinstance(group, Report):
        return group
    return Accepted(config=with_groups(config, [replace(group, start_ms=max(0, update.start_ms))]))


def end_waits(config: Config, update: EndWaits) -> Result:
    """End the waits for an incarnation. Does nothing if the node has been admitted since."""
    node = config.nodes.get(update.node)
    is_current = node is not None and node.incarnation == update.incarnation
    return Accepted(config=without_waits(config, update.node) if is_current else config)


def without_waits(config: Config, node: NodeId) -> Config:
    """Let the groups fail over that wait for a node which is known to be gone."""
    waiting = [group for group in config.groups.values() if group.awaits_owner and group.owner == node]
    if not waiting:
        return config
    return with_groups(config, [replace(group, awaits_owner=False, measured_wait_ms=0) for group in waiting])
