"""Handler for a node's report of an outage that has ended (:mod:`clussvc.model.outages.node`)."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.outages.node import CLUSTER_OUTAGE, NODE_OUTAGE, with_times
from clussvc.model.reports import Report, Severity, stale
from clussvc.model.service_log.lines import format_duration, format_time
from clussvc.state.result import Accepted, Result, event_records, find_node
from clussvc.state.updates import ReportNodeOutage

UNCERTAINTY_SHOWN_MS = 100
CLOCK_OFFSET_MS_MAX = 60_000
"""A stored time that is further in the future came from a wrong clock, and must not hide later outages."""


def report_node_outage(config: Config, update: ReportNodeOutage, at_ms: int) -> Result:
    """Add the node's event, and an event for the cluster if it was down too and no other node has reported that."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if not node.up or node.incarnation != update.incarnation:
        return stale(f"incarnation {update.incarnation} of {node.name} is not up any more")
    when = f"for {format_duration(update.duration_ms)} from {format_time(update.began_ms)}"
    doubt = ""
    if update.uncertainty_ms >= UNCERTAINTY_SHOWN_MS:
        excess = format_duration(update.uncertainty_ms)
        doubt = f" This counts from the last sign of life of {node.name}, so it may be up to {excess} too long."
    because = with_times(update.because, update.duration_ms, update.uncertainty_ms)
    records = event_records(
        NODE_OUTAGE,
        f"Node {node.name} was out of service {when}: {update.because}.{doubt}",
        kind="node",
        subject=node.name,
        because=because,
        severity=Severity.INFORMATION if update.planned else Severity.WARNING,
        node=node.name,
    )
    known = update.began_ms + update.uncertainty_ms <= config.outage_reported_ms <= at_ms + CLOCK_OFFSET_MS_MAX
    if known or not update.whole_cluster:
        return Accepted(config=config, records=records)
    records += event_records(
        CLUSTER_OUTAGE,
        f"Cluster {config.name} was down {when}: no node had quorum and could run groups.{doubt}",
        kind="cluster",
        subject=config.name,
        because=because,
        severity=Severity.INFORMATION if update.planned else Severity.ERROR,
        node=node.name,
    )
    return Accepted(config=replace(config, outage_reported_ms=at_ms), records=records)
