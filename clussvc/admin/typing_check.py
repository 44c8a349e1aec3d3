"""Refuses property changes with a certain mistake, and notes doubtful ones, before they are proposed."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from clussvc.global_update import update as updates
from clussvc.model.config import Config, Resource
from clussvc.model.known_settings import Owner
from clussvc.model.properties import common_changes, kind_of, private_changes
from clussvc.model.reports import Report, bad_property
from clussvc.model.resource_type import complete_private
from clussvc.resources.known_types import find_type
from clussvc.resources.mistakes import mistakes_of


def refusal_of_mistakes(config: Config, update: updates.Update, remarks: list[str]) -> Report | None:
    """The first certain mistake in the values that an update changes. Doubtful ones are added to ``remarks``."""
    for before, after, names in _changes(config, update):
        owner = f"{kind_of(after)} {after.name!r}"
        if needed := _emptied(config, before, after):
            why = "it is required while the resource is online; give a value, or take the resource offline first"
            return bad_property(owner, needed, why)
        stored = {name.casefold(): value for name, value in before.private.items()}
        wanted = {name.casefold(): value for name, value in after.private.items()}
        for mistake in mistakes_of(after if isinstance(after, Config) else config, after, names):
            key = mistake.name.casefold()
            # A script that sets the same value again worked before; validation reports the value.
            if mistake.certain and stored.get(key) != wanted.get(key):
                return bad_property(owner, mistake.name, mistake.why)
            remarks.append(f"Property {mistake.name} of {owner}: {mistake.why}.")
    return None


def _emptied(config: Config, before: Owner, after: Owner) -> str:
    """A required property that a resource would lose while it is wanted online: its next start would fail."""
    if not (isinstance(after, Resource) and after.persistent_state and (info := find_type(config, after.type))):
        return ""
    old, new = complete_private(info, before.private), complete_private(info, after.private)
    lost = (each.name for each in info.private if each.required and new.get(each.name, "") in ("", ()))
    return next((name for name in lost if old.get(name, "") not in ("", ())), "")


def _changes(config: Config, update: updates.Update) -> Iterator[tuple[Owner, Owner, list[str]]]:
    """Each object whose properties are set, before and after, with the names. Invalid ones are left to ``apply``."""
    before: Any
    match update:
        case updates.Batch():
            for each in update.updates:
                yield from _changes(config, each)
            return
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
