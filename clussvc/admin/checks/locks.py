"""Ordinary changes to an object that an operation has locked. Most only get a note.

A deletion is refused, and so is a rename, because locks and steps hold names. So is any change of the configuration of
a group that is being deployed, because it would reach instances untested, and a revert would discard it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from clussvc import api
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.operations import Lock, find_holder, running
from clussvc.model.reports import Report
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.state import updates
from clussvc.state.resources.known_types import type_of
from clussvc.state.updates import DeleteGroup, DeleteResource, SetClusterProperties, Update, flattened

_TIMING_PROPERTIES = {"timingprofile", "minimumlease", "maximumlease"}
_NOT_CONFIGURATION = {"persistentstate", "maintenancemode"}
_CONFIGURING = (
    updates.AddDependency,
    updates.AddPossibleOwner,
    updates.CreateResource,
    updates.MoveResource,
    updates.RemoveDependency,
    updates.RemovePossibleOwner,
    updates.Rename,
    updates.SetAllOwners,
    updates.SetAlternatives,
    updates.SetCheckpoints,
    updates.SetPreferredOwners,
)


def conflict_refusal(config: Config, locks: Iterable[Lock]) -> Report | None:
    """Refuse locks that a running operation holds, with the commands for that operation.

    ``apply`` refuses only the loser of a race. It stores its text, which therefore has no commands.
    """
    holder = find_holder(config.operations, locks)
    if holder is None:
        return None
    operation, lock = holder
    return Report.of(
        "operation-conflict",
        Win32.BUSY,
        "Operation {number} ({description}), started by {author}, has locked {lock}. Wait for it with '{wait}', or "
        "cancel it with '{cancel}'.{unchanged}",
        number=operation.number,
        description=operation.description,
        author=operation.author.who,
        lock=lock.title,
        wait=command("operation", "wait", str(operation.number)),
        cancel=command("operation", "cancel", str(operation.number)),
    )


def locked_name_refusal(config: Config, update: Update, own_operation: int) -> Report | None:
    """Refuse to delete or rename a locked group or one of its resources, except for the operation with the lock."""
    others = tuple(operation for operation in running(config.operations) if operation.number != own_operation)
    if not others:
        return None
    deletions = (part for part in flattened(update) if isinstance(part, DeleteGroup | DeleteResource))
    locks = [lock for deletion in deletions for lock in _objects_of(config, deletion)]
    for rename in (part for part in flattened(update) if isinstance(part, updates.Rename)):
        locks += _configured_groups(config, rename)
    return conflict_refusal(replace(config, operations=others), locks)


def deployment_refusal(config: Config, update: Update, own_operation: int) -> Report | None:
    """Refuse to change the configuration of a group that a deployment has locked, except for that deployment."""
    others = (operation for operation in running(config.operations) if operation.number != own_operation)
    deployments = [operation for operation in others if operation.kind.startswith(f"{api.deployment.OBJECT.name}.")]
    holder = find_holder(deployments, _configured_groups(config, update)) if deployments else None
    if holder is None:
        return None
    operation, lock = holder
    return Report.of(
        "operation-conflict",
        Win32.BUSY,
        "The configuration of {lock} is locked by operation {number} ({description}), started by {author}. Wait for "
        "it, or cancel it with '{cancel}'.{unchanged}",
        lock=lock.title,
        number=operation.number,
        description=operation.description,
        author=operation.author.who,
        cancel=command("operation", "cancel", str(operation.number)),
    )


def _configured_groups(config: Config, update: Update) -> Iterator[Lock]:
    for part in (part for part in flattened(update) if _configures(config, part)):
        keys = [getattr(part, name, "") for name in ("group", "resource", "id")]
        keys += [config.resources[ResourceId(key)].group for key in keys if key in config.resources]
        groups = (config.groups[GroupId(key)] for key in keys if key in config.groups)
        yield from (Lock("group", config.groups[group.instance_of or group.id].name) for group in groups)


def _configures(config: Config, update: Update) -> bool:
    """Return whether the update changes something that a revision holds."""
    if not isinstance(update, updates.SetGroupProperties | updates.SetResourceProperties):
        return isinstance(update, _CONFIGURING)
    resource = config.resources.get(update.resource) if isinstance(update, updates.SetResourceProperties) else None
    private = [name for name in update.private if resource is None or not type_of(config, resource).is_state(name)]
    return bool(private or {name.casefold() for name in update.common} - _NOT_CONFIGURATION)


def lock_notes(config: Config, update: Update) -> list[str]:
    """Return a note if the update concerns a locked object. It is not refused: an emergency may need it."""
    if not running(config.operations):
        return []
    holder = find_holder(config.operations, (lock for part in flattened(update) for lock in _objects_of(config, part)))
    if holder is None:
        return []
    operation, lock = holder
    holder_name = f"Operation {operation.number} ({operation.description})"
    return [f"{holder_name} is working on {lock.title}; this change may disturb it."]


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
