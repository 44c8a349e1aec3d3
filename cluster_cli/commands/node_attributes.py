"""``cluster node /attributes``, ``/setattribute`` and ``/deleteattribute``."""

from __future__ import annotations

from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Column, Screen, Table
from cluster_cli.session import CommandFailed, Session

_WIDTHS = {"node": 15, "lifetime": 10, "name": 30, "value": 20}


def run(invocation: Invocation, session: Session) -> Screen:
    """Make the change, if any, and list the attributes."""
    if not session.has_impact:
        message = "The answering node runs an earlier release, which has no node attributes. Upgrade it first."
        raise CommandFailed(50, message, "not-supported")
    action, node = invocation.action, invocation.name
    if action.name != "attributes":
        values = _values(action.argument or "", delete=action.name == "deleteattribute")
        session.change("Node", "set_attributes", node, values, transient=invocation.has("transient"))
    rows = session.call("Node", "attributes", node)
    table = Table(columns=tuple(Column(header=key.capitalize(), width=width) for key, width in _WIDTHS.items()))
    lines = table.lines([[row[key] for key in _WIDTHS] for row in rows])
    return Screen(text="\n".join(lines) if rows else "No attributes are set.", data=rows)


def _values(argument: str, *, delete: bool) -> dict[str, str | None]:
    if delete:
        return {argument: None}
    name, equals, value = argument.partition("=")
    if not equals:
        raise CommandFailed(87, f"The attribute {name!r} has no value; write it as NAME=VALUE.", "bad-argument")
    return {name: value}
