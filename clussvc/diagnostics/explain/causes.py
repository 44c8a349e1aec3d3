"""Selects the problems that explain an object: its own, and those elsewhere that cause them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc.diagnostics.assessment import Assessment
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Problem
from clussvc.model.states import ResourceState
from clussvc.state.constraints.dependencies import all_firm_providers
from clussvc.state.instances import possible_nodes, resource_instances

_CAUSED_BY_OWNER: Final = ("owner-unreachable", "owner-inactive", "clients-cut-off")
_CAUSED_BY_PROVIDERS: Final = ("group-blocked", "group-waiting")


def own_problems(assessment: Assessment, target: Group | Resource | Node | Network) -> Sequence[Problem]:
    """Return the problems of an object. Those of its group explain a resource that has none and is not online."""
    if isinstance(target, Node):
        return [problem for problem in assessment.problems if _is_of_node(problem, target.name)]
    if isinstance(target, Network):
        return [
            problem for problem in assessment.problems if (problem.kind, problem.object) == ("network", target.name)
        ]
    if not assessment.is_current:
        group = target if isinstance(target, Group) else assessment.config.groups[target.group]
        suspended = [problem for problem in assessment.problems_of(group) if problem.code == "group-suspended"]
        return [*suspended, *(problem for problem in assessment.problems if problem.kind == "cluster")]
    if isinstance(target, Group):
        return assessment.problems_of(target)
    config = assessment.config
    members = resource_instances(config, target) or [config.resources[target.id]]
    names = {target.name, *(member.name for member in members)}
    of_group = assessment.problems_of(config.groups[target.group])
    own = [problem for problem in of_group if problem.kind == "resource" and problem.object in names]
    is_down = any(member.persistent_state and member.state is not ResourceState.ONLINE for member in members)
    return own or (of_group if is_down else ())


def underlying_problems(assessment: Assessment, problems: Sequence[Problem]) -> list[Problem]:
    """Return the problems of the nodes, networks and other groups that cause these, and in turn their causes."""
    chain = list(problems)
    for problem in chain:
        chain += [cause for cause in _causes(assessment, problem) if cause not in chain]
    return chain[len(problems) :]


def _causes(assessment: Assessment, problem: Problem) -> list[Problem]:
    config = assessment.config
    group = config.group_named(problem.object) if problem.kind == "group" else None
    if group is None:
        return []
    if problem.code in _CAUSED_BY_PROVIDERS:
        return [cause for provider in all_firm_providers(config, group) for cause in assessment.problems_of(provider)]
    if problem.code == "no-owner":
        names = {config.node_name(node) for node in possible_nodes(config, group.id)}
        return [cause for cause in assessment.problems if cause.kind == "node" and cause.object in names]
    if problem.code in _CAUSED_BY_OWNER:
        return [cause for cause in assessment.problems if _is_of_node(cause, problem.node)]
    return []


def _is_of_node(problem: Problem, name: str) -> bool:
    if problem.kind == "link":
        return name in problem.object.split(" - ")
    return problem.node == name and not problem.group
