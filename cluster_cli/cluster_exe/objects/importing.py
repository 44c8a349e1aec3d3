"""Options of ``cluster import``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import HELP, REASON, WHAT_IF
from cluster_cli.cluster_exe.spec import ObjectSpec, modifier

_VALUES = ("node", "group", "address", "disk", "mount")

IMPORT = ObjectSpec(
    name="import",
    args_usage="FILE...|-",
    args_max=100,
    default="list",
    help="Import a configuration of Pacemaker (CIB XML, crm or pcs), keepalived, Samba or NFS.",
    run=lambda session, line: commands.importing.run(
        session, line.args, {name: line.argument(name) for name in _VALUES}, confirmed=line.has("yes")
    ),
    options=(
        modifier("/list", "Show what would be created and what is not translated (the default).").of("list"),
        modifier("/yes", "Create the groups offline, and fence devices disabled.").of("list"),
        modifier("/node:NODE", "For a keepalived.conf: the node of each file, separated by commas.").of("list"),
        modifier("/group:GROUP", "For smb.conf and exports: the new or existing group; by default FILES.").of("list"),
        modifier("/address:ADDRESS/PREFIX", "For smb.conf and exports: the address of a new group.").of("list"),
        modifier("/disk:DEVICE", "For smb.conf and exports: the shared disk of a new group.").of("list"),
        modifier("/mount:DIRECTORY", "Where that disk is mounted; by default /srv/GROUP.").of("list"),
        REASON.of("list"),
        WHAT_IF.of("list"),
        HELP,
    ),
)
