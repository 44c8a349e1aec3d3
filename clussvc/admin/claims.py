"""Checks of the resources' claims: a change may add no conflict."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from clussvc.admin.access import ClusterAccess
from clussvc.admin.check_timeouts import timeout_refusal
from clussvc.admin.checks.network.farm_interfaces import shared_interface_refusal
from clussvc.diagnostics.rules.farms.single_host import single_host_notes
from clussvc.diagnostics.validate.claims import claim_conflicts, conflict_remedy, describe_conflict, describe_unchecked
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.claims import ClaimKind, Declared, parse_claim
from clussvc.model.resources.resource_type import TypeDeclaration, complete_private, missing_values
from clussvc.model.win32 import Win32
from clussvc.state.resources.known_types import find_type


def claim_refusal(
    access: ClusterAccess, before: Config, after: Config, notes: list[str], *, complete: bool
) -> Report | None:
    """Refuse a change that gives an object a second claim.

    Scripts set properties one by one, so unless the change is ``complete``, a conflicting default only gets a note.
    """
    if refusal := shared_interface_refusal(before, after, notes):
        return refusal
    notes += [note for note in single_host_notes(before, after) if note not in notes]
    groups = {each.group for each in after.resources.values() if _differs(before.resources.get(each.id), each)}
    changed = [each for group in sorted(groups) for each in after.resources_of(group)]
    changed.sort(key=lambda resource: not _differs(before.resources.get(resource.id), resource))
    try:
        if not any(declared_claims(access, after, changed).values()):
            return None
        conflicts = list(claim_conflicts(after, declared_claims(access, after, after.resources.values()), changed))
        earlier = list(before.resources.values()) if conflicts else []
        known = {
            conflict.key for conflict in claim_conflicts(before, declared_claims(access, before, earlier), earlier)
        }
    except ClusterError as error:
        refusal = timeout_refusal(before, changed[0], error.message) if error.retryable and changed else None
        notes += [] if refusal else [describe_unchecked(error.message)]
        return refusal
    for conflict in (each for each in conflicts if each.key not in known):
        message = f"{describe_conflict(after, conflict)} {conflict_remedy(conflict)}"
        if complete or not conflict.claim.by_default:
            return Report.of(
                f"{conflict.claim.kind.replace(' ', '-')}-in-use",
                Win32.IPADDR_IN_USE,
                "{message}{unchanged}",
                message=message,
            )
        notes.append(message)
    return None


def _differs(old: Resource | None, new: Resource) -> bool:
    fields = ("private", "depends_on", "possible_owners", "group")
    return old is not new and (old is None or any(getattr(old, name) != getattr(new, name) for name in fields))


def declared_claims(access: ClusterAccess, config: Config, resources: Iterable[Resource]) -> Declared:
    """Return the claims of these resources, as their types declare and compute them. Raises ClusterError."""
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
