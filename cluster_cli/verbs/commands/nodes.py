"""``cluster node ...``

Every command names its node, because the cluster.exe syntax reads ``cluster node drain`` as the status of a node.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import click

from clussvc import api
from cluster_cli.render import Screen
from cluster_cli.verbs import listing, properties, tables
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import NODE, SECONDS, TEXT, Subject, argument, explain_options, flag, option

node: Final = Subject("node", "Add, drain, stop, fence and remove nodes.")

_NAME: Final = argument("node", NODE)
_TRANSIENT: Final = flag("--transient", "The attribute lasts only until the node goes down.")


@node.query("list")
@listing.PATTERN
@listing.ALL
def list_(call: Call, pattern: str | None, all_: bool) -> Screen:
    """List nodes."""
    return listing.listed(call, "node", pattern)


@node.query("show")
@_NAME
def show(call: Call, node: str) -> Screen:
    """Show a node with its interfaces and groups."""
    (one,) = call.run("node", node).data
    interfaces = call.run("netinterface", node=node).data
    groups = call.session.call(api.group.status(None, node))
    capacity = call.session.call(api.node.capacity(node)) if call.session.has_impact else []
    facts = [
        ("Node", one["name"]),
        ("State", one["state"]),
        ("Down because", one["down_because"] if one["state"] == "Down" else ""),
        ("Addresses", one["addresses"]),
        ("Site", one.get("site", "")),
        ("Has a vote", "yes" if one["voter"] else "no" if one.get("weight", 1) else "no (NodeWeight is 0)"),
    ]
    sections = (("netinterface", interfaces), ("capacity", capacity), ("group", groups))
    parts = [call.table(kind, rows) for kind, rows in sections if rows]
    text = "\n\n".join(["\n".join(tables.facts(facts, call.paint)), *parts])
    return Screen(text=text, data={**one, "interfaces": interfaces, "capacity": capacity, "groups": groups})


node.add_command(show, "status")


@node.change("add", local=True)
@argument("name", TEXT, many=True)
@flag("--ssh", "Validate these machines and make them nodes, as root over ssh.")
@option("--valid-for", SECONDS, "How long the tokens are valid; 1h by default.")
def add(call: Call, name: Sequence[str], ssh: bool, valid_for: int | None) -> Screen:
    """Print the command with which each new machine joins."""
    if ssh and valid_for:
        raise click.UsageError("--valid-for cannot be combined with --ssh.")
    if ssh:
        return call.run("cluster", addnodes=True, nodes=joined(name))
    return call.run("cluster", addnodes=joined(name), validfor=valid_for)


@node.change("evict")
@_NAME
def evict(call: Call, node: str) -> Screen:
    """Remove a stopped node from the cluster."""
    return call.run("node", node, evict=True)


@node.change("drain")
@_NAME
def drain(call: Call, node: str) -> Screen:
    """Pause a node and move its groups to other nodes.

    Without --wait or --timeout, it returns while the groups are still moving.
    """
    call.watch("node drain", node)
    owned = call.session.call(api.group.status(None, node))
    had = {each["name"] for each in owned if each["wanted"] and not each["instances"]}
    screen = call.run("node", node, pause=True, drain=True)
    if call.dry_run or call.session.json or not had:
        return screen
    if not call.waits:
        call.session.note("The drain continues in the background. Repeat the command with --wait to wait for it.")
        return screen
    groups = [each for each in call.session.call(api.group.status()) if each["name"] in had]
    return replace(screen, text=f"{screen.text}\n\n{call.table('group', groups)}")


@node.change("pause")
@_NAME
def pause(call: Call, node: str) -> Screen:
    """Assign no more groups to a node. It keeps those it has."""
    return call.run("node", node, pause=True)


@node.change("resume")
@_NAME
def resume(call: Call, node: str) -> Screen:
    """End a pause or drain. The drained groups return."""
    return call.run("node", node, resume=True)


@node.change("start", local=True)
@_NAME
def start(call: Call, node: str) -> Screen:
    """Start the cluster service. Run this on that machine."""
    return call.run("node", node, start=True)


@node.change("stop")
@_NAME
def stop(call: Call, node: str) -> Screen:
    """Move a node's groups away and stop its cluster service.

    If the cluster would lose quorum, this needs --force.
    """
    call.watch("node stop", node)
    return call.run("node", node, stop=True)


@node.change("restart")
@_NAME
def restart(call: Call, node: str) -> Screen:
    """Restart the cluster service while its resources keep running."""
    return call.run("node", node, restart=True)


properties.add_commands(node, "node", NODE)


@node.query("attributes")
@_NAME
def attributes(call: Call, node: str) -> Screen:
    """List the attributes that administrators and OCF agents have set."""
    return call.run("node", node, attributes=True)


@node.change("set-attribute")
@_NAME
@click.argument("setting", type=TEXT, metavar="NAME=VALUE")
@_TRANSIENT
def set_attribute(call: Call, node: str, setting: str, transient: bool) -> Screen:
    """Set a node attribute."""
    return call.run("node", node, setattribute=setting, transient=transient)


@node.change("delete-attribute")
@_NAME
@argument("name", TEXT)
@_TRANSIENT
def delete_attribute(call: Call, node: str, name: str, transient: bool) -> Screen:
    """Delete a node attribute."""
    return call.run("node", node, deleteattribute=name, transient=transient)


@node.change("fence")
@_NAME
def fence(call: Call, node: str) -> Screen:
    """Power a machine off with its fence devices. Needs --force."""
    call.require_force(f"Node '{node}' would be powered off at once, without moving its groups first.")
    return call.run("node", node, fence=True)


@node.change("confirm-down")
@_NAME
def confirm_down(call: Call, node: str) -> Screen:
    """Confirm that a machine is powered off. Needs --force.

    Its groups then fail over at once.
    """
    call.require_force(f"If node '{node}' is still running, its groups would run twice and may corrupt their data.")
    return call.run("node", node, confirmdown=True)


@node.change("clear-quarantine")
@_NAME
def clear_quarantine(call: Call, node: str) -> Screen:
    """Readmit a node that was quarantined for failing too often."""
    return call.run("node", node, clearquarantine=True)


@node.query("explain")
@_NAME
@explain_options
def explain(call: Call, node: str, **options: str | bool | None) -> Screen:
    """Explain a node's state, and whether it can be shut down."""
    return call.run("explain", "node", node, **options)
