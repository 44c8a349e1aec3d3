"""Failures of the instances that a node runs without quorum, which the log cannot record."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.observed import is_current
from clussvc.diagnostics.rules.subjects import of_resource
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.problems import Problem
from clussvc.model.states import ResourceState
from clussvc.model.view import LiveView


def unrecorded_failures(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the failed resources of a node that does not follow the log."""
    if not is_current(snapshot.view):
        yield from held_failures(snapshot.config, snapshot.view)


def held_failures(config: Config, view: LiveView) -> Iterator[Problem]:
    """Yield a problem for each failed resource that the node holds."""
    here = config.node_name(view.node)
    for key, held in view.held.items():
        resource = config.resources.get(key)
        if resource is not None and held.state is ResourceState.FAILED:
            yield of_resource(config, resource)(
                code="failed-without-quorum",
                node=here,
                summary=f"{resource.name} has failed on {here}",
                cause=held.detail.rstrip("."),
                next_step=f"Fix the cause. To retry now, run on {here}: systemctl restart clussvc",
            )
