"""Problems of load-balanced clusters whose resources are online, but whose hosts do not all accept clients."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.diagnostics.observed import is_current
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.problems import Health, Problem
from clussvc.model.states import ResourceState
from clussvc.nlb.farm_state import Farm, FarmProblem, farms

_REPORTED_AS_GROUP_PROBLEMS: Final = ("nlb-host-failed", "nlb-host-pending", "nlb-host-down")
_SUMMARIES: Final = {
    "nlb-serves-nobody": "{farm} accepts no new clients",
    "nlb-rule-unserved": "a port rule of {farm} accepts no new clients",
    "nlb-probe-failed": "a probe of {farm} fails on {node}",
    "nlb-not-converged": "{farm} does not converge on {node}",
    "nlb-settings-differ": "{farm} runs with other settings on {node}",
    "nlb-team-incomplete": "the team of {farm} is incomplete on {node}",
    "nlb-link-broken": "{farm} has a broken link to {node}",
    "nlb-rule-stopped": "a port rule of {farm} takes no clients on {node}",
    "nlb-server-offline": "a port rule of {farm} takes no clients on {node}",
}
CAUSES_MAX: Final = 3


def farm_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each farm that accepts no new clients, and each host that takes no clients."""
    config = snapshot.config
    for farm in farms(config) if is_current(snapshot.view) else ():
        resources = {each.node: each.resource for each in farm.hosts if each.resource is not None}
        if not any(each.state is ResourceState.ONLINE for each in resources.values()):
            continue  # The problems of the group explain that.
        for each in farm.problems:
            if each.code in _REPORTED_AS_GROUP_PROBLEMS or (each.node and each.node not in resources):
                continue
            summary = _SUMMARIES.get(each.code, "{farm} takes no clients on {node}")
            yield Problem(
                code=each.code,
                health=_health(config, farm, each),
                kind="resource",
                object=resources.get(each.node, farm.resource).name,
                group=config.groups[farm.resource.group].name,
                node=each.node,
                summary=summary.format(farm=farm.resource.name, node=each.node),
                cause=_cause(farm, each),
                next_step=each.next_step,
            )


def _health(config: Config, farm: Farm, problem: FarmProblem) -> Health:
    if problem.code != "nlb-serves-nobody":
        return Health.DEGRADED
    groups = (each.resource.group for each in farm.hosts if each.resource is not None)
    states = (each.state for group in groups for each in config.resources_of(group))
    return Health.UNKNOWN if ResourceState.ONLINE_PENDING in states else Health.FAILED


def _cause(farm: Farm, problem: FarmProblem) -> str:
    causes = [problem.cause]
    if problem.code == "nlb-serves-nobody":
        causes = [each.cause for each in farm.problems if each.node] or ["Every host has the weight 0."]
    clauses = [each[0].lower() + each[1:].rstrip(".") for each in causes[:CAUSES_MAX]]
    return "; ".join([*clauses, *([f"and {len(causes) - CAUSES_MAX} more"] if causes[CAUSES_MAX:] else [])])
