"""Alternatives in an "or" dependency, and multi-subnet groups, which have one alternative address for each subnet.

An alternative is *idle* on a node that is not one of its possible owners, or that lacks its subnet. It stays offline
there and counts for nothing, as long as its dependents can do without it. An alternative that is down for another
reason is *spare* while its dependents have another one; it does not determine the state of its group.

Only a node knows all its subnets. The owner therefore tries each address once, and recognises the error.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from clussvc.model.config import Config
from clussvc.model.facts.resources.details import IdleAlternative
from clussvc.model.facts.resources.readiness import SubnetMissing
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.state.resources.dependency import blocked_by, is_optional


def dispensable(missing: Collection[ResourceId], resources: Sequence[Resource]) -> set[ResourceId]:
    """Return the alternatives among the ``missing`` resources whose dependents can run without all of those."""
    optional = {one for each in resources if each.alternatives for one in each.depends_on if is_optional(each, one)}
    if not (found := optional.intersection(missing)):
        return found
    blocked = blocked_by(set(missing), resources)
    return found - {one for each in resources if each.id in blocked for one in each.depends_on}


def not_allowed_on(node: NodeId | None, resources: Iterable[Resource]) -> set[ResourceId]:
    """Return the resources of which the node is not a possible owner."""
    return {each.id for each in resources if each.possible_owners is not None and node not in each.possible_owners}


def group_owners(config: Config, resource: Resource) -> tuple[NodeId, ...] | None:
    """Return the nodes to which this resource restricts its group; None means every node.

    These are its possible owners, and the nodes on which another alternative can replace it.
    """
    possible = resource.possible_owners
    if possible is None:
        return possible
    members = list(config.resources_of(resource.group))
    if not any(each.alternatives for each in members):
        return possible
    others = (node for node in config.nodes if node not in possible)
    return (*possible, *(node for node in others if resource.id in dispensable(not_allowed_on(node, members), members)))


def permits_group(config: Config, resource: Resource, node: NodeId) -> bool:
    """Return whether the possible owners of this resource allow its group on the node."""
    owners = group_owners(config, resource)
    return owners is None or node in owners


def is_idle(resource: Resource) -> bool:
    """Return whether the owner has reported that it does not use this alternative."""
    return resource.state is ResourceState.OFFLINE and isinstance(resource.detail, IdleAlternative)


def without_spares(resources: Iterable[Resource]) -> list[Resource]:
    """Return the resources that determine the state of their group: all except idle and spare alternatives."""
    members = list(resources)
    if not any(each.alternatives for each in members):
        return members
    spare = dispensable({each.id for each in members if each.state is not ResourceState.ONLINE}, members)
    return [each for each in members if each.id not in spare and not is_idle(each)]


def idle_if_owned(config: Config, node: NodeId, problems: Mapping[ResourceId, Iterable[str]]) -> set[ResourceId]:
    """Return the resources whose readiness problems on the node do not matter, because they would be idle there."""
    lacking = {key for key, texts in problems.items() if any(map(SubnetMissing.occurs_in, texts))}
    found: set[ResourceId] = set()
    for group in {config.resources[key].group for key in lacking}:
        members = list(config.resources_of(group))
        found |= dispensable(lacking | not_allowed_on(node, members), members)
    return found
