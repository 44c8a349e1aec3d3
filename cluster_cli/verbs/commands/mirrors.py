"""``cluster mirror ...``"""

from __future__ import annotations

from typing import Final

from cluster_cli.render import Screen
from cluster_cli.verbs.call import Call
from cluster_cli.verbs.parameters import GROUP, NODE, Subject, Word, argument, flag, option

mirror: Final = Subject("mirror", "Mirror a local disk between two nodes (DRBD).")

_DISK: Final = argument("disk", Word("disk"))
_NETWORK: Final = option("--network", Word("subnet"), "The network of the replication link, such as 10.0.1.0/24.")


@mirror.query("list")
@flag("--all", "List all, which is the default.", "all_")
def list_(call: Call, all_: bool) -> Screen:
    """List mirrored disks."""
    return call.run("mirror")


@mirror.query("show")
@argument("group", GROUP)
def show(call: Call, group: str) -> Screen:
    """Show both disks of a mirror, and the progress of a resynchronisation or verification."""
    return call.run("mirror", group)


mirror.add_command(show, "status")


@mirror.change("create")
@argument("group", GROUP)
@_DISK
@_NETWORK
@option("--mount", Word("directory"), "The mount point. The default is /srv/GROUP.")
@option("--file-system", Word("kind"), "ext4 (the default) or xfs.")
@option("--id", Word("id"), "Use the data on the disks of the former mirror with this id.", "id_")
def create(
    call: Call, group: str, disk: str, network: str | None, mount: str | None, file_system: str | None, id_: str | None
) -> Screen:
    """Add a mirrored disk to a group, which is created if it is missing.

    DISK is a blank device of both nodes, such as /dev/sdb, or NODE1=/dev/sdb,NODE2=/dev/sdc.
    """
    return call.run(
        "mirror", group, create=True, disk=disk, network=network, mount=mount, filesystem=file_system, id=id_
    )


@mirror.change("verify")
@argument("group", GROUP)
@flag("--repair", "Copy the blocks that differ from the owner to the other node.")
def verify(call: Call, group: str, repair: bool) -> Screen:
    """Compare the two disks block by block while the service runs."""
    return call.run("mirror", group, verify=True, repair=repair)


@mirror.change("replace")
@argument("group", GROUP)
@argument("node", NODE)
@_DISK
@_NETWORK
def replace(call: Call, group: str, node: str, disk: str, network: str | None) -> Screen:
    """Give a node a new disk, and copy the data to it.

    A node that is not part of the mirror takes the place of the one that is out of sync.
    """
    return call.run("mirror", group, replace=True, node=node, disk=disk, network=network)
