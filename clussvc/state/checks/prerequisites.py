"""Prerequisites for bringing resources online: required properties, required dependencies and free ports."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.config import Config
from clussvc.model.levels import INDIRECT_PROVIDERS_LEVEL
from clussvc.model.messages import Message, joined
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, missing_dependency, not_configured, type_not_found
from clussvc.model.resources.resource_type import stands_for
from clussvc.model.win32 import Win32
from clussvc.state.checks.claims import check_ports
from clussvc.state.instances import primary_resources_of
from clussvc.state.resources.dependency import graph_of, providers_closure
from clussvc.state.resources.known_types import check_private, find_type, type_names
from clussvc.state.secret_values import marked_names


def check_prerequisites(config: Config, resources: Sequence[Resource]) -> Report | None:
    """Return the refusal for the first missing prerequisite, or None if all these resources may be brought online."""
    for resource in resources:
        if not resource.enabled:
            name = config.resources[resource.instance_of].name if resource.instance_of else resource.name
            message = Message(
                'Resource {name!r} is disabled. Enable it first: cluster resource enable "{name}"', name=name
            )
            return Report(code="resource-disabled", status=Win32.INVALID_STATE, message=message)
        info = find_type(config, resource.type)
        if info is None:
            return type_not_found(resource.type, type_names(config))
        for wanted in info.required_dependencies:
            if not _depends_on_type(config, resource, wanted):
                return missing_dependency(resource.name, info.name, wanted)
        problems = check_private(info, resource.private, marked_names(config, resource))
        if info.leads and not problems:
            problems = _primary_problems(config, resource, str(resource.private.get(info.leads, "")))
        if problems:
            return not_configured(resource.name, joined(problems))
    return check_ports(config, resources)


def _depends_on_type(config: Config, resource: Resource, wanted: str) -> bool:
    """Return whether a provider has the type. Scripts from MSCS name only the Network Name, and mean its address."""
    providers = resource.depends_on
    if config.level >= INDIRECT_PROVIDERS_LEVEL:
        providers = providers_closure(graph_of(config.resources_of(resource.group)), providers)
    types = (find_type(config, config.resources[provider].type) for provider in providers)
    return any(info is not None and stands_for(info, wanted) for info in types)


def _primary_problems(config: Config, primary: Resource, name: str) -> tuple[str, ...]:
    """Check that exactly one primary resource manages the replicas, and that its group is not parallel.

    That ensures a single primary.
    """
    replicated = config.resource_named(name)
    if replicated is None or not config.groups[replicated.group].parallel:
        return (
            Message(
                "it should manage the replicas of {name!r}, which is not a resource of a parallel group",
                name=name,
            ),
        )
    if config.groups[primary.group].parallel or primary.instance_of is not None:
        return (
            Message(
                "a primary resource cannot be in a parallel group",
            ),
        )
    others = (each for each, _ in primary_resources_of(config, replicated) if each.id != primary.id)
    return tuple(
        Message(
            "{name!r} also manages the replicas of {replicated!r}; delete one of the two",
            name=each.name,
            replicated=replicated.name,
        )
        for each in others
    )
