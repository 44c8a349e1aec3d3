"""Warnings about primaries whose planned moves cannot be verified, for commands and for ``cluster validate``."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.diagnostics.snapshot import about_resource
from clussvc.groups.switchover import running_reports
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Problem
from clussvc.model.resources.ocf_agents import POSITION_COMMAND
from clussvc.model.states import ResourceState
from clussvc.state.apply.replicas.forced_promotion import uses_scores
from clussvc.state.instances import replicas_of
from clussvc.state.updates import MoveGroup, RemovePossibleOwner, StopNode, Update, flattened


def switchover_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Problem]:
    """Yield the findings for these groups, or for the whole cluster."""
    for resource in config.resources.values():
        if (not groups or resource.group in groups) and (finding := _unverified(config, resource)):
            yield finding


def switchover_notes(config: Config, update: Update) -> Iterator[str]:
    """Yield a warning for each such primary that the update moves."""
    for group in dict.fromkeys(group for part in flattened(update) for group in _moved_groups(config, part)):
        for resource in config.resources_of(group):
            if resource.state is ResourceState.ONLINE and (finding := _unverified(config, resource)):
                yield finding.with_next_step


def _moved_groups(config: Config, update: Update) -> Iterator[GroupId]:
    match update:
        case MoveGroup() if update.group in config.groups and update.to != config.groups[update.group].owned:
            yield update.group
        case StopNode():
            yield from (group.id for group in config.groups_owned_by(update.node))
        case RemovePossibleOwner() if update.resource in config.resources:
            group = config.groups[config.resources[update.resource].group]
            if group.owned == update.node:
                yield group.id


def _unverified(config: Config, primary: Resource) -> Problem | None:
    replicas = replicas_of(config, primary)
    if not replicas or all(report.has_positions for report in running_reports(config, primary).values()):
        return None
    replica = config.resources[replicas[0].instance_of or replicas[0].id]
    text = f"A move of {primary.name} is not verified, and can lose writes: {replica.name} reports no position."
    step = f"Set {POSITION_COMMAND} on" if uses_scores(config, primary) else "Add replication_position to the code of"
    remedy = f"{step} {replica.name}, and restart its instances."
    return about_resource(config, primary, "configuration").warning("switchover-unverified", text, remedy)
