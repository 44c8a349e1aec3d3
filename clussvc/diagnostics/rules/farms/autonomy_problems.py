"""Problems of the instances that a node runs without quorum, which the log cannot record."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from clussvc.diagnostics.observed import is_current
from clussvc.diagnostics.rules.farms.load_balancing import problems_of_farm
from clussvc.diagnostics.rules.subjects import of_resource
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.problems import Problem
from clussvc.model.states import ResourceState
from clussvc.model.view import LiveView
from clussvc.state.farm_state import farms


def unrecorded_failures(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the failed resources of a node that does not follow the log."""
    if not is_current(snapshot.view):
        yield from held_failures(snapshot.config, snapshot.view)


def stopped_hosts(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the load-balancing hosts that a command keeps from serving on a node that does not follow the log."""
    config, view = snapshot.config, snapshot.view
    if view.held and not is_current(view):
        for farm in farms(config):
            yield from own_stopped_host(problems_of_farm(config, farm), config.node_name(view.node))


def own_stopped_host(problems: Iterable[Problem], node: str) -> Iterator[Problem]:
    """Yield those problems of a farm that a control command on the node can end."""
    for problem in problems:
        if problem.code in ("nlb-host-stopped", "nlb-rule-stopped") and problem.node.casefold() == node.casefold():
            yield problem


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
