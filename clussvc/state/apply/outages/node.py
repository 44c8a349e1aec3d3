"""Handler for a node's report of an outage that has ended (:mod:`clussvc.model.outages.node`)."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.facts.nodes.outages import ClusterOutageEnded, NodeOutageEnded
from clussvc.model.outages.node import CLUSTER_OUTAGE, NODE_OUTAGE
from clussvc.model.reports import Report, Severity, stale
from clussvc.state.result import Accepted, Result, event_records, find_node
from clussvc.state.updates import ReportNodeOutage

CLOCK_OFFSET_MS_MAX = 60_000
"""A stored time that is further in the future came from a wrong clock, and must not hide later outages."""


def report_node_outage(config: Config, update: ReportNodeOutage, at_ms: int) -> Result:
    """Add the node's event, and an event for the cluster if it was down too and no other node has reported that."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.up or node.incarnation != update.incarnation:
        return stale(f"incarnation {update.incarnation} of {node.name} is not up any more")
    message = NodeOutageEnded(
        node=node.name,
        because=update.because,
        began_ms=update.began_ms,
        duration_ms=update.duration_ms,
        uncertainty_ms=update.uncertainty_ms,
    )
    records = event_records(
        NODE_OUTAGE,
        message,
        kind="node",
        subject=node.name,
        because=update.because,
        severity=Severity.INFORMATION if update.planned else Severity.WARNING,
        node=node.name,
    )
    known = update.began_ms + update.uncertainty_ms <= config.outage_reported_ms <= at_ms + CLOCK_OFFSET_MS_MAX
    if known or not update.whole_cluster:
        return Accepted(config=config, records=records)
    records += event_records(
        CLUSTER_OUTAGE,
        ClusterOutageEnded(cluster=config.name, **message.fields),
        kind="cluster",
        subject=config.name,
        because=update.because,
        severity=Severity.INFORMATION if update.planned else Severity.ERROR,
        node=node.name,
    )
    return Accepted(config=replace(config, outage_reported_ms=at_ms), records=records)
