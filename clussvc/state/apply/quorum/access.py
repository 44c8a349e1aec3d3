"""Handler that records whether a node can use the quorum disk or the witness."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.fact import Fact
from clussvc.model.facts.nodes.quorum import CheckedByNode, DeviceUnusable, DeviceUsable
from clussvc.model.reports import Report, Severity
from clussvc.state.result import Accepted, Result, event_records, find_node, with_node
from clussvc.state.updates import ReportQuorumAccess


def report_quorum_access(config: Config, update: ReportQuorumAccess) -> Result:
    """Store the report for status and simulation. No decision about quorum depends on it."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    changed = with_node(config, replace(node, quorum_trouble=update.trouble, quorum_paths=update.paths))
    if not config.quorum_device_description or bool(update.trouble) == bool(node.quorum_trouble):
        return Accepted(config=changed)
    if update.trouble:
        message: Fact = DeviceUnusable(node=node.name, on_disk=config.quorum.on_disk, problem=update.trouble)
    else:
        message = DeviceUsable(node=node.name, on_disk=config.quorum.on_disk)
    records = event_records(
        message.code,
        message,
        kind="node",
        subject=node.name,
        because=CheckedByNode(),
        event_id=0 if config.quorum.on_disk else 1562 if update.trouble else 1561,
        severity=Severity.WARNING if update.trouble else Severity.INFORMATION,
        node=node.name,
    )
    return Accepted(config=changed, records=records)
