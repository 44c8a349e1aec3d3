"""``cluster group /adddep``, ``/removedep`` and ``/listdep``: dependencies between groups."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from cluster_cli import render
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Column, Screen, Table
from cluster_cli.session import Session

_COLUMNS: Final = (("Relation", 10), ("Group", 20), ("Kind", 15), ("Node", 15), ("Status", 6))
_TABLE: Final = Table(columns=tuple(Column(header=header, width=width) for header, width in _COLUMNS))


def run(invocation: Invocation, session: Session, name: str) -> Screen:
    """Make the change, if there is one, and list the group's providers and dependents."""
    session.require_level_2_release()
    action = invocation.action
    if action.name == "adddependency":
        session.refuse_unconfirmed_risks()
        session.change(
            api.group.add_dependency(name, action.argument or "", invocation.has("local"), invocation.has("soft"))
        )
    elif action.name == "removedependency":
        session.change(api.group.remove_dependency(name, action.argument or ""))
    found = session.call(api.group.dependencies(name))
    title = f"Listing dependencies for resource group '{name}':"
    return Screen(text=render.titled(title, _TABLE.lines(rows(found))), data=found)


def rows(found: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return the relation, name, kind, node and state of each provider and dependent."""
    return [
        (relation, each["name"], each["kind"], each["node"], each["state"])
        for key, relation in (("providers", "depends on"), ("dependents", "needed by"))
        for each in found[key]
    ]
