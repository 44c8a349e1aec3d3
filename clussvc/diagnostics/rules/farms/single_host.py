"""Farms whose configuration allows only one host, so that they balance nothing."""

from __future__ import annotations

from clussvc.diagnostics.snapshot import listed_name
from clussvc.model.config import Config
from clussvc.model.problems import Health, Problem
from clussvc.model.suggestions import advice
from clussvc.state.farm_state import Farm, farms
from clussvc.state.instances import possible_nodes


def single_host_problem(config: Config, farm: Farm) -> Problem | None:
    """Return why a farm can only ever have one host. It is degraded only if it lists further hosts in vain."""
    limit = _limit(config, farm)
    if limit is None:
        return None
    reason, next_step = limit
    name = farm.resource.name
    return Problem(
        code="nlb-single-host",
        health=Health.DEGRADED if len(farm.hosts) > 1 else Health.OK,
        kind="resource",
        object=name,
        group=listed_name(config, config.groups[farm.resource.group]),
        summary=f"{name} can only ever have one host",
        cause=reason,
        next_step=next_step,
    )


def single_host_sentence(problem: Problem) -> str:
    """Return the problem and its reason as one sentence."""
    return f"{problem.summary}, because {problem.cause}."


def single_host_notes(before: Config, after: Config) -> list[str]:
    """Return a note for each farm that a change creates with, or limits to, one host."""
    problems = _problems(after)
    known = {problem.object for problem in _problems(before)} if problems else set()
    new = (problem for problem in problems if problem.object not in known)
    return [f"{single_host_sentence(problem)} {problem.next_step}" for problem in new]


def _problems(config: Config) -> list[Problem]:
    return [*filter(None, (single_host_problem(config, farm) for farm in farms(config)))]


def _limit(config: Config, farm: Farm) -> tuple[str, str] | None:
    """Return what limits the farm to one host, with the remedy."""
    group = config.groups[farm.resource.group]
    if not farm.hosts:
        return None  # It is still being configured.
    if not group.parallel:
        remedy = advice("While it is offline, run:", "group set", group=group.name, settings="GroupType=parallel")
        return f"its group {group.name} is not parallel", remedy
    if group.max_instances == 1:
        remedy = advice("Lift the limit:", "group set", group=group.name, settings="MaxInstances=0")
        return f"its group {group.name} has MaxInstances=1", remedy
    hosts = [node for host in farm.hosts if (node := config.node_named(host.node))]
    if len(hosts) == 1:
        spare = next((node for node in config.nodes.values() if node is not hosts[0]), None)
        remedy = "Add a node to the cluster first."
        if spare is not None:
            remedy = advice("Add another:", "nlb add-host", farm=farm.resource.name, node=spare.name)
        return f"it lists no node but {hosts[0].name}", remedy
    possible = possible_nodes(config, group.id)
    if sum(node.id in possible for node in hosts) != 1:
        return None
    excluded = next(node for node in hosts if node.id not in possible)
    for resource in config.resources_of(group.id):
        if resource.possible_owners is not None and excluded.id not in resource.possible_owners:
            remedy = advice("Add it:", "resource add-owner", resource=resource.name, node=excluded.name)
            return f"{excluded.name} is not a possible owner of {resource.name}", remedy
    return None  # The node lacks a resource type, which has a problem of its own.
