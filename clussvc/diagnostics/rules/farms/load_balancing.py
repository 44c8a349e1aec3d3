"""Problems of load-balanced clusters whose resources are online, but whose hosts do not all accept clients."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.rules.farms.single_host import single_host_problem
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.problems import Health, Problem
from clussvc.model.states import ResourceState
from clussvc.state.farm_state import Farm, farms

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
    for farm in farms(config):
        resources = {host.node: host.resource for host in farm.hosts if host.resource is not None}
        if not any(resource.state is ResourceState.ONLINE for resource in resources.values()):
            continue  # The problems of the group explain that.
        for problem in problems_of_farm(config, farm):
            if problem.code not in _REPORTED_AS_GROUP_PROBLEMS and problem.node in ("", *resources):
                yield problem


def problems_of_farm(config: Config, farm: Farm) -> Iterator[Problem]:
    """Yield all problems of a farm, each with its effect on the group, and with the instance that has it."""
    instances = {host.node: host.resource for host in farm.hosts if host.resource is not None}
    for problem in farm.problems:
        summary = _SUMMARIES.get(problem.code, "{farm} takes no clients on {node}")
        yield replace(
            problem,
            health=_health(config, farm, problem),
            object=instances.get(problem.node, farm.resource).name,
            group=config.groups[farm.resource.group].name,
            summary=summary.format(farm=farm.resource.name, node=problem.node),
            cause=_cause(farm, problem),
        )
    single_host = single_host_problem(config, farm)
    if single_host is not None and single_host.health is Health.DEGRADED:
        yield single_host


def _health(config: Config, farm: Farm, problem: Problem) -> Health:
    if problem.code != "nlb-serves-nobody":
        return Health.DEGRADED
    groups = (each.resource.group for each in farm.hosts if each.resource is not None)
    states = (each.state for group in groups for each in config.resources_of(group))
    return Health.UNKNOWN if ResourceState.ONLINE_PENDING in states else Health.FAILED


def _cause(farm: Farm, problem: Problem) -> str:
    causes = [problem.cause]
    if problem.code == "nlb-serves-nobody":
        causes = [each.cause for each in farm.problems if each.node] or ["Every host has the weight 0."]
    clauses = [each[0].lower() + each[1:].rstrip(".") for each in causes[:CAUSES_MAX]]
    return "; ".join([*clauses, *([f"and {len(causes) - CAUSES_MAX} more"] if causes[CAUSES_MAX:] else [])])
