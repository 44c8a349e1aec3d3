"""Ordinary changes to an object that an operation has locked. A deletion is refused, and others get a note."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from clussvc.global_update.apply.operations import lock_refusal
from clussvc.global_update.updates import Batch, DeleteGroup, DeleteResource, SetClusterProperties, Update
from clussvc.model.config import Config
from clussvc.model.operations import Lock, find_holder, running
from clussvc.model.reports import Report

_TIMING_PROPERTIES = {"timingprofile", "minimumlease", "maximumlease"}


def deletion_refusal(config: Config, update: Update, own_operation: int) -> Report | None:
    """Refuse to delete a locked group or one of its resources, except for the operation that has the lock."""
    others = tuple(operation for operation in running(config.operations) if operation.number != own_operation)
    if not others:
        return None
    parts = update.updates if isinstance(update, Batch) else (update,)
    deletions = (part for part in parts if isinstance(part, DeleteGroup | DeleteResource))
    locks = [lock for deletion in deletions for lock in _objects_of(config, deletion)]
    return lock_refusal(replace(config, operations=others), locks)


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
