"""Preconditions on single values, which make any atomic batch a compare-and-set."""

from __future__ import annotations

import hashlib
import json
from typing import Final

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.reading import common_values
from clussvc.model.reports import Report
from clussvc.model.resources.node_attributes import attributes_of
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.win32 import Win32
from clussvc.state.instances import possible_owners
from clussvc.state.object_values import (
    ATTRIBUTE,
    POSSIBLE_OWNERS,
    PRIVATE,
    ConfigObject,
    Values,
    values_besides_common,
)
from clussvc.state.result import Accepted, Result
from clussvc.state.updates import ExpectValue

TRANSIENT_ATTRIBUTE: Final = "TransientAttributes/"
IS_STAYING: Final = "IsStaying"
"""Whether a node is up and has not been told to stop."""


def find_object(config: Config, kind: str, name: str) -> ConfigObject | None:
    """Return the cluster, or the object of that kind and name."""
    if kind == "cluster":
        return config
    lookups = {
        "node": config.node_named,
        "group": config.group_named,
        "resource": config.resource_named,
        "fence": config.fence_device_named,
        "network": config.network_named,
    }
    return lookups[kind](name) if kind in lookups else None


def editable_values(config: Config, obj: ConfigObject) -> Values:
    """Return the values on which an edit of the object can be based: those of an export, and a few more."""
    assert not isinstance(obj, RegisteredType), "find_object returns none"
    values: Values = {known.name: value for known, value in common_values(obj)}
    values |= values_besides_common(config, obj)
    match obj:
        case Config():
            networks = {network.position: network.name for network in config.all_networks}
            values["NetworkPriorities"] = tuple(networks[position] for position in config.internal_positions)
            values["QuorumKind"] = config.quorum.kind.value
            values["Witness"] = config.witness.path
        case Node():
            values[IS_STAYING] = int(obj.up and not obj.stopping)
            for prefix, transient in ((ATTRIBUTE, False), (TRANSIENT_ATTRIBUTE, True)):
                values |= {prefix + name: value for name, value in attributes_of(obj, transient=transient).items()}
        case Resource():
            values[POSSIBLE_OWNERS] = tuple(map(config.node_name, possible_owners(config, obj)))
    return values


def value_named(values: Values, name: str) -> PropertyValue | None:
    """Return a value, or None if it is not set. The name's exact spelling takes precedence over another case."""
    if name in values:
        return values[name]
    return next((value for known, value in values.items() if known.casefold() == name.casefold()), None)


def digest_of(value: PropertyValue | None) -> str:
    """Return the digest by which an update names a value, which may be large."""
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()


def expect_value(config: Config, update: ExpectValue) -> Result:
    """Refuse the update unless the object exists and the value is the expected one."""
    obj = find_object(config, update.kind, update.subject)
    if obj is not None and digest_of(value_named(editable_values(config, obj), update.name)) == update.digest:
        return Accepted(config=config)
    return changed_meanwhile(update.subject, update.name)


def changed_meanwhile(subject: str, name: str) -> Report:
    """Return the refusal of an edit whose basis has changed. It quotes no value, because that may be secret."""
    return Report.of(
        "property-changed",
        Win32.INVALID_STATE,
        "Someone else changed {name} of {owner} while you were editing. Your change was not made.",
        name=name.removeprefix(PRIVATE),
        owner=subject or "the cluster",
    )
