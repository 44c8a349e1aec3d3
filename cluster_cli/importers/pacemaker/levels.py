"""Restriction of an import to what a cluster below functional level 2 accepts."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from clussvc.model.properties import GROUP_PROPERTIES
from cluster_cli.importers.pacemaker.operations import TIMING_PROPERTIES
from cluster_cli.importers.pacemaker.plan import ImportPlan


def restrict_to_level(plan: ImportPlan) -> None:
    """Leave out and report every setting that needs functional level 2."""
    if plan.level >= 2:
        return
    later = [each.name for each in GROUP_PROPERTIES if each.level > plan.level]
    for group in plan.groups:
        for name in group.lists.get("StrictAntiAffinity", ()):
            group.append("AntiAffinityClassNames", name)
        _report(plan, f"group {group.name}", _remove(group.settings, later) + _remove(group.lists, later))
    for resource in plan.resources:
        if _remove(resource.common, ["Enabled"]):
            plan.report(resource.name, "it must stay stopped, but starts with its group below functional level 2")
        _report(plan, resource.name, _remove(resource.private, TIMING_PROPERTIES) + resource.meta)
        resource.meta = []
    for node in plan.nodes.values():
        _report(plan, f"node {node.name}", [*node.limits, *node.attributes])
        node.capacity, node.attributes = {}, {}


def _remove(values: dict[str, Any], names: Collection[str]) -> list[str]:
    return [name for name in names if values.pop(name, None) is not None]


def _report(plan: ImportPlan, subject: str, names: list[str]) -> None:
    if names:
        plan.report(subject, f"{', '.join(names)}: left out below functional level 2; finish the upgrade first")
