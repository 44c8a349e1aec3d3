"""Suggestions for the mistyped and misplaced keys of a document, which would be refused as unknown properties."""

from __future__ import annotations

from typing import Final

from clussvc.admin.document.layout import PARAMETERS, RESOURCES, TYPE, BadDocument, Plain
from clussvc.model.properties.common import find_property
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.user_input.spelling import closest_name
from clussvc.state.object_values import (
    ALTERNATIVES,
    DEPENDENCIES,
    FILES,
    KEYS,
    POSSIBLE_OWNERS,
    PREFERRED_OWNERS,
)

_GROUP_KEYS: Final = (PARAMETERS, RESOURCES, PREFERRED_OWNERS)
_RESOURCE_KEYS: Final = (PARAMETERS, TYPE, DEPENDENCIES, ALTERNATIVES, POSSIBLE_OWNERS, FILES, KEYS)


def check_keywords(groups: Plain) -> None:
    """Raise BadDocument for a key of a group or a resource that is nearly a keyword."""
    for name, group in groups.items():
        _check_entry(name, group, _GROUP_KEYS)
        for resource, entry in group.get(RESOURCES, {}).items():
            _check_entry(resource, entry, _RESOURCE_KEYS)


def _check_entry(name: str, entry: Plain, keywords: tuple[str, ...]) -> None:
    for key, value in entry.items():
        if key in keywords or find_property("resource", key) or find_property("group", key):
            continue
        closest = closest_name(key, keywords, short=True)
        if closest:
            raise BadDocument(f"{name!r} has the unknown key {key}; you may mean {closest}", name, key)
        if RESOURCES in keywords and isinstance(value, dict) and TYPE in value:
            raise BadDocument(f"{key!r} looks like a resource of {name!r}; put it under {RESOURCES}", name, key)


def check_placement(resource: str, info: TypeDeclaration, private: Plain) -> None:
    """Raise BadDocument for a common property or a keyword among the private properties."""
    for name, value in private.items():
        if info.extensible or value is None or info.property_named(name):
            continue
        # Type and Name get the hints for the keys of systemd units, or the list of the type's properties.
        if name.title() not in (TYPE, "Name") and (name in _RESOURCE_KEYS or find_property("resource", name)):
            problem = f"{name} of resource {resource!r} is not a private property; put it outside {PARAMETERS}"
            raise BadDocument(problem, resource, PARAMETERS, name)
