"""Previews: what a change would do, and its consequences."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from clussvc import api
from clussvc.model.properties.common import in_difference
from clussvc.model.user_input import units
from clussvc.plugin.commands.output import differences, impact
from clussvc.plugin.commands.output.layout import cell
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session

PRIVATE: Final = "Parameters/"


def what_if(session: Session) -> Screen:
    """Show what the command's collected changes would do in a dry run."""
    found = session.preview()
    for note in found["notes"]:
        session.note(note)
    return screen(session, found)


def screen(session: Session, found: Mapping[str, Any]) -> Screen:
    """Show what would change, and the consequences."""
    if not found["changed"]:
        return Screen(text="Nothing would be changed.", data=found)
    values = difference(session, found["values"])
    head = ["Nothing was changed. What would change:", "", *values] if values else ["Nothing was changed."]
    simulated = found["what_if"]
    parts = [
        *impact.sections(found["impact"]),
        ("What would happen:", simulated["steps"]),
        ("Later:", simulated["later"]),
    ]
    return Screen(text=paragraphs(head, parts), data=found)


def difference(session: Session, values: Iterable[Mapping[str, Any]]) -> list[str]:
    """Describe changed values, in the Linux style with their units."""
    changes = list(values)
    if not session.linux:
        return [*differences.lines(changes)]
    quantities = _private_quantities(session, changes)

    def shown(change: Mapping[str, Any], value: object) -> object:
        if value is not None and change["name"] == "PersistentState":
            return "online" if value else "offline"
        quantity = quantities.get((change["object"], change["name"])) if change["kind"] == "resource" else None
        return quantity.shown(value) if quantity else in_difference(change["name"], value)

    return [*differences.lines(changes, shown)]


def _private_quantities(session: Session, changes: list[Mapping[str, Any]]) -> dict[tuple[str, str], units.Quantity]:
    """Return the quantities of changed resources' private properties, by resource and name. Queries only if needed."""
    of_resources = [change for change in changes if change["kind"] == "resource"]
    with_numbers = {
        change["object"]
        for change in of_resources
        if change["name"].startswith(PRIVATE) and any(isinstance(change[side], int) for side in ("old", "new"))
    }
    if not with_numbers:
        return {}
    type_names = {row["name"]: row["type"] for row in session.call(api.resource.status())}
    type_names |= {change["object"]: change["new"] for change in of_resources if change["name"] == "Type"}
    declared = {info["name"]: info["private"] for info in session.call(api.resource_type.types())}
    return {
        (resource, PRIVATE + known["name"]): units.declared(known)
        for resource in with_numbers
        for known in declared.get(type_names.get(resource, ""), ())
    }


def describe_consequences(data: Mapping[str, Any]) -> str:
    """Describe the steps that the cluster would take, and the resulting owners."""
    moves = [
        f"{one['group']}: {one['before'] or '(none)'} -> {one['after']}" for one in data["changes"] if one["after"]
    ]
    stopping = (change for change in data["changes"] if not change["after"] and not change.get("others_remain"))
    stops = [f"{change['group']} on {change['before']}" for change in stopping]
    return paragraphs(
        [],
        [
            ("What would happen:", data["steps"]),
            ("Groups that would move:", moves),
            expected_outages(data),
            data_locations("Data:", data),
            ("Instances of parallel groups:", data.get("remaining", [])),
            ("Groups that would not run on any node:", stops),
            ("Groups that no node could take:", data["blocked"]),
            ("Groups that would move to a node that is not ready for them:", data.get("doubts", [])),
            ("Known failures:", data.get("failed_before", [])),
            ("Later:", data["later"]),
            ("", [f"Groups that would stay where they are: {data['unchanged']}"]),
        ],
    )


def expected_outages(data: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Return the titled list of a simulation's outages."""
    return "Expected outages:", [outage["text"] for outage in data["outages"] if not outage["obstacle"]]


def data_locations(title: str, answer: Mapping[str, Any], *, of_group: str = "") -> tuple[str, list[str]]:
    """Return the titled list of an answer's data locations. Those of other groups begin with the name of theirs."""
    lines = [
        location["text"] if location["group"] == of_group else f"{location['group']}: {location['text']}"
        for location in answer.get("data", ())
    ]
    return title, [*map(cell, lines)]


def paragraphs(first: list[str], parts: Iterable[tuple[str, list[str]]]) -> str:
    """Format sentences followed by titled lists. Empty lists are omitted."""
    lines = list(first)
    for title, sentences in parts:
        if sentences:
            lines.append("")
            lines.extend([title, *(f"  {one}" for one in sentences)] if title else sentences)
    return "\n".join(lines)
