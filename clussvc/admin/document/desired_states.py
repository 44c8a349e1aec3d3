"""The desired state that the resources in a document inherit from their group."""

from __future__ import annotations

from clussvc.admin.document.layout import RESOURCES, WISH, Plain, checked
from clussvc.model.config import Config


def with_inherited_states(config: Config, document: Plain, *, prune: bool) -> Plain:
    """Give a group's PersistentState to those of its resources that have none. Raises BadDocument.

    If the group's entry lists resources, only those get it, because an export must not start one that was added later.
    """
    completed = checked(document)
    groups = completed.get("groups", {})
    listed = {name.casefold() for entry in groups.values() for name in entry.get(RESOURCES, {})}
    for name, entry in groups.items():
        if WISH not in entry:
            continue
        group = config.group_named(name)
        if RESOURCES not in entry and group is not None and not prune:
            members = (resource.name for resource in config.resources_of(group.id))
            entry[RESOURCES] = {member: {} for member in members if member.casefold() not in listed}
        for resource in entry.get(RESOURCES, {}).values():
            resource.setdefault(WISH, entry[WISH])
    return completed
