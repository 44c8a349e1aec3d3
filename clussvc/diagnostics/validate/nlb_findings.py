"""Findings of ``nlb diagnose``: inconsistencies between an NLB cluster and the rest of the configuration."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from clussvc.diagnostics.status.nlb_health import RUNNING, silent_host
from clussvc.global_update.instances import resource_instances
from clussvc.model.config import Config, Resource
from clussvc.model.states import ResourceState
from clussvc.nlb.config.properties import NlbProperties
from clussvc.nlb.farm_state import Farm


def config_mismatches(config: Config, resource: Resource, instance: NlbProperties) -> list[str]:
    """Return mismatches between hosts and nodes, and problems with the resources that rules follow."""
    found = []
    members = {node.name.casefold(): node for node in config.nodes.values()}
    possible = resource.possible_owners
    for one in instance.hosts:
        node = members.get(one.node.casefold())
        if node is None:
            found.append(f"{one.node} is a host, but not a node of this cluster; remove it with 'nlb removehost'.")
        elif possible is not None and node.id not in possible:
            found.append(
                f"{one.node} is a host, but not a possible owner of {resource.name!r}; add it with 'cluster resource "
                "add-owner'."
            )
    owners = [node for node in config.nodes.values() if possible is None or node.id in possible]
    found += [
        f"{node.name} is a possible owner of {resource.name!r}, but is not in HostParameters; add it with 'nlb "
        "addhost'."
        for node in owners
        if instance.host(node.name) is None
    ]
    found += [
        f"Port rule '{rule.title}' is bound to the resource {rule.resource!r}, which does not exist, so no host "
        "accepts its traffic."
        for rule in instance.cluster.rules
        if rule.resource and config.resource_named(rule.resource) is None
    ]
    found += [
        f"HostStates names {node!r}, which is not a host; the entry has no effect."
        for node in instance.admin_states
        if instance.host(node) is None
    ]
    found += [
        f"Port rule '{rule.title}' follows {server.name!r}, which is in another group than {resource.name!r}, so it may"
        " stop before DrainSeconds have passed. Put both into one group."
        for rule in instance.cluster.rules
        if resource.private.get("DrainSeconds")
        and rule.resource
        and (server := config.resource_named(rule.resource)) is not None
        and server.instance_of is None
        and server.group != resource.group
    ]
    return found


def host_findings(status: Mapping[str, Any]) -> list[str]:
    """Return what a host process reports as wrong in its answer to a status request."""
    problems = (status.get(key) for key in ("parameters_trouble", "trouble", "refused"))
    return [*status.get("findings", ()), *(f"{each[0].upper()}{each[1:].rstrip('.')}." for each in problems if each)]


def farm_findings(farm: Farm, silent: Collection[str], known: Sequence[str]) -> list[str]:
    """Return the problems of the farm that are not ``known`` yet. ``silent`` names the nodes that gave no status."""
    asked = {node.casefold() for node in silent}
    mute = [
        silent_host(each.node) for each in farm.hosts if each.condition in RUNNING and each.node.casefold() in asked
    ]
    return [
        f"{each.cause} {each.next_step}"
        for each in (*farm.problems, *mute)
        if each.code != "nlb-host-failed" and not any(text.endswith(each.cause) for text in known)
    ]


def failed_hosts(config: Config, resource: Resource) -> list[str]:
    """Return a sentence with the cause for each host whose resource has failed."""
    return [
        f"{each.name!r} has failed on {config.node_name(config.groups[each.group].owner)}: {each.detail.rstrip('.')}."
        for each in (resource, *resource_instances(config, resource))
        if each.state is ResourceState.FAILED
    ]
