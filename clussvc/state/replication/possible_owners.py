"""The nodes whose replicas are never promoted because they are not possible owners."""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.objects.resources import Resource
from clussvc.state.resources.alternatives import group_owners


def impossible_owners(config: Config, primary: Resource) -> set[NodeId]:
    """Return the nodes that the possible owners of the primary's group rule out."""
    barred: set[NodeId] = set()
    for resource in config.resources_of(primary.group):
        owners = group_owners(config, resource)
        if owners is not None:
            barred |= config.nodes.keys() - owners
    return barred
