"""Validation of the resources' claims: no two may use the same unit, directory, port or address."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from clussvc.diagnostics.snapshot import Probes, about_resource
from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Level, Problem, Subject
from clussvc.model.resources.claims import ClaimKind, Conflict, Declared, find_conflicts, parse_claim
from clussvc.state.resources.known_types import find_type
from clussvc.state.sharing.conflicts import find_conflicts as sharing_conflicts


def claim_findings(config: Config, probes: Probes) -> Iterator[Problem]:
    """Yield the conflicts and malformed claims of the probed groups."""
    if probes.claims_error:
        cluster = Subject("configuration", "cluster", config.name)
        yield cluster.warning("not-checked", describe_unchecked(probes.claims_error), "Validate again.")
        return
    chosen = [
        resource for resource in config.resources.values() if not probes.groups or resource.group in probes.groups
    ]
    for conflict in claim_conflicts(config, probes.claims, chosen):
        subject = about_resource(config, conflict.resource, "configuration")
        yield subject.failure("claim-conflict", describe_conflict(config, conflict), conflict_remedy(conflict))
    for resource in chosen:
        for text in probes.claims.get(resource.id, ()):
            if parse_claim(text) is None:
                subject = about_resource(config, resource, "configuration")
                remedy = f"Declare each claim as KIND:VALUE, with one of these kinds: {', '.join(ClaimKind)}."
                yield subject.warning("claim-invalid", f"{resource.name} has an unusable claim", remedy, cause=text)


def sharing_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Problem]:
    """Yield the conflicts over local ports, configuration files and created users, of these groups or of all."""
    declared = (group.id for group in config.groups.values() if group.instance_of is None)
    for conflict in sharing_conflicts(config, [group for group in declared if not groups or group in groups]):
        subject = Subject("configuration", "group", config.groups[conflict.group].name)
        level = Level.WARNING if conflict.is_tolerated else Level.FAIL
        yield subject.result(level, conflict.code, conflict.summary, conflict.remedy)


def claim_conflicts(config: Config, declared: Declared, resources: Iterable[Resource]) -> Iterator[Conflict]:
    """Yield the conflicts, except those between two replicated declarations, which ``apply`` judges."""
    for conflict in find_conflicts(config, declared, resources):
        infos = (find_type(config, each.type) for each in (conflict.resource, conflict.other))
        if not all(info and any(each.kind == conflict.claim.kind for each in info.claims) for info in infos):
            yield conflict


def describe_unchecked(reason: str) -> str:
    """Return the sentence for claims that the types could not compute."""
    return f"Resources were not checked for a shared unit, directory, port or address: {reason}."


def describe_conflict(config: Config, conflict: Conflict) -> str:
    """Return a conflict as a sentence."""
    claim, other = conflict.claim, conflict.other
    return (
        f"Resource {conflict.resource.name!r} cannot use the {claim.kind} {claim.value}, because resource "
        f"{other.name!r} of group {config.groups[other.group].name!r} uses it."
    )


def conflict_remedy(conflict: Conflict) -> str:
    """Return how to end a conflict."""
    kind = conflict.claim.kind
    can_separate = kind in (ClaimKind.PORT, ClaimKind.UNIT) and conflict.resource.group != conflict.other.group
    return f"Choose another {kind}{', or give the two groups no possible owner in common' if can_separate else ''}."
