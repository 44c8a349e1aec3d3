"""``cluster fence``: create, list, test and delete fence devices."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.support.arguments import Assigned
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes, secret_values
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import DEVICE, NODE, Word
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.secret_values import Values
from clussvc.plugin.commands.session import CommandFailed, Session
from cluster_cli.commands import common, properties
from cluster_cli.output import tables

_NAME: Final = argument("device", DEVICE)


@query("fence list")
@common.LIST_PARAMETERS
@option("--node", NODE, "Only the devices that power off this node.")
def list_(session: Session, pattern: str | None, node: str | None) -> Screen:
    """List fence devices."""
    return common.matching(session, "fence", _devices(session, None, node), pattern)


def status(session: Session, name: str | None, node: str | None, agent: str | None) -> Screen:
    """Show the table of cluster.exe."""
    devices = _devices(session, name, node, agent)
    subject = f"fence device '{devices[0]['name']}'" if name and devices else "all fence devices"
    return tables.screen(session, "fence", devices, f"Listing {subject}:")


@query("fence show")
@_NAME
def show(session: Session, device: str) -> Screen:
    """Show a fence device with its properties."""
    rows, settings = _devices(session, device), properties.Properties(session, "fence", device).get(())
    text = f"{tables.of(session, 'fence', rows)}\n\n{settings.text}"
    return Screen(text=text, data={**rows[0], "properties": settings.data})


@change("fence create")
@_NAME
@properties.SETTINGS
@option("--node", NODE, "The node that it powers off.", required=True)
@option("--agent", Word("agent"), "The fence agent, such as fence_ipmilan.", required=True)
@properties.PARAMETERS
@properties.SECRETS
def create(
    session: Session,
    device: str,
    settings: Sequence[Assigned],
    node: str,
    agent: str,
    secret: Sequence[str],
    secret_files: Sequence[str],
    parameters: Sequence[Assigned] = (),
) -> Screen:
    """Create a fence device.

    NAME=VALUE sets a property of the device or a parameter of its agent.
    """
    values = properties.of_new_object("fence", settings, secret, secret_files, parameters=parameters)
    return create_with(session, device, node, agent, values)


def create_with(session: Session, name: str, node: str, agent: str, values: Values) -> Screen:
    """Create a device with these properties."""
    values = secret_values.for_new_object(session, values)
    session.progress(f"Creating fence device '{name}'...\n")
    session.change(api.fence.create(name, node, agent, [*values.common], [*values.private]))
    _note_added_parameter(session, name, len(values.private))
    return tables.screen(session, "fence", _devices(session, name))


def _note_added_parameter(session: Session, name: str, typed: int) -> None:
    """Report a parameter that the service added: the node's name, for an agent that needs it to find the machine."""
    for line in session.call(api.fence.private(name))[typed:]:
        session.note(
            f"The agent will find the machine by {line['name']}={line['value']}, the node's name, since no other "
            f"value was given; check that with: cluster fence test {shlex.quote(name)}"
        )


@change("fence delete")
@_NAME
def delete(session: Session, device: str) -> Screen:
    """Delete a fence device."""
    session.progress(f"Deleting fence device '{device}'...")
    session.change(api.fence.delete(device))
    return common.deleted(session, f"fence device '{device}'")


properties.declare("fence", "fence", DEVICE)


@query("fence agents")
@argument("agent", Word("agent"), required=False)
def agents(session: Session, agent: str | None) -> Screen:
    """List the fence agents of the contacted node, or the parameters of one."""
    if agent is None:
        names = session.call(api.fence.agents())
        return Screen(text="\n".join(names) or "No fence agents are installed.", data=names)
    described = session.call(api.fence.agent(agent))
    rows = [(one["name"], "yes" if one["required"] else "no", one["doc"]) for one in described["parameters"]]
    return Screen(
        text="\n".join(layout.table(("PARAMETER", "REQUIRED", "DESCRIPTION"), rows, session.paint)), data=described
    )


@query("fence test", needs=api.fence.test)
@_NAME
def test(session: Session, device: str) -> Screen:
    """Check that a device responds. Nothing is powered off."""
    session.progress(f"Testing fence device '{device}'...\n")
    found = session.call(api.fence.test(device))
    if found["problem"]:
        raise CommandFailed(
            Win32.INVALID_FUNCTION, f"Fence device '{found['name']}' does not work: {found['problem']}.", "fence-failed"
        )
    return Screen(text=f"Fence device '{found['name']}' responds to node '{found['from']}'.", data=found)


def _devices(
    session: Session, name: str | None, node: str | None = None, agent: str | None = None
) -> Sequence[Mapping[str, Any]]:
    node = node and outcomes.single(session.call(api.node.status(node)))["name"]
    devices = [
        one
        for one in session.call(api.fence.status(name))
        if node in (None, one["node"]) and agent in (None, one["agent"])
    ]
    if disabled := [one["name"] for one in devices if not one["enabled"]]:
        session.note(f"Disabled (Enabled=0): {', '.join(disabled)}.")
    if skipped := [one["name"] for one in devices if one["enabled"] and not one["usable"]]:
        session.note(f"Not used, because a device with the same Order is disabled: {', '.join(skipped)}.")
    return devices
