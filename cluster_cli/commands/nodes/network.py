"""``cluster network`` and ``cluster interface``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import NETWORK, NODE, TEXT
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.commands import common, properties
from cluster_cli.output import tables

_NAME: Final = argument("network", NETWORK)


@query("network list")
@common.LIST_PARAMETERS
def list_(session: Session, pattern: str | None) -> Screen:
    """List networks."""
    return common.matching(session, "network", status(session, None).data, pattern)


def status(session: Session, name: str | None) -> Screen:
    """Show the status table."""
    rows = session.call(api.network.status(name))
    for row in rows:
        if row.get("subnets", [])[1:]:
            session.note(f"{row['name']} is routed, and has the subnets {', '.join(row['subnets'])}.")
    subject = f"network '{rows[0]['name']}'" if name else "all available networks"
    return tables.screen(session, "network", rows, f"Listing status for {subject}:")


@query("network show")
@_NAME
def show(session: Session, network: str) -> Screen:
    """Show a network with the interfaces of the nodes."""
    (row,), attached = status(session, network).data, interfaces_on(session, network)
    subnets = row["subnets"] if row.get("subnets", [])[1:] else []
    facts = layout.facts([("Network", row["name"]), ("State", row["state"]), ("Subnets", subnets)], session.paint)
    return Screen(text="\n".join([*facts, "", attached.text]), data={**row, "interfaces": attached.data})


@change("network rename")
@_NAME
@argument("new_name", TEXT)
def rename(session: Session, network: str, new_name: str) -> Screen:
    """Rename a network."""
    session.change(api.network.rename(network, new_name))
    return common.table(session, "network", new_name)


properties.declare("network", "network", NETWORK)


@query("network priorities")
def priorities(session: Session) -> Screen:
    """Show the order in which the internal networks are used."""
    title = "Listing the internal networks in order of priority:"
    return tables.names(
        session, session.call(api.network.priorities()), "Internal networks", "Internal Networks", title
    )


@change("network set-priority")
@argument("network", NETWORK, many=True)
def set_priority(session: Session, network: Sequence[str]) -> Screen:
    """Set the order in which all internal networks are used."""
    session.change(api.network.set_priorities([*network]))
    return priorities(session)


common.declare_explain(NETWORK, "Explain a network's state, and what its failure would do.")


@query("interface list")
@option("--node", NODE, "Only those of this node.")
@option("--network", NETWORK, "Only those on this network.")
def interfaces(session: Session, node: str | None, network: str | None = None) -> Screen:
    """List network interfaces."""
    return _interfaces(
        session, describe_selection(node, network), session.call(api.net_interface.status(node, network))
    )


properties.declare("interface", "netinterface", NODE, NETWORK)


def interfaces_on(session: Session, network: str | None) -> Screen:
    """List the interfaces on a network, or on all."""
    return _interfaces(session, describe_selection(None, network), session.call(api.network.interfaces(network)))


def describe_selection(node: str | None, network: str | None) -> str:
    """Describe which interfaces are meant."""
    of = f" of node '{node}'" if node else ""
    on = f" on network '{network}'" if network else ""
    return f"network interfaces{of}{on}" if of or on else "all network interfaces"


def _interfaces(session: Session, subject: str, rows: Sequence[Mapping[str, Any]]) -> Screen:
    for row in rows:
        if row["because"]:
            session.note(f"{row['name']} has failed: {row['because']}.")
    return tables.screen(session, "netinterface", rows, f"Listing status for {subject}:")
