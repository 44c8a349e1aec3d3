"""The configuration with the true state of this node's autonomous instances, which the log may not have."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from clussvc.groups.autonomy.permits import own_instances
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.states import ResourceState
from clussvc.model.user_input.phrases import joined
from clussvc.model.view import LiveView
from clussvc.nlb.balancers import is_stopped_host
from clussvc.nlb.host_commands import with_host_lines
from clussvc.state.instances import resource_instances
from clussvc.state.result import all_offline, with_groups, with_node, with_resources


def with_host_states(config: Config, lines_by_farm: Mapping[ResourceId, Sequence[str]]) -> Config:
    """Return the configuration with ``HostStates`` lines that the log does not have."""
    changed = []
    for key, lines in lines_by_farm.items():
        farm = config.resources.get(key)
        if farm is not None and lines:
            changed += [with_host_lines(resource, lines) for resource in (farm, *resource_instances(config, farm))]
    return with_resources(config, changed) if changed else config


def with_held_instances(config: Config, view: LiveView) -> Config:
    """Return the configuration in which the node owns the instances that it holds, with their local states."""
    config = with_host_states(config, view.host_states)
    resources = []
    groups = {}
    for key, held in view.held.items():
        resource = config.resources.get(key)
        if resource is None:
            continue
        warnings = {name: text for name, text in {**resource.warnings, **held.warnings}.items() if text}
        resources.append(replace(resource, state=held.state, detail=held.detail, warnings=warnings))
        group = config.groups[resource.group]
        if group.owned != view.node:
            groups[group.id] = replace(group, owner=view.node, released=False, move=None)
    return with_resources(with_groups(config, groups.values()), resources)


def without_silent_nodes(config: Config, view: LiveView) -> Config:
    """Return the configuration in which nothing is online on the nodes that this one does not hear."""
    silent = config.nodes.keys() - view.heard - {view.node}
    return all_offline(config, [group.id for group in config.groups.values() if group.owned in silent])


def with_answering_hosts(config: Config, view: LiveView, answering: Collection[str]) -> Config:
    """Return a guess for a node without quorum: the named nodes run their autonomous instances, and no others do."""
    for node in config.nodes.values():
        running = own_instances(config, node.id) if node.name in answering and node.id != view.node else []
        config = with_groups(config, [replace(group, released=True) for group in config.groups_owned_by(node.id)])
        config = with_groups(config, [replace(group, released=False, move=None) for group in running])
        resources = (resource for group in running for resource in config.resources_of(group.id))
        online = [replace(resource, state=ResourceState.ONLINE) for resource in resources if resource.persistent_state]
        config = with_node(with_resources(config, online), replace(node, up=node.id in view.heard | {view.node}))
    return with_held_instances(config, view)


def online_instances(config: Config, view: LiveView) -> list[Group]:
    """Return the autonomous instances that are fully online on this node."""
    states: dict[GroupId, set[ResourceState]] = {}
    for key, held in view.held.items():
        resource = config.resources.get(key)
        if resource is not None and resource.persistent_state:
            states.setdefault(resource.group, set()).add(held.state)
    return [config.groups[group] for group, found in states.items() if found == {ResourceState.ONLINE}]


def serving_since(config: Config, view: LiveView, now_ms: int) -> dict[GroupId, int]:
    """Return the time since which each autonomous instance has been serving on this node."""
    config = with_host_states(config, view.host_states)
    since = {}
    for instance in online_instances(config, view):
        held = [resource for resource in config.resources_of(instance.id) if resource.id in view.held]
        if not any(is_stopped_host(resource, config.node_name(view.node)) for resource in held):
            durations = (view.held[resource.id].online_ms for resource in held if resource.persistent_state)
            since[instance.id] = now_ms - min(durations)
    return since


def describe_running(config: Config, view: LiveView) -> str:
    """Return what this node runs without quorum, such as "no groups" or "only WEB#1"."""
    names = [group.name for group in online_instances(config, view)]
    return f"only {joined(names)}" if names else "no groups"
