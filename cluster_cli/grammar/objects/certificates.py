"""Options of ``cluster admincert``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import HELP, REASON, WAIT
from cluster_cli.grammar.spec import Argument, ObjectSpec, OptionSpec, action

ADMIN_CERTIFICATE = ObjectSpec(
    name="admincert",
    args_usage="NAME",
    default="create",
    help="Client certificates for remote administration.",
    options=(
        OptionSpec(name="create", help="Issue a certificate and write it to a directory (the default)."),
        action("list", "", "List the issued certificates.")._replace(read_only=True),
        action("revoke", "[:KEY]", "Revoke that certificate of this name, or all of them.", needs_name=True),
        WAIT.of("create", help="First wait until the node is a member."),
        REASON,
        OptionSpec(
            name="role",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":ROLE",
            help="read-only, operator or administrator; read-only by default.",
        ).of("create"),
        OptionSpec(
            name="folder",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":DIRECTORY",
            help="The output directory; ~/.config/clussvc/CLUSTER by default, - for standard output.",
        ).of("create", harmless=True),
        HELP,
    ),
)
