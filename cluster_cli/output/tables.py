"""The tables that list objects, in the Linux style and with the fixed columns of cluster.exe."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.model.aliases import display_name
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.layout import text
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.output import render
from cluster_cli.output.render import Column

_COLUMNS: Final[Mapping[str, Mapping[str, str]]] = {
    "group": {"GROUP": "name", "STATE": "state", "NODE": "node"},
    "relation": {"RELATION": "relation", "GROUP": "name", "KIND": "kind", "NODE": "node", "STATE": "state"},
    "resource": {"RESOURCE": "name", "STATE": "state", "NODE": "node", "GROUP": "group", "TYPE": "type"},
    "node": {"NODE": "name", "STATE": "state", "ADDRESSES": "addresses"},
    "capacity": {"CAPACITY": "name", "LIMIT": "limit", "USED": "used", "FREE": "free"},
    "network": {"NETWORK": "name", "STATE": "state"},
    "netinterface": {"NODE": "node", "NETWORK": "network", "ADDRESS": "address", "STATE": "state"},
    "fence": {"DEVICE": "name", "NODE": "node", "AGENT": "agent", "ACTION": "action", "ORDER": "order"},
    "resourcetype": {"TYPE": "name", "DESCRIPTION": "description"},
}
"""The heading and the key of each column, by the kind of object."""

_NODE, _STATE = Column("Node", 15), Column("Status", 6)
_FIXED_COLUMNS: Final[Mapping[str, Mapping[str, Column]]] = {
    "group": {"name": Column("Group", 20), "node": _NODE, "state": _STATE},
    "relation": {
        "relation": Column("Relation", 10), "name": Column("Group", 20), "kind": Column("Kind", 15),
        "node": _NODE, "state": _STATE,
    },
    "resource": {"name": Column("Resource", 20), "group": Column("Group", 20), "node": _NODE, "state": _STATE},
    "node": {"name": Column("Node", 14), "id": Column("Node ID", 7, align_right=True), "state": Column("Status", 21)},
    "network": {"name": Column("Network", 20), "state": Column("Status", 11)},
    "netinterface": {
        "node": Column("Node", 14), "network": Column("Network", 20), "address": Column("Address", 15),
        "state": Column("Status", 11),
    },
    "fence": {
        "name": Column("Fence Device", 20), "node": _NODE, "agent": Column("Agent", 20),
        "action": Column("Action", 8), "order": Column("Order", 6),
    },
    "resourcetype": {
        "name": Column("Resource Type", 20), "class": Column("Class", 10), "description": Column("Description", 40),
    },
}  # fmt: skip
"""The same for cluster.exe. Scripts read these by position, so they never change."""


def screen(session: Session, kind: str, objects: Sequence[Mapping[str, Any]], title: str = "") -> Screen:
    """Show objects. Only cluster.exe has the title."""
    return Screen(text=titled(session, title, of(session, kind, objects)), data=objects)


def titled(session: Session, title: str, body: str) -> str:
    """Put the title of cluster.exe above a text."""
    return render.titled(title, [body]) if title and not session.linux else body


def names(session: Session, values: Sequence[str], label: str, header: str, title: str) -> Screen:
    """Show names in one line with a label, or for cluster.exe below a title and a header."""
    if session.linux:
        return Screen(text=f"{label}: {text(list(values)) or 'none'}", data=values)
    return Screen(text=render.titled(title, [header, "-" * len(header), *values]), data=values)


def of(session: Session, kind: str, objects: Sequence[Mapping[str, Any]]) -> str:
    """Format objects. The instances of a parallel group or resource follow it."""
    rows = [row for parent in objects for row in (parent, *parent.get("instances", ()))]
    if not session.linux:
        fixed = _FIXED_COLUMNS[kind]
        return "\n".join(render.Table((*fixed.values(),)).lines([row[key] for key in fixed] for row in rows))
    columns = _COLUMNS[kind]
    if kind == "node" and any(row.get("site") for row in rows):
        columns = {**columns, "SITE": "site"}
    cells = [[_cell(row, heading, key) for heading, key in columns.items()] for row in rows]
    return "\n".join(layout.table([*columns], cells, session.paint))


def _cell(row: Mapping[str, Any], heading: str, key: str) -> str:
    if key == "state" and row.get("disabled"):
        return f"{text(row[key])} (disabled)"
    return text(display_name(row[key]) if heading == "TYPE" else row.get(key))
