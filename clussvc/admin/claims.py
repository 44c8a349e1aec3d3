"""Checks of the resources' claims: a change may add no conflict, and validation reports those that exist."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping

from clussvc.admin.checks.network.farm_interfaces import shared_interface_refusal
from clussvc.diagnostics.validate.findings import FAIL, WARNING, Finding
from clussvc.model.config import Config, Resource
from clussvc.model.errors import ClusterError
from clussvc.model.ids import GroupId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.reports import Report
from clussvc.model.resources.claims import ClaimKind, Conflict, Declared, find_conflicts, parse_claim
from clussvc.model.resources.resource_type import TypeDeclaration, complete_private, missing_values
from clussvc.ports import ClusterAccess
from clussvc.resources.known_types import find_type


def claim_refusal(
    access: ClusterAccess, before: Config, after: Config, notes: list[str], *, complete: bool
) -> Report | None:
    """Refuse a change that gives an object a second claim.

    Scripts set properties one by one, so unless the change is ``complete``, a conflicting default only gets a note.
    """
    if refusal := shared_interface_refusal(before, after, notes):
        return refusal
    groups = {each.group for each in after.resources.values() if _differs(before.resources.get(each.id), each)}
    changed = [each for group in sorted(groups) for each in after.resources_of(group)]
    changed.sort(key=lambda resource: not _differs(before.resources.get(resource.id), resource))
    try:
        if not any(_declared(access, after, changed).values()):
            return None
        conflicts = list(_conflicts(after, _declared(access, after, after.resources.values()), changed))
        earlier = list(before.resources.values()) if conflicts else []
        known = {conflict.key for conflict in _conflicts(before, _declared(access, before, earlier), earlier)}
    except ClusterError as error:
        notes.append(_unchecked(error))
        return None
    for conflict in (each for each in conflicts if each.key not in known):
        message = f"{_describe(after, conflict)} {_remedy(conflict)}"
        if complete or not conflict.claim.by_default:
            return Report.of(
                f"{conflict.claim.kind.replace(' ', '-')}-in-use",
                5057,
                "{message} Nothing was changed.",
                message=message,
            )
        notes.append(message)
    return None


def claim_findings(access: ClusterAccess, groups: Collection[GroupId]) -> Iterator[Finding]:
    """Yield the conflicts and malformed claims of these groups, or of the whole cluster."""
    config = access.config()
    try:
        declared = _declared(access, config, config.resources.values())
    except ClusterError as error:
        yield Finding(WARNING, "configuration", _unchecked(error))
        return
    chosen = [each for each in config.resources.values() if not groups or each.group in groups]
    for conflict in _conflicts(config, declared, chosen):
        yield Finding(FAIL, "configuration", _describe(config, conflict), _remedy(conflict))
    for resource in chosen:
        for text in declared.get(resource.id, ()):
            if parse_claim(text) is None:
                remedy = f"Declare each claim as KIND:VALUE, with one of these kinds: {', '.join(ClaimKind)}."
                yield Finding(WARNING, "configuration", f"{resource.name} has an unusable claim: {text}.", remedy)


def _differs(old: Resource | None, new: Resource) -> bool:
    fields = ("private", "depends_on", "possible_owners", "group")
    return old is not new and (old is None or any(getattr(old, name) != getattr(new, name) for name in fields))


def _declared(access: ClusterAccess, config: Config, resources: Iterable[Resource]) -> Declared:
    questions, replicated = {}, {}
    for resource in resources:
        info = find_type(config, resource.type) if resource.instance_of is None else None
        if info is not None and not missing_values(info, resource.private):
            questions[resource.id] = info.name, complete_private(info, resource.private)
            replicated[resource.id] = list(_replicated_claims(info, questions[resource.id][1]))
    computed = access.claims(list(questions.values()))
    return {key: [*replicated[key], *texts] for key, texts in zip(questions, computed, strict=True)}


def _replicated_claims(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> Iterator[str]:
    for claim in (each for each in info.claims if each.kind in (ClaimKind.ADDRESS, ClaimKind.DISK, ClaimKind.PORT)):
        kind = ClaimKind.NODE_PORT if claim.kind == ClaimKind.PORT and claim.everywhere else claim.kind
        for value in map(values.get, claim.properties):
            texts = (f"{kind}:{item}" for item in (value if isinstance(value, tuple) else (value,)) if item)
            yield from filter(parse_claim, texts)


def _conflicts(config: Config, declared: Declared, resources: Iterable[Resource]) -> Iterator[Conflict]:
    """Yield the conflicts, except those between two replicated declarations, which ``apply`` judges."""
    for conflict in find_conflicts(config, declared, resources):
        infos = (find_type(config, each.type) for each in (conflict.resource, conflict.other))
        if not all(info and any(each.kind == conflict.claim.kind for each in info.claims) for info in infos):
            yield conflict


def _unchecked(error: ClusterError) -> str:
    return f"Resources were not checked for a shared unit, directory, port or address: {error.message}."


def _describe(config: Config, conflict: Conflict) -> str:
    claim, other = conflict.claim, conflict.other
    return (
        f"Resource {conflict.resource.name!r} cannot use the {claim.kind} {claim.value}, because resource "
        f"{other.name!r} of group {config.groups[other.group].name!r} uses it."
    )


def _remedy(conflict: Conflict) -> str:
    kind = conflict.claim.kind
    can_separate = kind in (ClaimKind.PORT, ClaimKind.UNIT) and conflict.resource.group != conflict.other.group
    return f"Choose another {kind}{', or give the two groups no possible owner in common' if can_separate else ''}."
