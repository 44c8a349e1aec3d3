"""The resources that a deployment deletes.

Each instance stops them in its turn. They are deleted after all instances have passed, so a revert only starts them.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Final

from clussvc.admin.document import BadDocument
from clussvc.admin.document.layout import PARAMETERS, RESOURCES, Plain, resource_entries
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.suggestions import command
from clussvc.nlb.balancers import has_balancer, rules_following
from clussvc.nlb.config.port_rule import parse_rule
from clussvc.nlb.config.properties import list_property
from clussvc.state.instances import primary_resources_of
from clussvc.state.object_values import DEPENDENCIES
from clussvc.state.resources.known_types import type_of

PORT_RULES: Final = "PortRules"


def unlisted_resources(config: Config, groups: Plain) -> list[str]:
    """Return the resources that the file lacks in the groups whose resources it lists. Raises BadDocument."""
    listed = {name.casefold() for name, _ in resource_entries(groups)}
    names = []
    for name, entry in groups.items():
        group = config.group_named(name)
        if group is None or RESOURCES not in entry:
            continue
        unlisted = [member for member in config.resources_of(group.id) if member.name.casefold() not in listed]
        if unlisted and not entry[RESOURCES]:
            deletion = command("group", "delete", group.name)
            raise BadDocument(f"it lists no resources of group {group.name!r}; to delete them all, run '{deletion}'")
        for resource in unlisted:
            _require_prunable(config, resource)
            names.append(resource.name)
    return names


def without_replicated(config: Config, names: Collection[str]) -> list[str]:
    """Return the resources that a revert or a rollback may delete: not those that give access to replicated data."""
    resources = ((name, config.resource_named(name)) for name in names)
    return [name for name, resource in resources if resource is None or not type_of(config, resource).leads]


def _require_prunable(config: Config, resource: Resource) -> None:
    obstacle = _obstacle(config, resource)
    if obstacle:
        raise BadDocument(
            f"resource {resource.name!r} is not in the file, but cannot be pruned because {obstacle}; list it in the "
            "file, or first use 'cluster resource rename' or 'cluster resource delete'"
        )


def _obstacle(config: Config, resource: Resource) -> str:
    declaration = type_of(config, resource)
    is_replicated = bool(declaration.leads) or any(primary_resources_of(config, resource))
    initializes_data = any(known.state == "one-shot" for known in declaration.private)
    if declaration.resource_class == "Storage" or is_replicated or initializes_data:
        return "it holds data"
    if any(checkpoint.resource == resource.id for checkpoint in config.checkpoints.values()):
        return "its checkpoints would be lost"
    if has_balancer([resource]):
        return "the rollout relies on this load balancer"
    for balancer, _ in rules_following(config, resource):
        if balancer.group != resource.group:
            return f"a port rule of {balancer.name!r} in another group follows it"
    return ""


def detach(config: Config, groups: Plain, deleted: Collection[str]) -> None:
    """Remove the deleted resources from the entries, and from the dependencies that the file leaves unspecified."""
    for group in groups.values():
        for name in deleted:
            group.get(RESOURCES, {}).pop(name, None)
    for name, entry in resource_entries(groups):
        resource = config.resource_named(name)
        providers = [config.resources[key].name for key in resource.depends_on] if resource else []
        if any(provider in deleted for provider in providers):
            entry.setdefault(DEPENDENCIES, [provider for provider in providers if provider not in deleted])


def interim_rules(balancer: Resource, deleted: Collection[str]) -> Plain:
    """Return the properties with which a load balancer's rules no longer follow the deleted resources, if any do.

    During the rollout some hosts run the old server and some the new one, so a rule can follow neither.
    """
    gone = {name.casefold() for name in deleted}
    present = [*list_property(balancer.private, PORT_RULES)]
    rules = []
    for text in present:
        rule = parse_rule(text)
        if isinstance(rule, str) or rule.resource.casefold() not in gone:
            rules.append(text)
        else:
            rules.append(replace(rule, resource="").text())
    return {PORT_RULES: rules} if rules != present else {}


def require_updated_rules(before: Config, after: Config, groups: Plain, deleted: Collection[str]) -> None:
    """Raise BadDocument unless the file has new port rules in place of those that follow a deleted resource."""
    for name, entry in resource_entries(groups):
        old = before.resource_named(name)
        if old is None or not has_balancer([old]) or not interim_rules(old, deleted):
            continue
        given = {key.casefold() for key in entry.get(PARAMETERS) or {}}
        if PORT_RULES.casefold() not in given or interim_rules(after.resources[old.id], deleted):
            raise BadDocument(f"a port rule of {name!r} follows a resource that would be deleted; update {PORT_RULES}")
