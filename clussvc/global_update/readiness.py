"""Whether resources are set up far enough to be brought online: required properties and dependencies, free ports."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.global_update.claims import check_ports
from clussvc.global_update.instances import leaders_of
from clussvc.model.config import Config, Resource
from clussvc.model.reports import Report, missing_dependency, not_set_up, type_not_found
from clussvc.model.resource_type import stands_for
from clussvc.resources.known_types import check_private, find_type, type_names


def check_ready(config: Config, resources: Sequence[Resource]) -> Report | None:
    """The first thing that one of these resources lacks; None if all may be brought online."""
    for resource in resources:
        info = find_type(config, resource.type)
        if info is None:
            return type_not_found(resource.type, type_names(config))
        providers = [find_type(config, config.resources[provider].type) for provider in resource.depends_on]
        for wanted in info.required_dependencies:
            if not any(provider is not None and stands_for(provider, wanted) for provider in providers):
                return missing_dependency(resource.name, info.name, wanted)
        problems = check_private(config, info, resource.private)
        if info.leads and not problems:
            problems = _cannot_lead(config, resource, str(resource.private.get(info.leads, "")))
        if problems:
            return not_set_up(resource.name, "; ".join(problems))
    return check_ports(config, resources)


def _cannot_lead(config: Config, leader: Resource, name: str) -> tuple[str, ...]:
    """There is one leader only where one resource leads, in a group with one owner."""
    pattern = config.resource_named(name)
    if pattern is None or not config.groups[pattern.group].parallel:
        return (f"it is to lead {name!r}, which is no resource of a parallel group",)
    if config.groups[leader.group].parallel or leader.instance_of is not None:
        return ("what leads belongs into a group that runs on one node",)
    others = (each for each, _ in leaders_of(config, pattern) if each.id != leader.id)
    return tuple(f"{each.name!r} leads {pattern.name!r} as well: delete one of the two" for each in others)
