"""Health over HTTP: the metrics of health, problems and disk space, and the report at ``/status``.

The port has no authentication, so neither contains the cause of a problem, which may quote a program's output.
"""

from __future__ import annotations

import contextlib
import os
from collections import Counter
from collections.abc import Iterator
from typing import Any

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.admin.metrics.recovery import recovery_families
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.snapshot import RESTART_PENDING
from clussvc.diagnostics.status.constraint_report import capacity_rows
from clussvc.diagnostics.status.report import PROBLEMS_MAX
from clussvc.model.operations import running
from clussvc.model.patching.runs import patch_runs
from clussvc.model.problems import Health
from clussvc.model.resources.deployments import in_effect
from clussvc.model.states import ResourceState
from clussvc.state.constraints.capacity import Usage
from clussvc.state.resources.known_types import is_disk
from clussvc.system.storage.free_space import FreeSpace, free_space


def health_families(found: Assessment) -> Iterator[Metric]:
    """Yield the families."""
    build = FamilyBuilder(found.config.name)
    overall, groups = found.health, [(each, found.group_health(each)) for each in found.groups]
    rows = [(each.value, each is overall) for each in Health]
    yield build.gauge("health", "1 for the health of the cluster.", "health", rows)
    healths = [(group.name, each.value, each is health) for group, health in groups for each in Health]
    yield build.gauge("group_health", "1 for the health of the group.", "group health", healths)
    rows = [(group.name, found.in_maintenance(group)) for group in found.groups]
    yield build.gauge("group_maintenance", "Whether maintenance mode applies to the group.", "group", rows)
    pending = {each.group for each in found.problems if each.code == RESTART_PENDING}
    rows = [(group.name, group.name in pending) for group in found.groups]
    text = "Whether a resource of the group needs a restart to use its changed properties."
    yield build.gauge("group_restart_pending", text, "group", rows)
    yield from _constraint_gauges(build, found)
    yield from recovery_families(build, found)
    yield from _deployment_gauges(build, found)
    operations = running(found.config.operations)
    yield build.gauge("operations_running", "Number of running operations.", "", [(len(operations),)])
    yield from _patch_gauges(build, found)
    counts = Counter(each.health for each in found.problems)
    yield build.gauge(
        "problems", "Number of problems.", "health", [(e.value, counts[e]) for e in Health if e is not Health.OK]
    )
    labels = Counter((e.code, e.health.value, e.kind, e.object, e.group, e.node) for e in found.problems[:PROBLEMS_MAX])
    text = "A present problem; the series ends with it."
    yield build.gauge(
        "problem", text, "code health kind object group node", [(*key, count) for key, count in labels.items()]
    )
    disks = list(_local_disks(found))
    text = "Free space of a shared disk; reported by the node that has mounted it."
    yield build.gauge("disk_free_bytes", text, "resource group", [(*names, space.free_bytes) for names, space in disks])
    text = "Usable size of a shared disk; reported by the node that has mounted it."
    yield build.gauge("disk_size_bytes", text, "resource group", [(*names, space.size_bytes) for names, space in disks])


def _patch_gauges(build: FamilyBuilder, found: Assessment) -> Iterator[Metric]:
    latest = [run for run in patch_runs(found.config) if run.ended][-1:]
    text = "Whether the latest finished patch run has succeeded."
    yield build.gauge("patch_last_success", text, "", [(run.progress.error is None,) for run in latest])
    text = "When the latest finished patch run ended."
    yield build.gauge("patch_last_end_timestamp_seconds", text, "", [(run.ended_ms / 1_000,) for run in latest])


def _deployment_gauges(build: FamilyBuilder, found: Assessment) -> Iterator[Metric]:
    deployed = [group for group in found.groups if group.revisions]
    numbers = [(group.name, revision.number) for group in deployed if (revision := in_effect(group.revisions))]
    yield build.gauge("group_revision", "The last revision of the group that took effect.", "group", numbers)
    outcomes = [(group.name, group.revisions[-1].outcome, 1) for group in deployed]
    yield build.gauge(
        "group_last_deployment", "The outcome of the group's latest deployment.", "group outcome", outcomes
    )


def _constraint_gauges(build: FamilyBuilder, found: Assessment) -> Iterator[Metric]:
    blocked = {each.group for each in found.problems if each.code == "group-blocked"}
    text = "Whether a dependency, condition or limit keeps the group or one of its instances from starting."
    yield build.gauge("group_blocked", text, "group", [(group.name, group.name in blocked) for group in found.groups])
    usage, nodes = Usage.running(found.config), found.config.nodes.values() if found.is_current else ()
    rows = [(node.name, row) for node in nodes for row in capacity_rows(usage, node.id)]
    limits = [(node, row["name"], row["limit"]) for node, row in rows if row["limit"] is not None]
    yield build.gauge("node_limit", "An entry of the node's Limits.", "node name", limits)
    used = [(node, row["name"], row["used"]) for node, row in rows]
    yield build.gauge(
        "node_usage", "The sum of the Uses of the groups that are started on the node.", "node name", used
    )


def _local_disks(found: Assessment) -> Iterator[tuple[tuple[str, str], FreeSpace]]:
    config = found.config
    for each in config.resources.values():
        if is_disk(config, each) and each.state is ResourceState.ONLINE:
            group, point = config.groups[each.group], os.path.realpath(str(each.private.get("MountPoint", "")))
            if group.owned == found.view.node and os.path.ismount(point):
                with contextlib.suppress(OSError):  # The disk has just failed, which its monitor reports.
                    yield (each.name, group.name), free_space(point)


def public_report(found: Assessment) -> dict[str, Any]:
    """Return the health of the cluster and of each group, and the problems without their causes."""
    keys = ("code", "kind", "object", "group", "node", "operation", "summary", "since_ms")
    return {
        "cluster": found.config.name,
        "health": found.health.value,
        "headline": found.headline,
        "groups": {each.name: found.group_health(each).value for each in found.groups},
        "problems": [
            {"health": each.health.value, **{key: getattr(each, key) for key in keys}}
            for each in found.problems[:PROBLEMS_MAX]
        ],
        "problem_count": len(found.problems),
    }
