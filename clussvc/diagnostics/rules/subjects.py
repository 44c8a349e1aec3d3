"""Constructors for the present problems of each kind of object. Their health is DEGRADED unless a rule sets it."""

from __future__ import annotations

from functools import partial

from clussvc.diagnostics.snapshot import listed_name
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Health, Problem

_problem = partial(Problem, health=Health.DEGRADED)


def of_cluster(config: Config) -> partial[Problem]:
    """Return the constructor for the cluster."""
    return partial(_problem, kind="cluster", object=config.name)


def of_node(name: str) -> partial[Problem]:
    """Return the constructor for a node."""
    return partial(_problem, kind="node", object=name, node=name)


def of_group(config: Config, group: Group) -> partial[Problem]:
    """Return the constructor for a group or an instance, on its owner."""
    owner = "" if group.owned is None else config.node_name(group.owned)
    return partial(_problem, kind="group", object=group.name, group=listed_name(config, group), node=owner)


def of_resource(config: Config, resource: Resource) -> partial[Problem]:
    """Return the constructor for a resource, on the owner of its group."""
    return partial(of_group(config, config.groups[resource.group]), kind="resource", object=resource.name)
