"""Creates the groups of a new database."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc import api
from clussvc.api.engine.cluster import Aborted, Cluster, Failed
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change


def create_once(run: Run, changes: Sequence[Change]) -> None:
    """Make the changes, unless an interrupted run of the step has."""
    try:
        if not run.state.get("created"):
            run.change_many(changes, created=True)
    except Failed as failed:
        raise Aborted(failed.status, failed.message, failed.code) from failed


def group_exists(cluster: Cluster, name: str) -> bool:
    """Return whether the cluster has a group of this name."""
    return any(group["name"].casefold() == name.casefold() for group in cluster.call(api.group.status()))
