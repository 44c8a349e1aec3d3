"""The state of a group as its dependents see it, and the start and stop order that follows from it."""

from __future__ import annotations

from collections.abc import Container
from enum import IntEnum, unique

from clussvc.model.config import Config
from clussvc.model.facts.groups.constraints import ProviderPartlyOffline, ProviderUnavailable
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.states import CONSTRAINT_CAUSES, MoveCause, ResourceState
from clussvc.state.constraints.conditions import unmet_condition
from clussvc.state.constraints.dependencies import dependents, instances_or_self, is_wanted, named
from clussvc.state.resources.dependency import disabled_resources, is_optional


@unique
class Availability(IntEnum):
    """How much a provider offers to its dependents, from worst to best."""

    OFFLINE = 0
    BLOCKED = 1
    """It should be online, but no node can start it. Only the planner determines this."""
    STALLED = 2
    """It waits for a provider of its own that has failed. Only the planner determines this."""
    FAILED = 3
    MOVING = 4
    STARTING = 5
    UNSETTLED = 6
    """It may resume after a suspension, or a new resource is not online yet. Dependents neither stop nor start."""
    ONLINE = 7

    @property
    def key(self) -> str:
        """The value of ``ProviderUnavailable.state``."""
        return self.name.lower()


def essential_resources(config: Config, group: Group) -> list[Resource]:
    """Return the resources that must be online for the group to count as online.

    Left out are disabled resources, alternatives in an "or" dependency, and new resources that nobody has started.
    """
    members = list(config.resources_of(group.id))
    skipped = disabled_resources(members)
    for each in members:
        if each.alternatives:
            skipped.update(one for one in each.depends_on if is_optional(each, one))
        if each.unproven and not each.since_ms and not each.persistent_state:
            skipped.add(each.id)
    return [each for each in members if each.id not in skipped] if skipped else members


def availability(config: Config, group: Group) -> Availability:
    """Return the availability of a failover group or of an instance."""
    members = essential_resources(config, group)
    if not members or not all(each.persistent_state for each in members):
        return Availability.OFFLINE
    if group.move is not None:
        return Availability.MOVING
    if group.may_resume and _owner_is_expected(config, group):
        return Availability.UNSETTLED
    if group.released or any(each.restarting for each in members):
        return Availability.MOVING
    if group.waiting:
        return Availability.STARTING
    missing = [each for each in members if each.state is not ResourceState.ONLINE]
    if not missing:
        return Availability.ONLINE
    if not all(each.unproven for each in members) and all(each.unproven for each in missing):
        return Availability.UNSETTLED
    failing = group.halted or any(_is_failing(each, group.owner) for each in missing)
    return Availability.FAILED if failing else Availability.STARTING


def _owner_is_expected(config: Config, group: Group) -> bool:
    owner = config.nodes.get(group.owner) if group.owner is not None else None
    delay = group.measured_wait_ms if group.failover_delay_s == MEASURED_DELAY else group.failover_delay_s
    return owner is not None and (owner.up or (group.awaits_owner and delay != 0))


def _is_failing(resource: Resource, node: NodeId | None) -> bool:
    """Return whether the resource has failed on the node and has not been online since."""
    failed_here = any(each.node == node and not each.recovered for each in resource.failures)
    return failed_here or resource.state is ResourceState.FAILED


def may_be_running(config: Config, group: Group) -> bool:
    """Return whether the owner runs anything of the group, or is allowed to start it."""
    if group.released or group.waiting:
        return False
    return any(
        each.persistent_state or each.state is not ResourceState.OFFLINE for each in config.resources_of(group.id)
    )


def unmet_requirement(
    config: Config, group: Group, needed: Availability, *, failed: Container[GroupId] = ()
) -> str | None:
    """Describe a firm dependency or node condition that is not met on the group's owner, or return None.

    Providers must have the availability ``needed``. Those in ``failed`` count as failed, whatever their state.
    """
    assert group.owner is not None
    owner = config.nodes[group.owner]
    for names, local in ((group.firm_local_dependencies, True), (group.firm_dependencies, False)):
        for provider in named(config, names):
            states = [
                Availability.FAILED if each.id in failed else availability(config, each)
                for each in instances_or_self(config, provider)
                if not local or each.owner == owner.id
            ]
            best = max(states, default=None)
            if best is Availability.MOVING and not provider.parallel:
                return ProviderUnavailable(provider=provider.name, state=_interruption(provider))
            if best is None or best < needed:
                return describe_need(config, provider, best, owner.name if local else "")
    return unmet_condition(group, owner)


def _interruption(provider: Group) -> str:
    if provider.move is None:
        return "lost-node" if provider.released else "restarting"
    return "stopping" if provider.move.cause in CONSTRAINT_CAUSES else "leaving"


def describe_need(config: Config, provider: Group, state: Availability | None, node: str = "") -> str:
    """Describe a provider that is not available on a node, or anywhere. The state None means that it is absent."""
    if state is Availability.OFFLINE and provider.persistent_state:
        members = essential_resources(config, provider)
        if not members:
            return ProviderUnavailable(provider=provider.name, state="empty")
        if stopped := next((each for each in members if not each.persistent_state), None):
            return ProviderPartlyOffline(provider=provider.name, resource=stopped.name)
    if not node or (state is not None and not provider.parallel):
        return ProviderUnavailable(provider=provider.name, state=(state or Availability.OFFLINE).key)
    return ProviderUnavailable(provider=provider.name, state="absent" if state is None else state.key, node=node)


def stopping_dependents(config: Config, group: Group) -> list[Group]:
    """Return the dependents that are stopping, and which the group must outlast if it stops too.

    A failover waits only for firm local dependents, which may be using the group's file systems.
    """
    urgent = group.move is not None and group.move.cause in (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)
    return [
        each
        for each, kind in dependents(config, group)
        if (kind.firm and each.owned == group.owned if kind.local else not urgent)
        and may_be_running(config, each)
        and (each.move is not None or not is_wanted(config, each))
    ]
