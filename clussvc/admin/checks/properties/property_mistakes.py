"""Input validation for property values, beyond the kinds and ranges in their declarations.

Before a change is proposed, a value that is certainly wrong is refused, and a doubtful one gets a note.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Any

from clussvc.admin.checks.sites import site_refusal
from clussvc.model.config import Config
from clussvc.model.hot_values import replace
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.properties.reading import kind_of
from clussvc.model.reports import Report, bad_property
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.user_input.known_settings import PropertyOwner
from clussvc.state import updates
from clussvc.state.resources.known_types import find_type
from clussvc.state.resources.mistakes import mistakes_of
from clussvc.state.updates import flattened


def mistake_refusal(config: Config, update: updates.Update, notes: list[str]) -> Report | None:
    """Refuse an update that sets a value that is certainly wrong. Warnings about doubtful values go to ``notes``."""
    changes = [change for part in flattened(update) for change in _changes(config, part)]
    for before, after, names in changes:
        owner = f"{kind_of(after)} {after.name!r}"
        if needed := _cleared_required_property(config, before, after):
            reason = "it is required while the resource is online; give a value, or take the resource offline first"
            return bad_property(owner, needed, reason)
        if location := _changed_data_location(config, before, after):
            reason = "the data would not move with it; take the resource offline, move the data, and then set it"
            return bad_property(owner, location, reason)
        stored = {name.casefold(): value for name, value in before.private.items()}
        wanted = {name.casefold(): value for name, value in after.private.items()}
        for mistake in mistakes_of(after if isinstance(after, Config) else config, after, names):
            key = mistake.name.casefold()
            # A wrong value that is already stored may be set again, because scripts may rely on that. ``cluster
            # validate`` reports it.
            is_common = any(known.name.casefold() == key for known in PROPERTIES[kind_of(after)])
            if mistake.certain and (is_common or stored.get(key) != wanted.get(key)):
                return bad_property(owner, mistake.name, mistake.reason)
            notes.append(f"Property {mistake.name} of {owner}: {mistake.reason}.")
    return site_refusal(config, ((before, after) for before, after, _ in changes), notes)


def changed_clusters(config: Config, update: updates.Update) -> Iterator[Config]:
    """Yield the configuration after each change of the cluster's own properties."""
    for part in flattened(update):
        if isinstance(part, updates.SetClusterProperties):
            yield from (after for _, after, _ in _changes(config, part) if isinstance(after, Config))


def mistake_notes(before: Config, after: Config) -> Iterator[str]:
    """Yield the warnings about the private properties of resources that differ between two configurations."""
    for resource in after.resources.values():
        stored = before.resources[resource.id].private if resource.id in before.resources else {}
        names = [name for name, value in resource.private.items() if stored.get(name) != value]
        if names and resource.instance_of is None:
            for mistake in mistakes_of(after, resource, names):
                yield f"Property {mistake.name} of resource {resource.name!r}: {mistake.reason}."


def _cleared_required_property(config: Config, before: PropertyOwner, after: PropertyOwner) -> str:
    """Return a required property that would be cleared while the resource should be online; its next start
    would fail.
    """
    if not (isinstance(after, Resource) and after.persistent_state and (info := find_type(config, after.type))):
        return ""
    old, new = complete_private(info, before.private), complete_private(info, after.private)
    lost = (each.name for each in info.private if each.required and new.get(each.name, "") in ("", ()))
    return next((name for name in lost if old.get(name, "") not in ("", ())), "")


def _changed_data_location(config: Config, before: PropertyOwner, after: PropertyOwner) -> str:
    """Return a property that would make a started resource look for its data elsewhere, at a restart or failover."""
    if not (isinstance(after, Resource) and after.persistent_state and (info := find_type(config, after.type))):
        return ""
    old, new = complete_private(info, before.private), complete_private(info, after.private)
    for name in (known.name for known in info.private if known.locates_data and old.get(known.name)):
        if PurePosixPath(str(old[name])) != PurePosixPath(str(new.get(name, ""))):
            return name
    return ""


def _changes(config: Config, update: updates.Update) -> Iterator[tuple[PropertyOwner, PropertyOwner, list[str]]]:
    """Yield each changed object, before and after, with the property names. Invalid changes are left to ``apply``."""
    before: Any
    match update:
        case updates.SetClusterProperties():
            before = config
        case updates.SetNodeProperties():
            before = config.nodes.get(update.node)
        case updates.SetGroupProperties():
            before = config.groups.get(update.group)
        case updates.SetNetworkProperties():
            before = next((each for each in config.all_networks if each.id == update.network), None)
        case updates.SetResourceProperties():
            before = config.resources.get(update.resource)
        case updates.CreateResource():
            before = Resource(id=update.resource, name=update.name, type=update.type, group=update.group)
        case _:
            return
    if before is None:
        return
    common = common_changes(kind_of(before), "", update.common, level=config.level)
    private = private_changes("", before.private, update.private)
    if not isinstance(common, Report) and not isinstance(private, Report):
        yield before, replace(before, private=private, **common), [*update.common, *update.private]
