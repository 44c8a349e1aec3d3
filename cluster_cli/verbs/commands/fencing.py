"""``cluster fence ...``"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc.api.arguments import Assigned
from cluster_cli.render import Screen
from cluster_cli.verbs import listing, properties
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import DEVICE, NODE, SETTING, Subject, Word, argument, option

fence: Final = Subject("fence", "Create and test fence devices (STONITH).")

_NAME: Final = argument("device", DEVICE)


@fence.query("list")
@listing.PATTERN
@listing.ALL
@option("--node", NODE, "Only the devices that power off this node.")
def list_(call: Call, pattern: str | None, all_: bool, node: str | None) -> Screen:
    """List fence devices."""
    return listing.listed(call, "fence", pattern, node=node)


@fence.query("show")
@_NAME
def show(call: Call, device: str) -> Screen:
    """Show a fence device with its properties."""
    row, settings = call.run("fence", device), properties.Properties(call, "fence", device).get(())
    return Screen(text=f"{row.text}\n\n{settings.text}", data={**row.data[0], "properties": settings.data})


fence.add_command(show, "status")


@fence.change("create")
@_NAME
@argument("settings", SETTING, required=False, many=True)
@option("--node", NODE, "The node that it powers off.", required=True)
@option("--agent", Word("agent"), "The fence agent, such as fence_ipmilan.", required=True)
@properties.SECRET_FILE
def create(
    call: Call, device: str, settings: Sequence[Assigned], node: str, agent: str, secret_files: Sequence[str]
) -> Screen:
    """Create a fence device.

    NAME=VALUE sets a property of the device or a parameter of its agent.
    """
    values = properties.of_new_object("fence", settings)
    return call.run(
        "fence", device, create=True, node=node, agent=agent, secretfile=joined(secret_files) or None, **values
    )


@fence.change("delete")
@_NAME
def delete(call: Call, device: str) -> Screen:
    """Delete a fence device."""
    return call.done(call.run("fence", device, delete=True), lambda: f"Deleted fence device '{device}'.")


properties.add_commands(fence, "fence", DEVICE)


@fence.query("test")
@_NAME
def test(call: Call, device: str) -> Screen:
    """Check that a device responds. Nothing is powered off."""
    return call.run("fence", device, test=True)
