"""Validation findings about properties: failed reloads, warnings of resources, and mistakes in stored values."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator

from clussvc.diagnostics.validate.findings import FAIL, WARNING, Finding
from clussvc.diagnostics.validate.share_overlaps import overlap_findings, state_findings
from clussvc.global_update.instances import replicas_of
from clussvc.model.config import Config, Resource
from clussvc.model.ids import GroupId
from clussvc.model.properties import kind_of
from clussvc.model.resources.ocf_agents import OCF_TYPE, needs_leadership, notification_problem
from clussvc.model.suggestions import command
from clussvc.model.user_input.known_settings import PropertyOwner
from clussvc.resources.checkpoints import unsaved_warnings
from clussvc.resources.mistakes import mistakes_of


def property_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Finding]:
    """Yield the findings for these groups and their resources, or for the whole cluster."""
    chosen = [each for each in config.groups.values() if each.instance_of is None and (not groups or each.id in groups)]
    owners: list[PropertyOwner] = [*chosen, *(each for group in chosen for each in config.resources_of(group.id))]
    if not groups:
        owners += [config, *config.nodes.values(), *config.all_networks]
    for owner in owners:
        for mistake in mistakes_of(config, owner):
            text = f"Property {mistake.name} of {kind_of(owner)} {owner.name}: {mistake.reason}."
            unset = ("config", "unset") if owner is config else (kind_of(owner), "unset", owner.name)
            remedy = f"Correct it, or remove it: {command(*unset, mistake.name, '--private')}"
            private = mistake.name.casefold() in map(str.casefold, owner.private)
            yield Finding(FAIL if mistake.certain else WARNING, "configuration", text, remedy if private else "")
    yield from _of_agents(config, [each for each in owners if isinstance(each, Resource) and each.type == OCF_TYPE])
    yield from overlap_findings(config, [each for each in owners if isinstance(each, Resource)])
    yield from state_findings(config, [each for each in owners if isinstance(each, Resource)])
    yield from _reported(config, groups)


def _of_agents(config: Config, agents: Collection[Resource]) -> Iterator[Finding]:
    """Report OCF agents that cannot replicate as they are configured."""
    promoted = {one.instance_of for each in config.resources.values() if agents for one in replicas_of(config, each)}
    for resource in agents:
        name = resource.name
        if problem := notification_problem(resource.private):
            yield Finding(FAIL, "configuration", f"{name}: {problem}.")
        if needs_leadership(resource.private) and resource.id not in promoted:
            remedy = (
                "Keep it in a parallel group, and add a Leadership to an ordinary group: "
                f"cluster resource create NAME --group GROUP --type Leadership Of={shlex.quote(name)}"
            )
            yield Finding(WARNING, "configuration", f"{name} cannot start, because no Leadership promotes it.", remedy)


def _reported(config: Config, groups: Collection[GroupId]) -> Iterator[Finding]:
    own = [resource for group in groups for resource in config.resources_of(group)]
    groups = {*groups, *(replica.group for resource in own for replica in replicas_of(config, resource))}
    for resource in config.resources.values():
        if groups and resource.group not in groups and config.groups[resource.group].instance_of not in groups:
            continue
        if (failure := resource.reload_failure) is not None:
            name = config.resources[resource.instance_of or resource.id].name
            remedy = f"Correct the values, or set them again to retry: {command('resource', 'set', name)} NAME=VALUE"
            yield Finding(FAIL, "groups", f"{resource.name} {failure.summary}.", remedy)
        for text in resource.active_warnings:
            level = FAIL if text in unsaved_warnings(resource).values() else WARNING
            yield Finding(level, "groups", f"{resource.name}: {text.rstrip('.')}.")
