"""The references between groups in a document: dependencies and FailoverFollows.

Every update must leave the references valid and free of cycles. A document therefore removes references first, and adds
new ones once all its groups exist. Each intermediate graph is then part of the old or of the new one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, assigned
from clussvc.model.objects.groups import Group
from clussvc.state.constraints.dependencies import FOLLOWS, KINDS, REFERENCE_PROPERTIES

References = Mapping[str, Sequence[str]]
"""The groups that one group names, by property."""


def references_of(group: Group | None) -> References:
    """Return the references of a group. One that does not exist yet has none."""
    if group is None:
        return dict.fromkeys(REFERENCE_PROPERTIES, ())
    followed = (group.failover_follows,) if group.failover_follows else ()
    return {FOLLOWS: followed, **{kind.property_name: getattr(group, kind.field) for kind in KINDS}}


def shared_references(present: References, wanted: References) -> References:
    """Return the present references that are also wanted."""
    folded = {key: set(_folded(names)) for key, names in wanted.items()}
    return {key: [each for each in names if each.casefold() in folded[key]] for key, names in present.items()}


def reference_changes(group: str, old: References, new: References) -> Iterator[Change]:
    """Yield the change from the old to the new references, if they differ. The old ones are its precondition."""
    if keys := [key for key in new if _folded(old[key]) != _folded(new[key])]:
        yield api.group.set_properties(group, _assignments(new, keys), [], expected=_assignments(old, keys))


def _folded(names: Sequence[str]) -> list[str]:
    return [*dict.fromkeys(each.strip().casefold() for each in names if each.strip())]


def _assignments(references: References, keys: Sequence[str]) -> list[Assigned]:
    return [assigned(key, [*references[key]]) for key in keys]
