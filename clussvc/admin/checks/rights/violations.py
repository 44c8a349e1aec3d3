"""Refusal of a change that adds a violation; see ``ResourceType.find_violations``."""

from __future__ import annotations

from clussvc.admin.access import ClusterAccess
from clussvc.admin.check_timeouts import timeout_refusal
from clussvc.model.config import Config
from clussvc.model.index import changed_keys
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.hooks.calls import NoAnswer, call_for_each
from clussvc.state.hooks.results import Violation

SHOWN_MAX = 3


def violation_refusal(access: ClusterAccess, before: Config, after: Config) -> Report | None:
    """Refuse a change after which a resource of a changed group has a violation that it did not have before."""
    resources = _resources_of_changed_groups(before, after)
    violations: list[Violation] = []
    for resource, answer in call_for_each(access.call_hook, after, "find_violations", resources):
        if isinstance(answer, NoAnswer) and (refusal := timeout_refusal(before, resource, answer.error)):
            return refusal
        violations += answer.violations
    if not violations:
        return None
    stored = [before.resources[resource.id] for resource in resources if resource.id in before.resources]
    known: set[tuple[str, str]] = set()
    for _, answer in call_for_each(access.call_hook, before, "find_violations", stored):
        known.update(*map(_identities, answer.violations))
    added = [violation for violation in violations if known.isdisjoint(_identities(violation))]
    if not added:
        return None
    # A pair of resources reports its violation twice.
    alike = [*dict.fromkeys(violation for violation in added if violation.code == added[0].code)]
    text = " ".join(f"{violation.summary} {violation.remedy}" for violation in alike[:SHOWN_MAX])
    return Report.of(added[0].code, Win32.INVALID_PARAMETER, "{text}{unchanged}", text=text)


def _identities(violation: Violation) -> set[tuple[str, str]]:
    return {(violation.code, key) for key in violation.keys}


def _resources_of_changed_groups(before: Config, after: Config) -> list[Resource]:
    groups = set()
    for key in changed_keys(before.resources, after.resources):
        old, new = before.resources.get(key), after.resources.get(key)
        if new is not None and (old is None or _configuration(old) != _configuration(new)):
            groups.add(new.group)
    members = (resource for group in sorted(groups) for resource in after.resources_of(group))
    return [resource for resource in members if resource.instance_of is None]


def _configuration(resource: Resource) -> tuple[object, ...]:
    return resource.private, resource.depends_on, resource.group
