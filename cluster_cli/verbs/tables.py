"""The tables in which the Linux-style commands list objects."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from clussvc.model.aliases import display_name
from cluster_cli.verbs import terminal

_COLUMNS: Final[Mapping[str, Mapping[str, str]]] = {
    "group": {"GROUP": "name", "STATE": "state", "NODE": "node"},
    "resource": {"RESOURCE": "name", "STATE": "state", "NODE": "node", "GROUP": "group", "TYPE": "type"},
    "node": {"NODE": "name", "STATE": "state", "ADDRESSES": "addresses"},
    "capacity": {"CAPACITY": "name", "LIMIT": "limit", "USED": "used", "FREE": "free"},
    "network": {"NETWORK": "name", "STATE": "state"},
    "netinterface": {"NODE": "node", "NETWORK": "network", "ADDRESS": "address", "STATE": "state"},
    "fence": {"DEVICE": "name", "NODE": "node", "AGENT": "agent", "ACTION": "action", "ORDER": "order"},
    "resourcetype": {"TYPE": "name", "DESCRIPTION": "description"},
}
"""The heading and the key of each column, by the kind of object."""


def fits(kind: str, data: object) -> bool:
    """Return whether the data is a list of objects of that kind."""
    if kind not in _COLUMNS or not isinstance(data, list) or not data:
        return False
    return isinstance(data[0], dict) and all(key in data[0] for key in _COLUMNS[kind].values())


def of(kind: str, objects: Sequence[Mapping[str, Any]], paint: terminal.Paint) -> str:
    """Format objects. The instances of a parallel group or resource follow it."""
    columns = _COLUMNS[kind]
    if kind == "node" and any(each.get("site") for each in objects):
        columns = {**columns, "SITE": "site"}
    rows = [
        [_cell(row, heading, key) for heading, key in columns.items()]
        for each in objects
        for row in (each, *each.get("instances", ()))
    ]
    return "\n".join(terminal.table([*columns], rows, paint))


def _cell(row: Mapping[str, Any], heading: str, key: str) -> str:
    if key == "state" and row.get("disabled"):
        return f"{text(row[key])} (disabled)"
    return text(display_name(row[key]) if heading == "TYPE" else row.get(key))


def text(value: object) -> str:
    """Format a value or a list of values."""
    return terminal.cell(", ".join(map(str, value)) if isinstance(value, list) else value)


def facts(pairs: Iterable[tuple[str, object]], paint: terminal.Paint) -> list[str]:
    """Format labels with their values, aligned. Empty values are left out."""
    shown = [(f"{label}:", text(value)) for label, value in pairs if text(value)]
    room = max((len(label) for label, _ in shown), default=0)
    return [
        f"{label:<{room}} {paint(value, value if label in ('State:', 'Health:') else '')}" for label, value in shown
    ]
