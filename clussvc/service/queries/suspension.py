"""Node query ``suspension``: what keeps resources from being suspended on this node.

With ``type``, the reply has the ``summary`` of that resource type. Otherwise it has the ``obstacles`` of the resources
in ``groups`` (all if empty) by resource id, and the node's ``freezer`` problem.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.admin.access import ClusterAccess
from clussvc.groups.networks import properties_on_node
from clussvc.service.resource_types.inspector import TypeInspector
from clussvc.system.process.cgroups import freezer_problem


def answer_suspension(access: ClusterAccess, inspector: TypeInspector, question: Mapping[str, Any]) -> dict[str, Any]:
    """Answer the query."""
    if "type" in question:
        return {"summary": inspector.suspension_summary(question["type"])}
    config, me = access.config(), access.node_id()
    asked = [
        each
        for each in config.resources.values()
        if each.instance_of is None
        and (each.possible_owners is None or me in each.possible_owners)
        and each.group in (question["groups"] or config.groups)
    ]
    found = inspector.suspension_obstacles([(each.type, properties_on_node(config, each, me)) for each in asked])
    obstacles = [(each.id, obstacle) for each, obstacle in zip(asked, found, strict=True) if obstacle]
    return {"obstacles": dict(obstacles[:1_000]), "freezer": freezer_problem()}
