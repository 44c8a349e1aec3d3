"""Group dependencies and node capacity as the values that the API and the metrics report."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from clussvc.groups.reporting.status import group_summary
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.state.constraints.capacity import Usage, amounts, is_exclusive
from clussvc.state.constraints.dependencies import Kind, Precedence, closure, dependents, providers

if TYPE_CHECKING:
    from clussvc.api.results.health import CapacityRow, GroupConstraints, GroupDependencies, GroupLocation, RelatedGroup


def dependency_report(config: Config, group: Group) -> GroupDependencies:
    """Describe the direct ``providers`` and ``dependents`` of a group."""

    def rows(related: Iterable[tuple[Group, Kind]]) -> list[RelatedGroup]:
        return [
            {**_state_row(config, each), "kind": kind.description, "firm": kind.firm, "local": kind.local}
            for each, kind in related
            if each.instance_of is None
        ]

    return {"providers": rows(providers(config, group)), "dependents": rows(dependents(config, group))}


def firm_dependent_rows(config: Config, groups: Iterable[Group]) -> list[GroupLocation]:
    """Describe the groups and instances that cannot run without one of these groups, directly or indirectly."""

    def direct(provider: Group) -> Iterator[Group]:
        return (each for each, kind in dependents(config, provider) if kind.firm and not each.parallel)

    found = {each.id: each for group in groups for each in closure(group, direct)}
    return [_state_row(config, each) for each in found.values()]


def _state_row(config: Config, group: Group) -> GroupLocation:
    status = group_summary(config, group)
    return {"name": group.name, "state": status.state.value, "node": status.node}


def constraint_report(config: Config, group: Group) -> GroupConstraints:
    """Describe a group's dependencies, priority, demand and conditions."""
    return {
        **dependency_report(config, group),
        "priority": group.priority,
        "effective_priority": Precedence(config).priority(group),
        "uses": dict(amounts(group.uses)),
        "node_conditions": list(group.node_conditions),
    }


def capacity_rows(usage: Usage, node: NodeId) -> list[CapacityRow]:
    """Describe each name that the node limits or its groups use. Without a limit, ``limit`` and ``free`` are None."""
    limits, totals = usage.limits[node], usage.totals[node]
    rows: list[CapacityRow] = []
    for name in sorted(each for each in {*limits, *totals} if not is_exclusive(each)):
        limit, used = limits.get(name), totals.get(name, 0)
        free = None if limit is None else max(0, limit - used)
        rows.append({"name": name, "limit": limit, "used": used, "free": free})
    return rows
