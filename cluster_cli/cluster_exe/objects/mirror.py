"""Options of ``cluster mirror``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import HELP, REASON, WAIT, WHAT_IF, status
from cluster_cli.cluster_exe.spec import ObjectSpec, action, modifier

MIRROR = ObjectSpec(
    name="mirror",
    help="The mirrored disks (DRBD). NAME is the group, or the Mirrored Disk resource if the group has several.",
    options=(
        status("Show both disks and their progress (the default). With /wait: wait until both are in sync.").runs(
            lambda session, line: commands.mirror.show(session, line.name)
        ),
        action(
            "create",
            "",
            "Add a mirrored disk to the group, which is created if it is missing.",
            needs_name=True,
            run=lambda session, line: commands.mirror.create(
                session,
                line.subject,
                line.required("disk"),
                *map(line.argument, ("network", "mount", "filesystem", "id")),
            ),
        ),
        action(
            "verify",
            "",
            "Compare the two disks block by block while the service runs.",
            needs_name=True,
            run=lambda session, line: commands.mirror.verify(session, line.subject, line.has("repair")),
        ),
        action(
            "replace",
            "",
            "Give the node of /node the new disk of /disk, and copy the data.",
            needs_name=True,
            run=lambda session, line: commands.mirror.replace_disk(
                session, line.subject, line.required("node"), line.required("disk"), line.argument("network")
            ),
        ),
        modifier("disk", ":DEVICE", "A blank device; with /create also NODE1=DEVICE,NODE2=DEVICE.").of(
            "create", "replace"
        ),
        modifier("network", ":SUBNET", "The network of the replication link.").of("create", "replace"),
        modifier("mount", ":DIRECTORY", "With /create: the mount point. The default is /srv/NAME.").of("create"),
        modifier("filesystem", ":KIND", "With /create: ext4 (the default) or xfs.").of("create"),
        modifier("id", ":ID", "With /create: use the data on the disks of the former mirror with this id.").of(
            "create"
        ),
        modifier("node", ":NODE", "With /replace: the node that gets the disk.").of("replace"),
        modifier("repair", "", "With /verify: copy the blocks that differ from the owner.").of("verify"),
        WAIT.of("status", "verify", "replace"),
        REASON,
        WHAT_IF,
        HELP,
    ),
)
