"""Checks of changes to dependencies, limits and the other properties that constrain placement."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from clussvc.api.support.arguments import Assigned
from clussvc.groups.replica_users import replicas_used_by
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.properties.common import find_property
from clussvc.model.reports import Report, needs_level
from clussvc.model.view import LiveView
from clussvc.model.win32 import Win32
from clussvc.state.apply.entry import config_after
from clussvc.state.constraints.capacity import Usage
from clussvc.state.constraints.dependencies import KINDS, all_firm_providers, is_wanted
from clussvc.state.constraints.feasibility import infeasibility, unlimited_uses
from clussvc.state.hooks.problems import UNFINISHED
from clussvc.state.instances import primary_resources_of
from clussvc.state.updates import (
    SetGroupProperties,
    SetNodeProperties,
    SetResourceProperties,
    Update,
    flattened,
)

NOTES_MAX: Final = 10
_DECIDE_FEASIBILITY: Final = frozenset({"uses", "limits", "firmlocaldependencies", "strictantiaffinity"})
_KINDS: Final = {SetGroupProperties: "group", SetNodeProperties: "node", SetResourceProperties: "resource"}


def level_refusal(config: Config, update: Update) -> Report | None:
    """Refuse a property of a later functional level, which ``apply`` or an older node would report as unknown."""
    levels = (known.level for kind, name in _changed_properties(update) if (known := find_property(kind, name)))
    needed = max(levels, default=0)
    return needs_level(needed, config.level) if needed > config.level else None


def _changed_properties(update: Update) -> Iterator[tuple[str, str]]:
    for each in flattened(update):
        if isinstance(each, SetGroupProperties | SetNodeProperties | SetResourceProperties):
            yield from ((_KINDS[type(each)], name.casefold()) for name in each.common)


def feasibility_notes(config: Config, update: Update, proposer: NodeId) -> list[str]:
    """Warn about the groups that could start on no node because of this update."""
    if _DECIDE_FEASIBILITY.isdisjoint(name for _, name in _changed_properties(update)):
        return []
    known, found = set(_infeasible(config)), _infeasible(config_after(config, update, proposer, 0))
    return [each for each in found if each not in known][:NOTES_MAX]


def _infeasible(config: Config) -> Iterator[str]:
    empty = Usage(config)
    for group in config.groups.values():
        if group.instance_of is None and (reason := infeasibility(config, group, empty)):
            yield f"Group {group.name} cannot start on any node: {reason}. Change one of these settings."
        if group.instance_of is None and (reason := unlimited_uses(config, group)):
            yield f"Group {group.name} uses an unknown limit: {reason}. Correct the name, or set the nodes' Limits."


def with_whole_group_name(config: Config, one: Assigned) -> Assigned:
    """Undo the split of a list of providers that is really the name of one group with a comma."""
    is_list = any(one.name.casefold() == kind.property_name.casefold() for kind in KINDS)
    if is_list and config.group_named(one.text) and not all(map(config.group_named, one.parts)):
        return replace(one, parts=(one.text,))
    return one


def busy_provider_refusal(config: Config, group: Group, view: Callable[[], LiveView]) -> Report | None:
    """Refuse a start that would also start a database that a restore, upgrade or adoption has stopped."""
    own = {each.id for resource in config.resources_of(group.id) for each in replicas_used_by(config, resource)}
    for provider in (each for each in all_firm_providers(config, group) if not is_wanted(config, each)):
        members = [
            one for each in (provider, *config.instances_of(provider.id)) for one in config.resources_of(each.id)
        ]
        resources = [*members, *(replica for each in members for replica in replicas_used_by(config, each))]
        if any(each.id in own for each in resources):
            continue  # The group is part of that database, so the operation itself starts it.
        parents = (config.resources[each.instance_of or each.id] for each in resources)
        primaries = (primary for parent in parents for primary, _ in primary_resources_of(config, parent))
        groups = {provider.name, *(config.groups[primary.group].name for primary in primaries)}
        problems = (one for one in view().type_problems if one.code == UNFINISHED and one.group in groups)
        if problem := next(problems, None):
            message = f"Group {group.name!r} depends on {provider.name!r}, and would start it, but {problem.summary}"
            return Report.of(
                problem.code, Win32.INVALID_STATE, "{message}; finish or revert that first.", message=message
            )
    return None
