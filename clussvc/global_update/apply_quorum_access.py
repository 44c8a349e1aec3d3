"""Recording whether a node can use the quorum disk or the witness."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.outcome import Done, Result, find_node, note, with_node
from clussvc.global_update.update import ReportQuorumAccess
from clussvc.model.config import Config
from clussvc.model.reports import Report, Severity


def report_quorum_access(config: Config, update: ReportQuorumAccess) -> Result:
    """Store the report for status and simulation. No decision about quorum depends on it."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    changed = with_node(config, replace(node, quorum_trouble=update.trouble))
    device = config.quorum_device_in_words
    if not device or bool(update.trouble) == bool(node.quorum_trouble):
        return Done(config=changed)
    if update.trouble:
        name, message = "node.quorum-unusable", f"{node.name} cannot use {device}: {update.trouble}."
    else:
        name, message = "node.quorum-usable", f"{node.name} can use {device} again."
    records = note(
        name,
        message,
        kind="node",
        thing=node.name,
        because="the node checked it",
        severity=Severity.WARNING if update.trouble else Severity.INFORMATION,
        node=node.name,
    )
    return Done(config=changed, records=records)
