"""Handlers for reports of suspensions, overlaps and start times, and for the end of a wait."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.resources.suspension import (
    GroupOverlapped,
    GroupResumed,
    GroupTerminated,
    OverlapOnNode,
    SuspensionEnded,
)
from clussvc.model.ids import NodeId
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL
from clussvc.state.result import Accepted, Result, event_records, find_group, find_node, parent_name, with_groups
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
    records = (record for each in known for record in _records(config, each, node.name))
    return Accepted(config=config, records=tuple(records))


def _records(config: Config, ended: EndedSuspension, node: str) -> tuple[Record, ...]:
    group = config.groups[ended.group]
    message: SuspensionEnded = GroupResumed(
        group=group.name,
        instance_of=parent_name(config, group),
        node=node,
        cause=ended.cause,
        duration_ms=ended.duration_ms,
        stall_ms=ended.stall_ms,
    )
    if ended.terminated_because:
        message = GroupTerminated(**message.fields, obstacle=ended.terminated_because)
    return event_records(
        message.code,
        message,
        kind="group",
        subject=group.name,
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
        text = OverlapOnNode(node=node.name, cause=overlap.cause)
        config = with_groups(config, [replace(config.groups[overlap.group], overlap=text)])
    return Accepted(config=config, records=records)


def overlap_record(config: Config, overlap: Overlap, node: str) -> Record:
    """Return the event for an overlap on the node of that name."""
    group = config.groups[overlap.group].name
    message = GroupOverlapped(
        group=group, node=node, duration_ms=overlap.duration_ms, is_upper_bound=overlap.at_most, cause=overlap.cause
    )
    (record,) = event_records(
        "group.overlap",
        message,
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
