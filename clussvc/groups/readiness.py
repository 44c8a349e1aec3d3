"""Which nodes have said that they could not run what a group needs, as things are there."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId


def unready(config: Config, resources: Iterable[Resource]) -> dict[NodeId, str]:
    """These nodes, each with a sentence. Their word may be minutes old, so they are the last choice, and no more."""
    doubters = [node for node in config.nodes.values() if node.unready]
    if not doubters:
        return {}
    needed = list(resources)
    found: dict[NodeId, str] = {}
    for node in doubters:
        for resource in needed:
            why = node.unready.get(resource.id)
            if why is not None:
                found[node.id] = f"{node.name} is not ready for {resource.name}: {why.rstrip('.')}"
                break
    return found
