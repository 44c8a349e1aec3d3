"""A preview as data: the plan of an operation, and the units and labels of the values that would change."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict
from functools import cached_property
from typing import Any, Final

from clussvc import api
from clussvc.api.support.arguments import Shown
from clussvc.model.properties.common import PROPERTIES, find_property
from clussvc.model.properties.settings import find_setting
from clussvc.model.security.mask import MASK
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import Session
from cluster_cli.console.forms.fields import Field, common_field, private_field, setting_field
from cluster_cli.console.session import PageSession

PRIVATE: Final = "Parameters/"


def outlook(session: PageSession, screen: Screen) -> dict[str, Any]:
    """Return what a dry run has found besides changed values: an operation's ``plan``, or else the ``effects``.

    The dialog never shows a command's text, which is laid out for a terminal. Only plain sentences become effects.
    """
    if not session.whatif:
        return {}
    planned = session.planned
    if planned is None:
        lines = printable(screen.text).splitlines()
        return {"effects": lines if screen.is_prose or len(lines) == 1 else []}
    plan = {
        "steps": planned["step_details"],
        "notes": planned["notes"],
        "warnings": planned["warnings"],
        "details": planned["details"],
    }
    return {"plan": plan}


def by_item(
    values: Sequence[Mapping[str, Any]], based_on: Sequence[Shown], assigned: Collection[str]
) -> list[Mapping[str, Any]]:
    """Replace the change of a secret list, which shows nothing, with one for each item that the form has edited.

    ``assigned`` has the names that get a value. The other items are removed.
    """
    rows: list[Mapping[str, Any]] = []
    for change in values:
        items = [shown for shown in based_on if shown.name.casefold().startswith(f"{change['name'].casefold()}.")]
        if not items or MASK not in (change["old"], change["new"]):
            rows.append(change)
            continue
        for item in items:
            new = MASK if item.name.removeprefix(PRIVATE) in assigned else None
            rows.append({**change, "name": item.name, "old": item.value, "new": new})
    return rows


def with_fields(session: Session, values: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Add to each changed value of a preview the ``field`` that says how to show it, if one is known.

    The values of new and deleted objects get none, because a preview does not list them.
    """
    whole = {(each["kind"], each["object"]) for each in values if _is_new_or_deleted(each)}
    finder = _FieldFinder(session)
    found = (None if (each["kind"], each["object"]) in whole else finder.find(each) for each in values)
    return [{**each, "field": asdict(field)} if field else each for each, field in zip(values, found, strict=True)]


def _is_new_or_deleted(change: Mapping[str, Any]) -> bool:
    return change["name"] in ("Name", "NodeName") and None in (change["old"], change["new"])


def _setting_field(name: str) -> Field | None:
    """Return the field of a setting of the cluster whose numbers are not shown as they are."""
    setting = find_setting("cluster", name)
    if setting is None or not (setting.syntax in ("flag", "choice") or setting.quantity.unit):
        return None
    return setting_field(setting)


class _FieldFinder:
    """Finds the fields of changed values. It queries the resources and their types at most once."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def find(self, change: Mapping[str, Any]) -> Field | None:
        kind, name = change["kind"], change["name"]
        if not name.startswith(PRIVATE):
            known = find_property(kind, name) if kind in PROPERTIES else None
            return common_field(known) if known else None
        name = name.removeprefix(PRIVATE).casefold()
        if kind == "cluster":
            return _setting_field(name)
        if kind != "resource" or not any(str(change[key]).isdecimal() for key in ("old", "new")):
            return None
        declared = self._declarations.get(change["object"], ())
        return next((private_field(each) for each in declared if each["name"].casefold() == name), None)

    @cached_property
    def _declarations(self) -> dict[str, Any]:
        """The declared private properties of each resource, by its name."""
        types = {each["name"]: each["private"] for each in self._session.call(api.resource_type.types())}
        return {each["name"]: types.get(each["type"], ()) for each in self._session.call(api.resource.status())}
