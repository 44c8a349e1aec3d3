"""Groups that firm local dependencies tie to one node, and that can therefore only move together."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from clussvc.groups.planning.constraints.outlook import Outlook
from clussvc.groups.planning.hosting import Hosting
from clussvc.groups.planning.placement import constraint_obstacle, ownership_obstacle, rejection
from clussvc.groups.planning.sites import site_obstacle
from clussvc.model.config import Config
from clussvc.model.facts.groups.constraints import CannotFollow, NoRoomTogether
from clussvc.model.ids import NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.states import StartWait
from clussvc.state.constraints.availability import Availability
from clussvc.state.constraints.capacity import demand
from clussvc.state.constraints.dependencies import (
    all_firm_providers,
    closure,
    colocated_dependents,
    dependents,
    is_wanted,
    named,
)


def local_providers(config: Config, group: Group) -> list[Group]:
    """Return the group's direct firm local providers, except parallel groups."""
    return [provider for provider in named(config, group.firm_local_dependencies) if not provider.parallel]


def with_followers(outlook: Outlook, group: Group) -> list[Group]:
    """Return the group, followed by the dependents that would stop if it left its node without them."""
    return _in_start_order(outlook, [group, *closure(group, lambda member: _followers(outlook, member))])


def colocated_set(outlook: Outlook, group: Group) -> list[Group]:
    """Like :func:`with_followers`, but also include the local providers of all members. Providers come first."""

    def neighbours(member: Group) -> Iterator[Group]:
        yield from _followers(outlook, member)
        if member.firm_local_dependencies and _is_active(outlook, member):
            providers = local_providers(outlook.config, member)
            yield from (provider for provider in providers if outlook.node_of(provider) == outlook.node_of(member))

    return _in_start_order(outlook, [group, *closure(group, neighbours)])


def _in_start_order(outlook: Outlook, members: list[Group]) -> list[Group]:
    return sorted(members, key=outlook.precedence.key) if members[1:] else members


def _followers(outlook: Outlook, provider: Group) -> Iterator[Group]:
    node = outlook.node_of(provider)
    for dependent, kind in dependents(outlook.config, provider):
        if kind.firm and kind.local and outlook.node_of(dependent) == node and _is_active(outlook, dependent):
            yield dependent


def _is_active(outlook: Outlook, group: Group) -> bool:
    """Return whether the group runs on its expected node, or has a prospect of starting there."""
    node = outlook.node_of(group)
    if node is None or not is_wanted(outlook.config, group):
        return False
    if not group.waiting:
        return True
    offers = map(outlook.best_offer, all_firm_providers(outlook.config, group))
    return all(offer > Availability.BLOCKED for offer in offers) and not constraint_obstacle(outlook, group, node)


def without_inner_dependencies(config: Config, members: Sequence[Group]) -> Iterator[Group]:
    """Yield the members without their local dependencies on each other, which any common node satisfies."""
    names = {config.groups[member.instance_of or member.id].name for member in members}
    for member in members:
        firm = tuple(name for name in member.firm_local_dependencies if name not in names)
        soft = tuple(name for name in member.soft_local_dependencies if name not in names)
        yield replace(member, firm_local_dependencies=firm, soft_local_dependencies=soft) if members[1:] else member


def follows_by_itself(members: Sequence[Group], member: Group) -> bool:
    """Return whether the member is a dependent instance. It is not moved, because the target may have its own."""
    return member.instance_of is not None and member.id != members[0].id


def joint_obstacle(hosting: Hosting, members: Sequence[Group], node: NodeId) -> str | None:
    """Return why one of the members could not run on the node if all of them went there. Room is not checked."""
    config = hosting.outlook.config
    for member in without_inner_dependencies(config, members):
        resources = config.resources_of(member.id)
        if follows_by_itself(members, member):
            reason = rejection(config, resources, node)
        else:
            reason = ownership_obstacle(config, member, node, resources, hosting, allow_paused=node == member.owner)
        reason = reason or site_obstacle(config, member, node)
        if reason is None and is_wanted(config, member):
            reason = hosting.outlook.local_obstacle(member, node)
        if reason is not None:
            return reason if member.id == members[0].id else CannotFollow(group=member.name, because=reason)
    return None


def joint_shortage(outlook: Outlook, members: Sequence[Group], node: NodeId) -> str | None:
    """Return the reason if the node has no room for all members that should be online."""
    config = outlook.config
    users = [member for member in members if demand(config, member) and is_wanted(config, member)]
    if not users or not outlook.reserved.excess(node, *users):
        return None
    if not users[1:]:
        return outlook.reserved.shortage(users[0], node)
    return NoRoomTogether(node=config.node_name(node), groups=tuple(user.name for user in users[:5]))


def is_held(outlook: Outlook, group: Group) -> bool:
    """Return whether the planner must leave the group alone, because it is in transit, pinned or in maintenance."""
    if group.released or group.move is not None or group.failover is not None or group.wait is StartWait.PINNED:
        return True
    return outlook.node_of(group) != group.owner or bool(maintenance_reason(outlook.config, group))


def awaits_dependent(outlook: Outlook, members: Sequence[Group]) -> bool:
    """Return whether a local dependent outside these groups is about to need one of them where it is.

    That is so while the dependent is stopping, or while another of its local providers has failed or is starting.
    """
    config, moving = outlook.config, {member.id for member in members}
    for dependent in (dependent for member in members for dependent in colocated_dependents(config, member)):
        if dependent.id in moving or not is_wanted(config, dependent):
            continue
        if dependent.move is not None and not dependent.released:
            return True
        others = (provider for provider in local_providers(config, dependent) if provider.id != members[0].id)
        if any(Availability.FAILED <= outlook.state_of(provider) <= Availability.STARTING for provider in others):
            return True
    return False
