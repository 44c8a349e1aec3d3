"""Previews: what a change would do, and its consequences."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from clussvc.model.user_input import units
from cluster_cli import differences, impact
from cluster_cli.render import Screen
from cluster_cli.session import Session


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
    if "impact" not in found:  # The node runs an earlier release.
        return Screen(text="\n".join(head) + f"\n\n{describe_consequences(simulated).lstrip()}", data=found)
    parts = [
        *impact.sections(found["impact"]),
        ("What would happen:", simulated["steps"]),
        ("Later:", simulated["later"]),
    ]
    return Screen(text=paragraphs(head, parts), data=found)


def difference(session: Session, values: Iterable[Mapping[str, Any]]) -> list[str]:
    """Describe changed values, in the Linux style with their units."""
    return [*differences.lines(values, units.in_difference if session.linux else None)]


def describe_consequences(data: Mapping[str, Any]) -> str:
    """Describe the steps that the cluster would take, and the resulting owners."""
    moves = [
        f"{one['group']}: {one['before'] or '(none)'} -> {one['after']}" for one in data["changes"] if one["after"]
    ]
    stops = [f"{one['group']} on {one['before']}" for one in data["changes"] if not one["after"]]
    return paragraphs(
        [],
        [
            ("What would happen:", data["steps"]),
            ("Groups that would move:", moves),
            ("Groups that would not run on any node:", stops),
            ("Groups that no node could take:", data["blocked"]),
            ("Groups that would move to a node that is not ready for them:", data.get("doubts", [])),
            ("Known failures:", data.get("failed_before", [])),
            ("Later:", data["later"]),
            ("", [f"Groups that would stay where they are: {data['unchanged']}"]),
        ],
    )


def paragraphs(first: list[str], parts: Iterable[tuple[str, list[str]]]) -> str:
    """Format sentences followed by titled lists. Empty lists are omitted."""
    lines = list(first)
    for title, sentences in parts:
        if sentences:
            lines.append("")
            lines.extend([title, *(f"  {one}" for one in sentences)] if title else sentences)
    return "\n".join(lines)
