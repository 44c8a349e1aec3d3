"""Options of ``cluster mirror``."""

from __future__ import annotations

from cluster_cli.cluster_exe.common_options import HELP, REASON, WAIT, WHAT_IF, status
from cluster_cli.cluster_exe.spec import ObjectSpec, action, modifier

MIRROR = ObjectSpec(
    name="mirror",
    help="The mirrored disks (DRBD). NAME is the group, or the Mirrored Disk resource if the group has several.",
    options=(
        status(
            "Show both disks and their progress (the default). With /wait: wait until both are in sync.",
            command="mirror show",
        ),
        action("NAME /create", "mirror create"),
        action("NAME /verify", "mirror verify"),
        action(
            "NAME /replace", "mirror replace", help="Give the node of /node the new disk of /disk, and copy the data."
        ),
        modifier("/disk:DEVICE", "A blank device; with /create also NODE1=DEVICE,NODE2=DEVICE.").of(
            "create", "replace"
        ),
        modifier("/network:SUBNET", "The network of the replication link.").of("create", "replace"),
        modifier("/mount:DIRECTORY", "With /create: the mount point. The default is /srv/NAME.").of("create"),
        modifier("/filesystem:KIND", "With /create: ext4 (the default) or xfs.").of("create"),
        modifier("/id:ID", "With /create: use the data on the disks of the former mirror with this id.").of("create"),
        modifier("/node:NODE", "With /replace: the node that gets the disk.").of("replace"),
        modifier("/repair", "With /verify: copy the blocks that differ from the owner.").of("verify"),
        WAIT.of("status", "verify", "replace"),
        REASON,
        WHAT_IF,
        HELP,
    ),
)
