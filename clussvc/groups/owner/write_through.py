"""Mount options that a disk gets for its dependents. Linux cannot add ``dirsync`` to a mounted file system."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.state.paths.implied import (
    members_with_implied,
)
from clussvc.state.resources.dependency import dependents_closure, graph_of
from clussvc.state.resources.known_types import find_type

MOUNT_OPTIONS: Final = "MountOptions"
WRITE_THROUGH: Final = "WriteThrough"
"""A type that declares this property needs synchronous directories on its disks, unless the value is 0."""


def with_dirsync(config: Config, resource: Resource, values: dict[str, PropertyValue]) -> dict[str, PropertyValue]:
    """Return the properties of a resource, with ``dirsync`` if it is a disk whose dependents write through."""
    options = values.get(MOUNT_OPTIONS)
    if not isinstance(options, str) or "dirsync" in options.split(",") or not _is_storage(config, resource):
        return values
    dependents = dependents_closure(graph_of(members_with_implied(config, resource.group)), (resource.id,))
    if not any(_writes_through(config, config.resources[dependent]) for dependent in dependents):
        return values
    return {**values, MOUNT_OPTIONS: f"{options},dirsync".lstrip(",")}


def _is_storage(config: Config, resource: Resource) -> bool:
    info = find_type(config, resource.type)
    return info is not None and info.resource_class == "Storage"


def _writes_through(config: Config, resource: Resource) -> bool:
    info = find_type(config, resource.type)
    is_declared = info is not None and info.property_named(WRITE_THROUGH) is not None
    return is_declared and resource.effective_private.get(WRITE_THROUGH) != 0
