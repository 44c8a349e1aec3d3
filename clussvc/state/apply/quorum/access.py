"""Handler that records whether a node can use the quorum disk or the witness."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.reports import Report, Severity
from clussvc.state.result import Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import ReportQuorumAccess


def report_quorum_access(config: Config, update: ReportQuorumAccess) -> Result:
    """Store the report for status and simulation. No decision about quorum depends on it."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    changed = with_node(config, replace(node, quorum_trouble=update.trouble, quorum_paths=update.paths))
    device = config.quorum_device_description
    if not device or bool(update.trouble) == bool(node.quorum_trouble):
        return Accepted(config=changed)
    if update.trouble:
        name, message = "node.quorum-unusable", f"{node.name} cannot use {device}: {update.trouble}."
    else:
        name, message = "node.quorum-usable", f"{node.name} can use {device} again."
    records = event_records(
        name,
        message,
        kind="node",
        subject=node.name,
        because="the node checked it",
        event_id=0 if config.quorum.on_disk else 1562 if update.trouble else 1561,
        severity=Severity.WARNING if update.trouble else Severity.INFORMATION,
        node=node.name,
    )
    return Accepted(config=changed, records=records)
