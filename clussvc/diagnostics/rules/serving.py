"""Groups whose resources run, but do not serve. Status reads the record from which availability is computed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from clussvc.diagnostics.rules.group_problems import is_serving
from clussvc.diagnostics.rules.subjects import of_group, of_resource
from clussvc.model.config import Config
from clussvc.model.facts.serving import CheckFails, CommitsWait, ResourceNotServing
from clussvc.model.objects.groups import Group
from clussvc.model.problems import Health, Problem
from clussvc.model.resources.conditions import NOT_READY, Condition
from clussvc.model.resources.data.data_warnings import CANNOT_COMMIT
from clussvc.model.suggestions import advice
from clussvc.state.result import instance_label

_COMMITS_BLOCKED: Final = "commits-blocked"
_EXPLANATIONS: Final = (NOT_READY, CANNOT_COMMIT, _COMMITS_BLOCKED, Condition.LOADING.code)
"""The codes of the warnings that already say why a resource does not serve."""


def with_serving_problems(config: Config, problems: Iterable[Problem]) -> list[Problem]:
    """Return the problems, with one that fails each group which its owner reports as down."""
    result = list(problems)
    for key, track in config.outages.groups.items():
        if not track.impairments or not track.reported_causes or key not in config.groups:
            continue
        outage = _problem(config, config.groups[key], track.reported_causes[0])
        if any(known.group == outage.group and known.health is Health.FAILED for known in result):
            continue
        warning = next((known for known in result if _explains(known, outage)), None)
        if warning is None:
            result.append(outage)
        else:
            result[result.index(warning)] = _as_outage(warning, outage)
    return result


def _as_outage(warning: Problem, outage: Problem) -> Problem:
    """A warning about commits names its remedy, and one about readiness adds nothing."""
    return outage if warning.code == NOT_READY else replace(warning, health=outage.health, summary=outage.summary)


def _explains(warning: Problem, outage: Problem) -> bool:
    return warning.code in _EXPLANATIONS and (warning.group, warning.object) == (outage.group, outage.object)


def _problem(config: Config, group: Group, cause: str) -> Problem:
    report = ResourceNotServing.within(cause)
    resource = config.resource_named(report.resource) if report else None
    problem = of_group(config, group) if resource is None else of_resource(config, resource)
    remedy = "The group recovers when the cause ends." if report else "Check the node's network, and the witness."
    if CheckFails.occurs_in(cause):
        remedy = "Check the program's output, and the services that it needs."
    siblings = config.instances_of(group.instance_of) if group.instance_of is not None else ()
    has_substitute = any(_serves(config, sibling) for sibling in siblings)
    outage = problem(
        code="not-serving",
        health=Health.DEGRADED if has_substitute else Health.FAILED,
        area="groups",
        group=config.groups[group.instance_of or group.id].name,
        summary=f"{instance_label(config, group)} does not serve its clients",
        cause=report.problem if report and CheckFails.occurs_in(cause) else cause,
        next_step=advice(f"{remedy} For details:", "explain", name=group.name),
    )
    if CheckFails.occurs_in(cause):
        return replace(outage, code=NOT_READY)
    return replace(outage, code=_COMMITS_BLOCKED) if CommitsWait.occurs_in(cause) else outage


def _serves(config: Config, instance: Group) -> bool:
    track = config.outages.groups.get(instance.id)
    return is_serving(list(config.resources_of(instance.id))) and not (track and track.reported_causes)
