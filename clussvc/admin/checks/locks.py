"""The note on an ordinary change to an object that an operation has locked."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.global_update.updates import Batch, SetClusterProperties, Update
from clussvc.model.config import Config
from clussvc.model.operations import Lock, find_holder, running

_TIMING_PROPERTIES = {"timingprofile", "minimumlease", "maximumlease"}


def lock_notes(config: Config, update: Update) -> list[str]:
    """Return a note if the update concerns a locked object. It is not refused: an emergency may need it."""
    if not running(config.operations):
        return []
    parts = update.updates if isinstance(update, Batch) else (update,)
    holder = find_holder(config.operations, (lock for part in parts for lock in _objects_of(config, part)))
    if holder is None:
        return []
    operation, lock = holder
    return [f"Operation {operation.number} ({operation.description}) is working on {lock}; this change may disturb it."]


def _objects_of(config: Config, update: Update) -> Iterator[Lock]:
    if isinstance(update, SetClusterProperties) and _TIMING_PROPERTIES & {name.casefold() for name in update.common}:
        yield Lock("setting", "timing")
    fields = {name: getattr(update, name, None) for name in ("node", "group", "resource")}
    node, resource = config.nodes.get(fields["node"]), config.resources.get(fields["resource"])  # type: ignore[arg-type]
    group = config.groups.get(resource.group if resource else fields["group"])  # type: ignore[arg-type]
    if group is not None:
        yield Lock("group", config.groups[group.instance_of or group.id].name)
    elif node is not None:
        yield Lock("node", node.name)
