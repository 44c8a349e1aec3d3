"""The problem of a program that writes to a directory that does not move with its group."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.rules.subjects import of_resource
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.problems import Health, Problem
from clussvc.model.resources.data.local_writes import LOCAL_WRITES
from clussvc.model.suggestions import advice
from clussvc.state.instances import possible_nodes
from clussvc.state.paths.local_data import unaccepted_directories, writing_node


def local_data_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each such program once, if its group can move. Only validation reports one that is set to offline."""
    config = snapshot.config
    for resource in config.resources.values():
        if LOCAL_WRITES not in resource.warnings:
            continue
        directories = unaccepted_directories(config, resource)
        if not directories or len(possible_nodes(config, resource.group)) < 2:
            continue
        group = config.groups[resource.group]
        accepted = ",".join((*resource.local_directories, *directories))
        yield of_resource(config, resource)(
            code="local-data",
            health=Health.DEGRADED if resource.persistent_state else Health.OK,
            area="groups",
            summary=f"{resource.name} writes files that do not move with {group.name}",
            cause=f"only {writing_node(resource)} has those in {', '.join(directories)}",
            next_step=advice(
                "Put them on a volume or disk of the group. If the program can do without them on another node:",
                "resource set",
                resource=resource.name,
                settings=f"LocalDirectories={accepted}",
            ),
        )
