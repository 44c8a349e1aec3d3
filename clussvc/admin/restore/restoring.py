"""Restore from a backup: adapts the backup's document to the current cluster.

Since the backup, nodes and networks may have been removed and objects renamed. In a hand-written file an unknown node
is a typing error and is refused. A backup cannot be edited, so whatever no longer exists is left out with a note, and
renamed objects are recognised by their ids and get their names back.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from clussvc.admin.document import BadDocument, checked, with_secrets
from clussvc.admin.document.layout import RESOURCES, WISH, Plain
from clussvc.admin.document.notes import ignored_values
from clussvc.admin.restore.differences import fixed_settings, reset_later_values, unrestored_settings
from clussvc.api.requests import Change
from clussvc.model.config import Config
from clussvc.model.user_input.phrases import abbreviated
from clussvc.state.object_values import NODE, POSSIBLE_OWNERS, PREFERRED_OWNERS

IDENTIFIERS: Final = "identifiers"
"""The section that marks a backup's document: for each kind of object, the names by id."""
FIXED: Final = "Fixed"
"""The part of that section with the settings that a restore only compares."""
KEPT_SHOWN_MAX: Final = 10


def document_of_backup(config: Config) -> Plain:
    """Return the document that ``cluster /restore:FILE`` applies."""
    names = {kind: {each.id: each.name for each in objects} for kind, objects in _renamable(config).items()}
    return {**with_secrets(config), IDENTIFIERS: names | {FIXED: fixed_settings(config)}}


def _renamable(config: Config) -> Mapping[str, list[Any]]:
    return {
        "Network": [*config.all_networks],
        "Group": [each for each in config.groups.values() if each.instance_of is None],
        "Resource": [each for each in config.resources.values() if each.instance_of is None],
    }


def renames_to_backup(config: Config, document: Plain) -> Iterator[Change]:
    """Yield the changes that give renamed objects their names back. An object that took such a name is
    renamed first.
    """
    try:
        names = msgspec.convert(document[IDENTIFIERS], dict[str, dict[str, str]])
    except msgspec.ValidationError as error:
        raise BadDocument(f"the section {IDENTIFIERS!r} is reserved for backups; remove it") from error
    for kind, objects in _renamable(config).items():
        former = names.get(kind, {})
        renamed = {each.id: former[each.id] for each in objects if former.get(each.id, each.name) != each.name}
        wanted = {name.casefold() for name in renamed.values()}
        aside = {each.id: f"{each.name[:40]} ({each.id[:12]})" for each in objects if each.name.casefold() in wanted}
        yield from (Change(kind, "rename", (each.name, aside[each.id]), {}) for each in objects if each.id in aside)
        for item in objects:
            if item.id in renamed:
                yield Change(kind, "rename", (aside.get(item.id, item.name), renamed[item.id]), {})


def fit_to_cluster(config: Config, document: Plain) -> tuple[Plain, list[str]]:
    """Return the document without what the cluster no longer has and with resets, and notes on what will differ."""
    fit = checked({name: copy.deepcopy(section) for name, section in document.items() if name != IDENTIFIERS})
    gone = [name for name in fit.get("nodes") or {} if config.node_named(name) is None]
    notes = [
        f"Node {name} is no longer in the cluster, so its properties, fence devices and entries in owner lists are "
        "left out. To restore them, add the node again and repeat the restore."
        for name in gone
    ]
    if kept := reset_later_values(config, fit):
        notes.append(f"The restore keeps these values, which are not in the backup: {', '.join(kept)}.")
    notes += ignored_values(config, fit.get("groups", {}))
    notes += unrestored_settings(config, document[IDENTIFIERS].get(FIXED, {}))
    _drop(fit, "nodes", gone)
    devices = fit.get("fence devices") or {}
    _drop(fit, "fence devices", [name for name, entry in devices.items() if (entry or {}).get(NODE) in gone])
    for section, what, known in (
        ("networks", "Network", config.network_named),
        ("resource types", "Resource type", lambda name: config.types.get(name.casefold())),
    ):
        unknown = [name for name in fit.get(section) or {} if known(name) is None]
        notes += [f"{what} {name!r} is no longer in the cluster; its properties are left out." for name in unknown]
        _drop(fit, section, unknown)
    for name, group in (fit.get("groups") or {}).items():
        notes += _fit_owners(config, name, group or {}, gone)
    return fit, notes


def kept_objects(config: Config, document: Plain) -> Iterator[str]:
    """Yield a note about the objects that the backup lacks, and that a restore deletes only with /prune."""
    groups = document.get("groups") or {}
    known = {
        "group": {name.casefold() for name in groups},
        "resource": {name.casefold() for group in groups.values() for name in (group or {}).get(RESOURCES) or {}},
        "fence device": {name.casefold() for name in document.get("fence devices") or {}},
    }
    present = _renamable(config)
    objects = zip(known, (present["Group"], present["Resource"], [*config.fence_devices.values()]), strict=True)
    kept = [f"{kind} {each.name}" for kind, some in objects for each in some if each.name.casefold() not in known[kind]]
    if kept:
        yield f"The restore keeps what is not in the backup: {abbreviated(kept, KEPT_SHOWN_MAX)}."


def _drop(document: Plain, section: str, names: list[str]) -> None:
    for name in names:
        del document[section][name]


def _fit_owners(config: Config, name: str, group: Plain, gone: list[str]) -> Iterator[str]:
    if isinstance(group.get(PREFERRED_OWNERS), list):
        group[PREFERRED_OWNERS] = [node for node in group[PREFERRED_OWNERS] if node not in gone]
    members = {each: entry for each, entry in (group.get(RESOURCES) or {}).items() if entry}
    for resource, entry in members.items():
        owners = entry.get(POSSIBLE_OWNERS)
        if not isinstance(owners, list) or not owners:
            continue
        entry[POSSIBLE_OWNERS] = [node for node in owners if node not in gone]
        if not entry[POSSIBLE_OWNERS]:
            # A resource needs a possible owner, but must not start on a node where it was not allowed to run.
            del entry[POSSIBLE_OWNERS]
            for each in (group, *members.values()):
                each.pop(WISH, None)
            yield (
                f"No possible owner of resource {resource!r} is left ({', '.join(owners)}), so the restore does not"
                f" start group {name!r}. Choose its owners, then bring it online."
            )
