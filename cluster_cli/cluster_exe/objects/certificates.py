"""Options of ``cluster admincert``."""

from __future__ import annotations

from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import HELP, REASON, WAIT
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query


def _create(session: Session, line: Invocation) -> Screen:
    if not line.name:
        raise UsageError("Give a name: cluster admincert NAME /role:ROLE [/folder:DIRECTORY].")
    return commands.access.create_certificate(session, line.name, line.argument("role"), line.argument("folder"))


ADMIN_CERTIFICATE = ObjectSpec(
    name="admincert",
    args_usage="NAME",
    default="create",
    help="Client certificates for remote administration.",
    options=(
        action("/create", help="Issue a certificate and write it to a directory (the default).", run=_create),
        query("/list", "certificate list"),
        action("NAME /revoke[:KEY]", "certificate revoke"),
        WAIT.of("create", help="First wait until the node is a member."),
        REASON,
        modifier("/role:ROLE", "read-only, operator or administrator; read-only by default.").of("create"),
        modifier(
            "/folder:DIRECTORY", "The output directory; ~/.config/clussvc/CLUSTER by default, - for standard output."
        ).of("create"),
        HELP,
    ),
)
