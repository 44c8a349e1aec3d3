"""What must be deleted before a group, for the command and for the operation."""

from __future__ import annotations

from graphlib import TopologicalSorter

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed


def dependents_first(cluster: Cluster, group: str) -> list[str]:
    """Return the names of the group's resources, each before those on which it depends."""
    providers = {}
    for row in cluster.call(api.resource.status()):
        if row["group"] == group:
            configured = [provider["name"] for provider in cluster.call(api.resource.dependencies(row["name"]))]
            providers[row["name"]] = [*configured, *row.get("implied_dependencies", ())]
    return [*TopologicalSorter(providers).static_order()][::-1]


def require_no_dependents(cluster: Cluster, group: str) -> None:
    """Raise the refusal that the deletion of the emptied group would get because another group names this one."""
    try:
        cluster.call(api.configuration.suppose([api.group.delete(group)]))
    except Failed as failed:
        if failed.code == "dependents-exist":
            raise
