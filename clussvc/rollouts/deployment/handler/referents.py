"""The objects that a revision names. It records their ids, so that a rollback follows later renames."""

from __future__ import annotations

from clussvc.admin.document.layout import PARAMETERS, TYPE, Plain
from clussvc.model.config import Config
from clussvc.model.levels import REFERENCES_LEVEL
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.references import Reference, names_in, references_of_type, renamed_plain
from clussvc.state.references import GROUP_REFERENCES, find_referent
from clussvc.state.resources.known_types import find_type, type_of

Referents = dict[str, dict[str, str]]
"""For each kind of object, the ids by case-folded name."""


def referents_of(config: Config, item: Group | Resource) -> Referents:
    """Return the objects that the properties of a group or a resource name. None are recorded at the frozen level."""
    if config.level < REFERENCES_LEVEL:
        return {}
    if isinstance(item, Group):
        values = {reference: getattr(item, field) for field, reference in GROUP_REFERENCES.items()}
    else:
        values = {one: item.private.get(one.name) for one in references_of_type(type_of(config, item))}
    referents: Referents = {}
    for reference, value in values.items():
        for name in names_in(value, reference):
            if referent := find_referent(config, reference.refers_to, name):
                referents.setdefault(reference.refers_to, {})[referent.name.casefold()] = str(referent.id)
    return referents


def with_present_names(config: Config, entry: Plain, referents: Referents | None) -> Plain:
    """Return the entry of a group or a resource with the names that these objects have now."""
    if not referents:
        return entry
    if TYPE not in entry:
        return _renamed(config, entry, [*GROUP_REFERENCES.values()], referents)
    info = find_type(config, entry[TYPE])
    references = references_of_type(info) if info else []
    return {**entry, PARAMETERS: _renamed(config, entry.get(PARAMETERS, {}), references, referents)}


def _renamed(config: Config, values: Plain, references: list[Reference], referents: Referents) -> Plain:
    changed = dict(values)
    for reference in (reference for reference in references if reference.name in values):
        ids = referents.get(reference.refers_to, {})
        present = {name: find_referent(config, reference.refers_to, key) for name, key in ids.items()}
        new_names = {
            name: referent.name for name, referent in present.items() if referent and referent.name.casefold() != name
        }
        changed[reference.name] = renamed_plain(values[reference.name], reference, new_names)
    return changed
