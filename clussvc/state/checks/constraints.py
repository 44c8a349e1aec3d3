"""Validation of group dependencies, limits and node conditions."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from clussvc.model.config import Config
from clussvc.model.hot_values import replace
from clussvc.model.ids import GroupId
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report, bad_property
from clussvc.model.win32 import Win32
from clussvc.state.constraints.capacity import amounts_problem
from clussvc.state.constraints.conditions import condition_problem
from clussvc.state.constraints.dependencies import CHAIN_LENGTH_MAX, FOLLOWS, KINDS, dependents, named

_STATUS_CIRCULAR = Win32.CIRCULAR_DEPENDENCY
"""ERROR_CIRCULAR_DEPENDENCY."""


def with_valid_limits(node: Node) -> Node | Report:
    """Return the node with its Limits in stored form, or the refusal."""
    limits = _trimmed(node.limits)
    problem = amounts_problem(limits)
    return bad_property(f"node {node.name}", "Limits", problem) if problem else replace(node, limits=limits)


def with_valid_constraints(config: Config, group: Group) -> Group | Report:
    """Return the changed group with its constraints in stored form, or the first refusal.

    Other groups are stored under their exact names, on which the index of dependents relies.
    """
    owner, uses, conditions = f"group {group.name!r}", _trimmed(group.uses), _trimmed(group.node_conditions)
    if problem := amounts_problem(uses):
        return bad_property(owner, "Uses", problem)
    if problem := next(filter(None, map(condition_problem, conditions)), None):
        return bad_property(owner, "NodeConditions", problem)
    followed = _exact_names(config, group, FOLLOWS, (group.failover_follows,))
    if isinstance(followed, Report):
        return followed
    fields: dict[str, Any] = {"uses": uses, "node_conditions": conditions, "failover_follows": "".join(followed)}
    for kind in KINDS:
        names = fields[kind.field] = _exact_names(config, group, kind.property_name, getattr(group, kind.field))
        if isinstance(names, Report):
            return names
    changed = replace(group, **fields)
    unchanged = changed.provider_names == config.groups[group.id].provider_names
    return changed if unchanged else _check_graph(config, changed) or changed


def _trimmed(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(filter(None, (each.strip(" \t") for each in texts)))


def _exact_names(config: Config, group: Group, property_name: str, names: Iterable[str]) -> tuple[str, ...] | Report:
    found: dict[str, None] = {}
    for name in _trimmed(names):
        other = config.group_named(name)
        if other is None:
            problem = f"there is no group {name[:64]!r}; create it first, or correct the name"
        elif other.instance_of is not None:
            problem = f"{other.name} is an instance; name its parallel group {config.groups[other.instance_of].name}"
        elif other.id == group.id:
            problem = "it names the group itself; name another group"
        else:
            found[other.name] = None
            continue
        return bad_property(f"group {group.name!r}", property_name, problem)
    return tuple(found)


def _check_graph(config: Config, group: Group) -> Report | None:
    """Refuse new dependencies of the group that close a cycle or make a chain too long."""
    below = _levels(group, lambda each: named(config, each.provider_names))
    if below and group.id in below[-1]:
        cycle = [group]
        for level in reversed(below):
            cycle.insert(0, level[cycle[0].id])
        path = " -> ".join(each.name for each in cycle)
        message = Message(
            "The groups would depend on each other in a cycle: {path}. Remove one of these dependencies.", path=path
        )
        return Report(code="circular-dependency", status=_STATUS_CIRCULAR, message=message)
    above = _levels(group, lambda each: (one for one, _ in dependents(config, each) if one.instance_of is None))
    if len(below) + 1 + len(above) > CHAIN_LENGTH_MAX:
        message = Message(
            "Group {group!r} would be part of a dependency chain of more than {limit} groups. Merge some of these"
            " groups, or remove a dependency.",
            group=group.name,
            limit=CHAIN_LENGTH_MAX,
        )
        return Report(code="limit-reached", status=Win32.INVALID_PARAMETER, message=message)
    return None


def _levels(start: Group, neighbours: Callable[[Group], Iterable[Group]]) -> list[Mapping[GroupId, Group]]:
    """Return the groups that are 1, 2, ... steps away, each with its predecessor. A return to ``start`` ends this."""
    levels: list[Mapping[GroupId, Group]] = []
    current = [start]
    while steps := {one.id: (one, each) for each in current for one in neighbours(each)}:
        levels.append({key: predecessor for key, (_, predecessor) in steps.items()})
        current = [] if start.id in steps else [one for one, _ in steps.values()]
    return levels


def check_not_referenced(config: Config, group: Group) -> Report | None:
    """Refuse to delete a group that another group names."""
    users = [(each, kind.property_name) for each, kind in dependents(config, group)]
    users += [(each, FOLLOWS) for each in config.groups.values() if each.failover_follows == group.name]
    places = [f"{name} of {each.name}" for each, name in users if each.instance_of is None]
    if not places:
        return None
    message = Message(
        "Group {group!r} cannot be deleted while it is in {places}. Remove it there first.",
        group=group.name,
        places=Listed(places[:8]),
    )
    return Report(code="dependents-exist", status=Win32.DEPENDENT_RESOURCE_EXISTS, message=message)
