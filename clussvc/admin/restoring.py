"""Fits the document of a backup to the cluster as it is now.

Since the backup, nodes and networks may have gone and objects may have been renamed. A hand-written file that names an
unknown node has a typing error and is refused. A backup cannot be edited, so what no longer exists is left out with a
note, and renamed objects are recognised by their identifiers and get their names back.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from clussvc.admin.document import RESOURCES, WISH, BadDocument, Plain, checked, with_secrets
from clussvc.admin.many import Change
from clussvc.global_update.object_values import NODE, POSSIBLE_OWNERS, PREFERRED_OWNERS
from clussvc.model.config import Config

IDENTIFIERS: Final = "identifiers"
"""The section that marks the document of a backup: for each kind of object, the names by their identifiers."""


def document_of_backup(config: Config) -> Plain:
    """The document that ``cluster /restore:FILE`` applies."""
    names = {kind: {each.id: each.name for each in things} for kind, things in _renamable(config).items()}
    return {**with_secrets(config), IDENTIFIERS: names}


def _renamable(config: Config) -> Mapping[str, list[Any]]:
    return {
        "Network": [*config.all_networks],
        "Group": [each for each in config.groups.values() if each.instance_of is None],
        "Resource": [each for each in config.resources.values() if each.instance_of is None],
    }


def former_names(config: Config, document: Plain) -> Iterator[Change]:
    """The changes that give renamed objects their names back. An object that has taken such a name is renamed first."""
    try:
        names = msgspec.convert(document[IDENTIFIERS], dict[str, dict[str, str]])
    except msgspec.ValidationError as error:
        raise BadDocument(f"the section {IDENTIFIERS!r} belongs to backups; leave it out") from error
    for kind, things in _renamable(config).items():
        former = names.get(kind, {})
        renamed = {each.id: former[each.id] for each in things if former.get(each.id, each.name) != each.name}
        wanted = {name.casefold() for name in renamed.values()}
        aside = {each.id: f"{each.name[:40]} ({each.id[:12]})" for each in things if each.name.casefold() in wanted}
        yield from ((kind, "rename", [each.name, aside[each.id]], {}) for each in things if each.id in aside)
        for thing in things:
            if thing.id in renamed:
                yield kind, "rename", [aside.get(thing.id, thing.name), renamed[thing.id]], {}


def fitted(config: Config, document: Plain) -> tuple[Plain, list[str]]:
    """The document without what the cluster no longer has, and notes about what was left out."""
    fit = checked({name: section for name, section in document.items() if name != IDENTIFIERS})
    gone = [name for name in fit.get("nodes") or {} if config.node_named(name) is None]
    notes = [
        f"Node {name} is no longer in the cluster. Its properties, its fence devices and its places among the owners"
        " are left out; add it again and repeat the restore to get them back."
        for name in gone
    ]
    _drop(fit, "nodes", gone)
    devices = fit.get("fence devices") or {}
    _drop(fit, "fence devices", [name for name, said in devices.items() if (said or {}).get(NODE) in gone])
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


def _drop(document: Plain, section: str, names: list[str]) -> None:
    for name in names:
        del document[section][name]


def _fit_owners(config: Config, name: str, group: Plain, gone: list[str]) -> Iterator[str]:
    if isinstance(group.get(PREFERRED_OWNERS), list):
        group[PREFERRED_OWNERS] = [node for node in group[PREFERRED_OWNERS] if node not in gone]
    members = {each: said for each, said in (group.get(RESOURCES) or {}).items() if said}
    for resource, said in members.items():
        owners = said.get(POSSIBLE_OWNERS)
        if not isinstance(owners, list) or not owners:
            continue
        said[POSSIBLE_OWNERS] = [node for node in owners if node not in gone]
        if not said[POSSIBLE_OWNERS]:
            # A resource needs a possible owner, but must not start on a node where it was not allowed to run.
            del said[POSSIBLE_OWNERS]
            for each in (group, *members.values()):
                each.pop(WISH, None)
            yield (
                f"No possible owner of resource {resource!r} is left ({', '.join(owners)}), so the restore does not"
                f" start group {name!r}. Choose its owners, then bring it online."
            )
