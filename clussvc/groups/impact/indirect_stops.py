"""The running groups that a change stops although they should stay online. The answer to every change names them."""

from __future__ import annotations

from typing import Final

from clussvc.groups.impact.forecast import is_running
from clussvc.groups.planning.planner import plan
from clussvc.groups.reporting.what_if import Changed, project
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.state.apply.entry import config_after
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.constraints.dependencies import is_wanted
from clussvc.state.updates import (
    CreateResource,
    RemovePossibleOwner,
    SetGroupProperties,
    SetResourceProperties,
    StopNode,
    Update,
    flattened,
)

NOTES_MAX: Final = 10


def indirect_stop_notes(config: Config, update: Update, now_ms: int) -> list[str]:
    """Return a sentence for each of the first such groups."""
    notes = [f"This stops group {name}, because {why}." for name, why in indirect_stops(config, update, now_ms).items()]
    more = len(notes) - NOTES_MAX
    return notes if more <= 1 else [*notes[:NOTES_MAX], f"It stops {more} more groups. See: cluster status"]


def indirect_stops(config: Config, update: Update, now_ms: int) -> dict[str, str]:
    """Return the names of those groups, each with the reason why it cannot start again."""
    if not may_stop_groups(config, update, now_ms):
        return {}
    projection = project(config, Changed(updates=(update,)), now_ms=now_ms)
    after, stopped = projection.config, {}
    for key, reason in projection.blocked.items():
        group = after.groups[key]
        siblings = after.instances_of(group.instance_of) if group.instance_of is not None else ()
        if any(sibling.id not in projection.blocked for sibling in siblings):
            continue
        if key in config.groups and _runs(config, config.groups[key]) and is_wanted(after, group):
            stopped[group.name] = reason
    return stopped


def _runs(config: Config, group: Group) -> bool:
    return group.move is None and any(map(is_running, config.resources_of(group.id)))


def may_stop_groups(config: Config, update: Update, now_ms: int) -> bool:
    """Return False for the many changes that need no simulation, which is slow in a large cluster."""
    if any(isinstance(part, RemovePossibleOwner | StopNode) for part in flattened(update)):
        return True
    if all(map(_adds_no_constraint, flattened(update))) and not _has_constraints(config):
        return False
    after = config_after(config, update, NodeId(0), now_ms)
    if not _has_constraints(after):
        return False
    in_transit = any(group.move is not None or group.waiting for group in after.groups.values())
    return in_transit or bool(plan(after, now_ms=now_ms, max_decisions=1).updates)


def _adds_no_constraint(update: Update) -> bool:
    """Return whether the update only creates a resource or sets private properties."""
    return isinstance(update, CreateResource | SetGroupProperties | SetResourceProperties) and not update.common


def _has_constraints(config: Config) -> bool:
    return any(needs_permission(config, group) for group in config.groups.values())
