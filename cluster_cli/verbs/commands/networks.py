"""``cluster network ...``"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster_cli.render import Screen
from cluster_cli.verbs import listing, properties, tables
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import NETWORK, TEXT, Subject, argument, explain_options

network: Final = Subject("network", "Show and configure the networks between the nodes.")

_NAME: Final = argument("network", NETWORK)


@network.query("list")
@listing.PATTERN
@listing.ALL
def list_(call: Call, pattern: str | None, all_: bool) -> Screen:
    """List networks."""
    return listing.listed(call, "network", pattern)


@network.query("show")
@_NAME
def show(call: Call, network: str) -> Screen:
    """Show a network with the interfaces of the nodes."""
    (one,) = call.run("network", network).data
    interfaces = call.run("netinterface", network=network).data
    subnets = [("Subnets", ", ".join(one["subnets"]))] if one.get("subnets", [])[1:] else []
    facts = tables.facts([("Network", one["name"]), ("State", one["state"]), *subnets], call.paint)
    return Screen(
        text="\n".join([*facts, "", call.table("netinterface", interfaces)]), data={**one, "interfaces": interfaces}
    )


network.add_command(show, "status")


@network.change("rename")
@_NAME
@argument("new_name", TEXT)
def rename(call: Call, network: str, new_name: str) -> Screen:
    """Rename a network."""
    return call.run("network", network, rename=new_name)


properties.add_commands(network, "network", NETWORK)


@network.change("set-priority")
@argument("network", NETWORK, many=True)
def set_priority(call: Call, network: Sequence[str]) -> Screen:
    """Set the order in which all internal networks are used."""
    return call.names(call.run("cluster", setnetpriority=joined(network)), "Internal networks")


@network.query("explain")
@_NAME
@explain_options
def explain(call: Call, network: str, **options: str | bool | None) -> Screen:
    """Explain a network's state, and what its failure would do."""
    return call.run("explain", "network", network, **options)
