"""Queries about Network Load Balancing (NLB) resources that the rest of the configuration needs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.conditions import NOT_READY
from clussvc.model.states import ResourceState
from clussvc.nlb.config.port_rule import PortRule, parse_rule
from clussvc.nlb.config.properties import (
    AGREED_PROPERTIES,
    PLANNED_DRAIN_S,
    RESTART_PROPERTIES,
    TYPE_NAME,
    list_property,
    team_id,
)
from clussvc.nlb.control import AdminState, HostAdminState, parse_admin_states
from clussvc.nlb.host_warnings import SETTINGS, is_host_warning


def has_balancer(resources: Iterable[Resource]) -> bool:
    """Return whether one of the resources makes its node a load-balancing host."""
    return any(each.type == TYPE_NAME for each in resources)


def host_warnings_of(resource: Resource) -> list[str]:
    """Return the warnings that a load-balancing host has raised. Status reports them for its farm."""
    return [text for key, text in resource.warnings.items() if resource.type == TYPE_NAME and is_host_warning(key)]


def drains_connections(resource: Resource) -> bool:
    """Return whether the resource is a load-balancing host that waits for open connections when it goes offline."""
    return resource.type == TYPE_NAME and bool(resource.private.get("DrainSeconds", PLANNED_DRAIN_S))


def unready_reason(config: Config, host: Resource) -> str:
    """Return why the servers in the host's group cannot take clients, or an empty string.

    The servers are the resources with a readiness check. Those that are set to be offline count only if all are.
    """
    servers = [resource for resource in config.resources_of(host.group) if resource.private.get("ReadinessCheck")]
    wanted = [server for server in servers if server.persistent_state] or servers
    for server in wanted:
        if server.state is not ResourceState.ONLINE or is_avoided(config, server):
            return f"Resource '{server.name}' is not ready."
    return ""


def is_avoided(config: Config, server: Resource) -> bool:
    """Return whether an online instance fails its readiness check while another one passes it.

    If none passes, the cause is probably shared or in the check. Clients are then better off with all than with none.
    """
    if NOT_READY not in server.warnings or server.instance_of is None:
        return False
    siblings = (other for other in config.resources.values() if other.instance_of == server.instance_of)
    return any(other.state is ResourceState.ONLINE and NOT_READY not in other.warnings for other in siblings)


def servers_are_stopping(config: Config, host: Resource) -> bool:
    """Return whether a resource in the host's group, other than a load-balancing host, is going offline."""
    others = (resource for resource in config.resources_of(host.group) if resource.type != TYPE_NAME)
    return any(resource.state is ResourceState.OFFLINE_PENDING for resource in others)


def outdated_settings(host: Resource) -> list[str]:
    """Return the changed properties that keep a host with the new values from joining this one."""
    if host.type != TYPE_NAME or SETTINGS in host.warnings:
        return []
    return [name for name in AGREED_PROPERTIES if host.awaits_restart_for(name)]


def team_members(config: Config, farm: Resource) -> list[Resource]:
    """Return all members of a farm's bi-directional affinity team, or none if it is not in one."""
    team = team_id(farm.private)
    farms = (each for each in config.resources.values() if each.type == TYPE_NAME and each.instance_of is None)
    return [each for each in farms if team_id(each.private) == team] if team else []


def master_problem(config: Config, farm: Resource) -> str:
    """Return a sentence if the farm's team cannot start, because it does not have exactly one master."""
    members = team_members(config, farm)
    masters = sum(member.private.get("Master") == 1 for member in members)
    return f"The team {team_id(farm.private)!r} has {masters} masters." if members and masters != 1 else ""


def is_last_host(config: Config, instance: Group) -> bool:
    """Return whether this instance of a parallel group is the only one that serves some load-balanced cluster."""
    assert instance.instance_of is not None
    serving = [each for group in config.instances_of(instance.instance_of) for each in _serving(config, group)]
    elsewhere = {each.instance_of for each in serving if each.group != instance.id}
    return any(each.instance_of not in elsewhere for each in serving)


def _serving(config: Config, group: Group) -> Iterator[Resource]:
    if group.owned is None or group.move is not None:
        return
    node = config.node_name(group.owned).casefold()
    for each in config.resources_of(group.id):
        is_online = each.type == TYPE_NAME and each.state is ResourceState.ONLINE and each.persistent_state
        if is_online and not is_stopped_host(each, node):
            yield each


def is_stopped_host(resource: Resource, node: str) -> bool:
    """Return whether the resource is a farm whose host on that node was stopped, drained or suspended by command."""
    return commanded_state(resource, node) is not HostAdminState.STARTED


def commanded_state(resource: Resource, node: str) -> HostAdminState:
    """Return the state that commands have given a farm's host. Resources of other types count as started."""
    if resource.type != TYPE_NAME:
        return HostAdminState.STARTED
    admin_states, _ = parse_admin_states(list_property(resource.private, "HostStates"))
    own = (state for name, state in admin_states.items() if name.casefold() == node.casefold())
    return next(own, AdminState()).host


def settings_fixed_at_start(resource: Resource) -> Mapping[str, PropertyValue]:
    """Return the private properties of a resource, without those that a running host takes over by itself."""
    if resource.type != TYPE_NAME:
        return resource.effective_private
    return {name: value for name, value in resource.private.items() if name in RESTART_PROPERTIES}


def rules_following(config: Config, followed: Resource) -> list[tuple[Resource, PortRule]]:
    """Return the port rules that name this resource or one of its instances, each with its load-balancing resource."""
    return [
        (balancer, rule)
        for balancer in config.resources.values()
        if balancer.type == TYPE_NAME and balancer.instance_of is None and balancer.id != followed.id
        for rule in map(parse_rule, list_property(balancer.private, "PortRules"))
        if isinstance(rule, PortRule) and _follows(config, rule, followed)
    ]


def _follows(config: Config, rule: PortRule, resource: Resource) -> bool:
    named = config.resource_named(rule.resource) if rule.resource else None
    return named is not None and resource.id in (named.id, named.instance_of)
