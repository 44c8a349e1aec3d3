"""Turns the results of the hook ``find_problems`` into the problems that status reports."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Health, Problem
from clussvc.state.hooks.calls import CallHook, call_for_each
from clussvc.state.hooks.results import ResourceProblem
from clussvc.state.resources.known_types import type_of

HOOK_FAILED: Final = "type-hook-failed"
REPLICATE: Final = "replicate"
"""The ``operation`` of a problem that keeps replicas from replicating."""
UNFINISHED: Final = "operation-unfinished"


def type_problems(call_hook: CallHook, config: Config, resources: Iterable[Resource], node_name: str) -> list[Problem]:
    """Return what their types find wrong with these resources. The hooks run on the node with that name."""
    originals = (resource for resource in resources if resource.instance_of is None)
    problems: list[Problem] = []
    for resource, answer in call_for_each(call_hook, config, "find_problems", originals):
        problems += (_problem(config, resource, result) for result in answer.problems)
        if answer.error:
            problems.append(_hook_failure(config, resource, answer.error, node_name))
    return problems


def _problem(config: Config, examined: Resource, result: ResourceProblem) -> Problem:
    resource = config.resource_named(result.resource) or examined
    group = config.groups[resource.group]
    name = config.groups[group.instance_of or group.id].name
    return Problem(
        code=result.code,
        health=Health.FAILED if result.failed else Health.DEGRADED,
        kind="group" if result.whole_group else "resource",
        object=name if result.whole_group else resource.name,
        group=name,
        operation=REPLICATE if result.stops_replication else "",
        summary=result.summary,
        cause=result.cause,
        next_step=str(result.remedy),
        next_action=result.action,
    )


def _hook_failure(config: Config, resource: Resource, error: str, node_name: str) -> Problem:
    package = type_of(config, resource).package or "clussvc"
    return Problem(
        code=HOOK_FAILED,
        health=Health.DEGRADED,
        kind="resource",
        object=resource.name,
        group=config.groups[resource.group].name,
        node=node_name,
        summary=f"the type {resource.type} cannot examine {resource.name} on {node_name}",
        cause=error.rstrip("."),
        next_step=f"Install a version of the package {package} that works. The resource itself is not affected.",
    )
