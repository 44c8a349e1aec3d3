"""The document that describes a configuration."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from functools import partial
from typing import Any

from clussvc.admin.document.layout import (
    AGENT,
    ATTRIBUTES,
    CLUSTER,
    EVERY_NODE,
    LEFT_OUT,
    PARAMETERS,
    RESOURCES,
    SEPARATE,
    TYPE,
    Plain,
)
from clussvc.model.aliases import display_name
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import find_property
from clussvc.model.properties.reading import kind_of
from clussvc.model.resources.resource_type import DWORD_MAX, RegisteredType
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, as_document, items_from_document
from clussvc.state.object_values import (
    ATTRIBUTE,
    GROUP,
    POSSIBLE_OWNERS,
    PRIVATE,
    ConfigObject,
    secrets_of,
    values_of,
)
from clussvc.state.resources.known_types import type_of
from clussvc.system.codec import to_plain


def document_of(config: Config, *, reveal: bool = False) -> Plain:
    """Return everything that administrators have configured, sorted by name. ``reveal`` includes the secrets."""
    object_ = partial(entry_of, config, reveal=reveal)
    groups: Plain = {}
    for group in _by_name(each for each in config.groups.values() if each.instance_of is None):
        members = {one.name: object_(one) for one in _by_name(config.resources_of(group.id))}
        groups[group.name] = {**object_(group), RESOURCES: members}
    types = {each.name: object_(each) for each in _by_name(config.types.values())}
    return {
        CLUSTER: object_(config),
        "networks": {each.name: object_(each) for each in config.all_networks},
        "nodes": {each.name: object_(each) for each in _by_name(config.nodes.values())},
        "resource types": {name: entry for name, entry in types.items() if entry},
        "groups": groups,
        "fence devices": {each.name: object_(each) for each in _by_name(config.fence_devices.values())},
    }


def with_aliases(config: Config, document: Plain) -> Plain:
    """Return an export with the documented names of the resource types instead of the stored ones."""

    def name_of(stored: str) -> str:
        alias = display_name(stored)
        return stored if alias.casefold() in config.types else alias

    def renamed(group: Plain) -> Plain:
        return {RESOURCES: {name: each | {TYPE: name_of(each[TYPE])} for name, each in group[RESOURCES].items()}}

    return document | {
        "resource types": {name_of(name): entry for name, entry in document["resource types"].items()},
        "groups": {name: group | renamed(group) for name, group in document["groups"].items()},
    }


def with_secrets(config: Config) -> Plain:
    """Return the document including secrets, as a backup needs it."""
    return document_of(config, reveal=True)


def _is_state(config: Config, item: ConfigObject, name: str) -> bool:
    return isinstance(item, Resource) and type_of(config, item).is_state(name)


def _private_value(item: ConfigObject, name: str, value: Any) -> Any:
    """Return a private property as a document has it. Files are listed by their paths."""
    if isinstance(item, Resource) and name in (FILES, SECRET_FILES) and isinstance(value, tuple) and value:
        with contextlib.suppress(ValueError):
            document = as_document(value)
            if tuple(items_from_document(document)) == value:
                return document
    return to_plain(value)


def _by_name(objects: Iterable[Any]) -> list[Any]:
    return sorted(objects, key=lambda each: (each.name.casefold(), each.name))


def entry_of(config: Config, item: ConfigObject, *, reveal: bool = False) -> Plain:
    """Return the document entry of one object, without its name."""
    found: Plain = {}
    private, secrets = {}, frozenset() if reveal else secrets_of(config, item)
    kind = kind_of(item.effective if isinstance(item, RegisteredType) else item)
    for name, value in values_of(config, item).items():
        if name in secrets or (name.startswith(PRIVATE) and _is_state(config, item, name.removeprefix(PRIVATE))):
            continue
        if name.startswith(PRIVATE):
            private[name.removeprefix(PRIVATE)] = _private_value(item, name.removeprefix(PRIVATE), value)
            continue
        if name.startswith(ATTRIBUTE):
            found.setdefault(ATTRIBUTES, {})[name.removeprefix(ATTRIBUTE)] = value
            continue
        known = find_property(kind, name)
        if known is None or name in (TYPE, AGENT) or (name == SEPARATE and value):
            found[name] = to_plain(value)
        elif isinstance(item, RegisteredType) and getattr(item, known.attribute, None) is None:
            # The property is not overridden. Omit it, so that it follows the type's declaration in later releases too.
            continue
        elif not known.read_only and known.level <= config.level:
            found[name] = -1 if value == DWORD_MAX else to_plain(value)
    if isinstance(item, Resource):
        del found[GROUP]
        possible = item.possible_owners
        found[POSSIBLE_OWNERS] = EVERY_NODE if possible is None else [config.node_name(each) for each in possible]
    if private:
        found[PARAMETERS] = dict(sorted(private.items(), key=lambda each: each[0].casefold()))
    if secrets:
        found[LEFT_OUT] = sorted(name.removeprefix(PRIVATE) for name in secrets)
    return found
