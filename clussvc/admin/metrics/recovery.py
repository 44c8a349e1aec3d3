"""The metrics of recovery times, avoided nodes and self-fencing."""

from __future__ import annotations

import math
from collections.abc import Iterator

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.prediction import expected_outages, groups_with_recovery_time, parts_of
from clussvc.groups.stability import unstable_nodes


def recovery_families(build: FamilyBuilder, found: Assessment) -> Iterator[Metric]:
    """Yield the families."""
    config = found.config
    nodes = config.nodes.values()
    armed = [(node.name, len(node.self_fence_methods)) for node in nodes if config.self_fencing and node.up]
    yield build.gauge("node_self_fence_methods", "The node's working methods while self-fencing is on.", "node", armed)
    avoided = unstable_nodes(config)
    text = "Whether groups prefer other nodes, because the node keeps stalling or losing its lease."
    yield build.gauge("node_avoided", text, "node", [(node.name, node.id in avoided) for node in nodes])
    yield from _recovery_gauges(build, found)


def _recovery_gauges(build: FamilyBuilder, found: Assessment) -> Iterator[Metric]:
    config = found.config
    groups = groups_with_recovery_time(config)
    declared = [(group.name, group.recovery_time_ms / 1_000) for group in groups]
    yield build.gauge("group_recovery_time_seconds", "The group's RecoveryTime, if it has one.", "group", declared)
    predicted = expected_outages(config, groups, found.snapshot.now_ms) if found.is_current else {}
    outages = {config.groups[key].name: outage for key, outage in predicted.items()}
    totals = [(name, math.inf if one.total_ms is None else one.total_ms / 1_000) for name, one in outages.items()]
    text = "The expected outage of a group with a RecoveryTime if its node crashes; +Inf if it would not recover."
    yield build.gauge("group_expected_outage_seconds", text, "group", totals)
    parts = [(name, part, ms / 1_000) for name, outage in outages.items() for part, ms in parts_of(outage).items()]
    text = "A part of the expected outage: detection, wait, fencing, backlog or start."
    yield build.gauge("group_expected_outage_part_seconds", text, "group part", parts)
    missed = {name for name, outage in outages.items() if outage.misses_recovery_time}
    rows = [(group.name, group.name in missed) for group in groups]
    yield build.gauge("group_recovery_time_missed", "Whether the group would miss its RecoveryTime.", "group", rows)
