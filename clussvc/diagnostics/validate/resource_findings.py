"""Validation findings about properties: mistakes in stored values."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator

from clussvc.diagnostics.snapshot import about_resource
from clussvc.diagnostics.validate.share_overlaps import overlap_findings, state_findings
from clussvc.global_update.instances import replicas_of
from clussvc.model.config import Config, Resource
from clussvc.model.ids import GroupId
from clussvc.model.problems import Level, Problem, Subject
from clussvc.model.properties import kind_of
from clussvc.model.resources.ocf_agents import OCF_TYPE, needs_leadership, notification_problem
from clussvc.model.suggestions import command
from clussvc.model.user_input.known_settings import PropertyOwner
from clussvc.resources.mistakes import mistakes_of


def property_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Problem]:
    """Yield the findings for these groups and their resources, or for the whole cluster."""
    chosen = [each for each in config.groups.values() if each.instance_of is None and (not groups or each.id in groups)]
    owners: list[PropertyOwner] = [*chosen, *(each for group in chosen for each in config.resources_of(group.id))]
    if not groups:
        owners += [config, *config.nodes.values(), *config.all_networks]
    for owner in owners:
        for mistake in mistakes_of(config, owner):
            text = f"Property {mistake.name} of {kind_of(owner)} {owner.name}"
            unset = ("config", "unset") if owner is config else (kind_of(owner), "unset", owner.name)
            remedy = f"Correct it, or remove it: {command(*unset, mistake.name, '--private')}"
            private = mistake.name.casefold() in map(str.casefold, owner.private)
            level = Level.FAIL if mistake.certain else Level.WARNING
            subject = Subject("configuration", kind_of(owner), owner.name)
            yield subject.result(level, "property-mistake", text, remedy if private else "", cause=mistake.reason)
    yield from _of_agents(config, [each for each in owners if isinstance(each, Resource) and each.type == OCF_TYPE])
    yield from overlap_findings(config, [each for each in owners if isinstance(each, Resource)])
    yield from state_findings(config, [each for each in owners if isinstance(each, Resource)])


def _of_agents(config: Config, agents: Collection[Resource]) -> Iterator[Problem]:
    """Report OCF agents that cannot replicate as they are configured."""
    promoted = {one.instance_of for each in config.resources.values() if agents for one in replicas_of(config, each)}
    for resource in agents:
        name, subject = resource.name, about_resource(config, resource, "configuration")
        if problem := notification_problem(resource.private):
            yield subject.failure("agent-unsupported", name, "", cause=problem)
        if needs_leadership(resource.private) and resource.id not in promoted:
            remedy = (
                "Keep it in a parallel group, and add a Leadership to an ordinary group: "
                f"cluster resource create NAME --group GROUP --type Leadership Of={shlex.quote(name)}"
            )
            yield subject.warning("no-leadership", f"{name} cannot start, because no Leadership promotes it", remedy)
