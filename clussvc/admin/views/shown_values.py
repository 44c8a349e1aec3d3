"""Compares the values that a form showed with the stored ones, without revealing a secret."""

from __future__ import annotations

import json

from clussvc.admin import named_items
from clussvc.admin.access import ClusterAccess
from clussvc.api.requests import plain
from clussvc.api.support.arguments import Shown
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.security.mask import MASK
from clussvc.state.expectations import changed_meanwhile, digest_of, editable_values, find_object, value_named
from clussvc.state.object_values import PRIVATE, ConfigObject
from clussvc.state.resources.known_types import find_type
from clussvc.state.secret_values import holding_secrets, shown_private, wholly_secret
from clussvc.state.updates import ExpectValue


def object_of(config: Config, kind: str, name: str) -> ConfigObject | Report:
    """Return the object of that kind and name, or a refusal."""
    obj = find_object(config, kind, name)
    if obj is None:
        template = "There is no {kind} {name!r}; it may have been renamed or deleted."
        return reports.bad_argument(template, kind=kind[:40], name=name[:200])
    return obj


def expectation(config: Config, shown: Shown, access: ClusterAccess) -> ExpectValue | Report:
    """Return the update that expects the stored value, or a refusal if that is no longer the one that was shown."""
    obj = object_of(config, shown.kind, shown.object)
    if isinstance(obj, Report):
        return obj
    stored = editable_values(config, obj)
    private_name = shown.name.removeprefix(PRIVATE)
    list_name = named_items.list_of(_type_of(config, obj), private_name)
    name = PRIVATE + list_name if list_name else shown.name
    listed: PropertyValue | None
    if list_name:
        listed = MASK if named_items.has_item(value_named(stored, name), private_name) else None
    else:
        masked = {PRIVATE + known: value for known, value in shown_private(config, obj).items()}
        listed = value_named(stored | masked, name)
    if plain(listed) != plain(shown.value):
        return changed_meanwhile(shown.object, shown.name)
    if shown.fingerprint and shown.fingerprint != _fingerprint(config, obj, private_name, access):
        return changed_meanwhile(shown.object, shown.name)
    return ExpectValue(kind=shown.kind, subject=shown.object, name=name, digest=digest_of(value_named(stored, name)))


def secret_names(config: Config, obj: ConfigObject) -> dict[str, list[str]]:
    """Return the names of the items in each secret list whose items can be changed one by one."""
    info = _type_of(config, obj)
    lists = [name for name in sorted(wholly_secret(config, obj)) if named_items.list_of(info, f"{name}.NAME")]
    return {name: named_items.item_names(name, obj.private[name]) for name in lists}


def secret_fingerprints(config: Config, obj: ConfigObject, access: ClusterAccess) -> dict[str, str]:
    """Return the fingerprints of the private properties that hold secrets, and of the items in secret lists."""
    names = sorted(holding_secrets(config, obj))
    for list_name, items in secret_names(config, obj).items():
        names += [f"{list_name}.{item}" for item in items]
    return {name: _fingerprint(config, obj, name, access) for name in names}


def _fingerprint(config: Config, obj: ConfigObject, name: str, access: ClusterAccess) -> str:
    """Return a keyed digest of a private property or an item.

    It covers the object and the property, so that a guess cannot be tested by storing it somewhere else.
    """
    list_name = named_items.list_of(_type_of(config, obj), name)
    property_name = list_name or name
    value = value_named(dict(obj.private), property_name)
    if list_name:
        value = named_items.items_named(value, name)
    owner = "" if isinstance(obj, Config) else obj.name
    return access.keyed_digest(json.dumps([type(obj).__name__, owner, property_name.casefold(), value]))


def _type_of(config: Config, obj: ConfigObject) -> TypeDeclaration | None:
    return find_type(config, obj.type) if isinstance(obj, Resource) else None
