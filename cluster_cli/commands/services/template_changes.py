"""What a template's changes need from the cluster: the former directory of existing data, and a mirrored disk."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc import api
from clussvc.api.engine.jobs import run_job
from clussvc.api.requests import Change
from clussvc.plugin.commands.session import Session
from clussvc.plugin.commands.templates import Template


def with_former_defaults(session: Session, template: Template, group: str, given: Mapping[str, str]) -> dict[str, str]:
    """Add each former default that a node uses, unless one uses the new default."""
    values = dict(given)
    for name, value in template.values.items():
        if not value.former_default or given.get(name):
            continue
        former = value.former_default.replace("{group}", group)
        current = (value.default or "").replace("{group}", group)
        if _in_use(session, template.resources[0].type, [former, current]) == {former}:
            values[name] = former
            session.note(f"{group} uses the existing directory {former}. For another one, give {name}=.")
    return values


def _in_use(session: Session, type_name: str, folders: list[str]) -> set[str]:
    used = set()
    for node in session.call(api.node.status()):
        if node["state"] in ("Up", "Paused"):
            used.update(run_job(session.cluster, type_name, "check_folders", node=node["name"], folders=folders))
    return used


def with_mirror(session: Session, template: Template, changes: list[Change], given: Mapping[str, str]) -> list[Change]:
    """Return a template's changes with a mirrored disk in place of the shared one, for ``mirror`` or ``volume``."""
    if template.takes_volume and given.get("volume"):
        from clussvc.resources.types.mirror.volume import template_value

        return template_value.in_place_of_disk(session, changes, given)
    if not given.get("mirror"):
        return changes
    from clussvc.resources.types.mirror.commands.creation import in_place_of_disk

    return in_place_of_disk(session, changes, given)
