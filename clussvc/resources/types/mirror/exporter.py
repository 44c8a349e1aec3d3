"""Metrics that only mirrored disks have. Their roles and in-sync sets are among the metrics of all replicas."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.assessment import Assessment
from clussvc.resources.types.mirror.overview import mirrors


def metrics(found: Assessment) -> Iterator[Metric]:
    """Yield the families."""
    build, known = FamilyBuilder(found.config.name), [((each.group, each.name), each) for each in mirrors(found.config)]
    sizes = [(*labels, each.size_bytes) for labels, each in known if each.size_bytes]
    yield build.gauge("mirror_size_bytes", "The size of the mirrored device.", "group resource", sizes)
    behind = [
        (*labels, one.node, one.out_of_sync_bytes)
        for labels, each in known
        for one in each.nodes
        if one.out_of_sync_bytes is not None
    ]
    text = "What a resynchronisation still has to copy to the node's disk."
    yield build.gauge("mirror_out_of_sync_bytes", text, "group resource node", behind)
    verifying = [(*labels, each.verifying) for labels, each in known]
    yield build.gauge("mirror_verifying", "Whether a verification has yet to finish.", "group resource", verifying)
    differing = [(*labels, each.differing_bytes) for labels, each in known if each.differing_bytes is not None]
    text = "The difference between the disks that the last verification found."
    yield build.gauge("mirror_differing_bytes", text, "group resource", differing)
