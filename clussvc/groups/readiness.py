"""Readiness check results: the nodes that have reported that they could not run a group's resources."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId


def unready_nodes(config: Config, resources: Iterable[Resource]) -> dict[NodeId, str]:
    """Return the nodes that are not ready for these resources, each with the reason.

    A report may be minutes old, so such a node is only the last choice and is not excluded.
    """
    reporting = [node for node in config.nodes.values() if node.unready]
    if not reporting:
        return {}
    needed = list(resources)
    found: dict[NodeId, str] = {}
    for node in reporting:
        for resource in needed:
            reason = node.unready.get(resource.id)
            if reason is not None:
                found[node.id] = f"{node.name} is not ready for {resource.name}: {reason.rstrip('.')}"
                break
    return found
