"""``cluster address``: the cluster's own address and network name."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.model.messages import Message, Suggestion
from clussvc.model.resources.cluster_address import NAME_RESOURCE
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import TEXT, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.commands import common
from cluster_cli.output import render

ONLINE_WITHIN_S: Final = 60.0


@query("address show")
def show(session: Session) -> Screen:
    """Show the cluster's address and network name, and the node that has them."""
    hosts = session.call(api.cluster.address())
    group = outcomes.single(session.call(api.group.status(hosts["group"])))
    data = {**hosts, "node": group["node"], "state": group["state"]}
    if not hosts["addresses"]:
        session.advise(Message("To add one, run: {command}", command=Suggestion("address set", "ADDRESS/PREFIX")))
        return Screen(text="The cluster has no address of its own.", data=data)
    rows = [
        ("Address", ", ".join(hosts["addresses"])),
        ("Name", ", ".join(hosts["names"]) or "(none)"),
        ("State", group["state"]),
        ("Node", group["node"] or "(none)"),
    ]
    return Screen(text="\n".join(render.key_lines(rows)), data=data)


@change("address set")
@argument("address", Word("ip/prefix"))
@option("--interface", TEXT, "The network interface; by default the one in the address's subnet.")
@option("--name", TEXT, "The host name without a domain; at first the cluster's name.")
def set_(session: Session, address: str, interface: str | None, name: str | None) -> Screen:
    """Add or change the cluster's address and network name, and wait until they are online."""
    session.change(api.cluster.set_address(address, interface or "", name or ""))
    outcome = common.wait_for_outcome(session, "resource online", NAME_RESOURCE, session.limit_s(ONLINE_WITHIN_S))
    return outcomes.with_outcome(*outcome, show(session))


@change("address remove")
def remove(session: Session) -> Screen:
    """Remove the cluster's address and network name. The nodes still answer at their own."""
    session.change(api.cluster.remove_address())
    return outcomes.done("The cluster now has no address of its own.")
