"""Metrics of the addresses with ResetConnections."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.model.resources.connection_counts import ConnectionCounts


def connection_families(cluster: str, counts: Sequence[ConnectionCounts]) -> Iterator[Metric]:
    """Yield the families."""
    build, labels = FamilyBuilder(cluster), "group resource"
    text = "TCP connections of the address: open on the owner, or known from the owner's list on another node."
    yield build.gauge("address_connections", text, labels, [(one.group, one.resource, one.tracked) for one in counts])
    rows = [(one.group, one.resource, one.tickled) for one in counts]
    yield build.counter("address_connections_tickled", "Former connections that the node has tickled.", labels, rows)
    rows = [(one.group, one.resource, one.packets) for one in counts]
    yield build.counter("address_tickle_packets", "Tickles that the node has sent, with repetitions.", labels, rows)
    text = "Whether the node has a warning about listing, copying or resetting the connections."
    rows = [(one.group, one.resource, one.has_problem) for one in counts]
    yield build.gauge("address_connections_warning", text, labels, rows)
