"""``cluster network`` and ``cluster netinterface``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from clussvc import api
from clussvc.api.owners import Owner
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session

if TYPE_CHECKING:
    from clussvc.api.results.objects import InterfaceRow


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    if invocation.object == "netinterface":
        return _net_interface(invocation, session)
    name = invocation.name
    action = invocation.action
    match action.name:
        case "status":
            screen = _table(session, name)
            for one in (each for each in screen.data if each.get("subnets", [])[1:]):
                session.note(f"{one['name']} is routed, and has the subnets {', '.join(one['subnets'])}.")
            subject = f"network '{screen.data[0]['name']}'" if name else "all available networks"
            return Screen(text=render.titled(f"Listing status for {subject}:", [screen.text]), data=screen.data)
        case "listinterfaces":
            found = session.call(api.network.interfaces(name))
            subject = f"network interfaces on network '{name}'" if name else "all network interfaces"
            return _interfaces(session, subject, found)
        case "properties" | "privproperties":
            return common.properties(invocation, session, "network")
        case "rename":
            session.change(api.network.rename(name or "", action.argument or ""))
            return _table(session, action.argument)
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster network'.", "bad-argument")


def _net_interface(invocation: Invocation, session: Session) -> Screen:
    node, network = invocation.argument("node"), invocation.argument("network")
    action, which = invocation.action, "properties" if invocation.has("properties") else "private"
    if action.assignments or action.names:
        return common.change(action, session, Owner("netinterface", (node, network)), private=which == "private")
    if action.name != "status":
        lines = session.call(Owner("netinterface", (node, network)).properties(private=which == "private"))
        title = f"Listing properties for {_describe_selection(node, network)}:"
        return Screen(text=render.titled(title, render.property_lines("netinterface", lines, "")), data=lines)
    return interfaces(session, node, network)


def interfaces(session: Session, node: str | None, network: str | None = None) -> Screen:
    """Show the interfaces of one node, of one network, or all."""
    return _interfaces(
        session, _describe_selection(node, network), session.call(api.net_interface.status(node, network))
    )


def _describe_selection(node: str | None, network: str | None) -> str:
    if not node and not network:
        return "all network interfaces"
    of = f" of node '{node}'" if node else ""
    on = f" on network '{network}'" if network else ""
    return f"network interfaces{of}{on}"


def _interfaces(session: Session, subject: str, found: list[InterfaceRow]) -> Screen:
    for one in found:
        if one["because"]:
            session.note(f"{one['name']} has failed: {one['because']}.")
    lines = render.INTERFACES.lines((one["node"], one["network"], one["address"], one["state"]) for one in found)
    return Screen(text=render.titled(f"Listing status for {subject}:", lines), data=found)


def _table(session: Session, name: str | None) -> Screen:
    networks = session.call(api.network.status(name))
    lines = render.NETWORKS.lines((one["name"], one["state"]) for one in networks)
    return Screen(text="\n".join(lines), data=networks)
