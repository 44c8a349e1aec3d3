"""Options of ``cluster network`` and ``cluster netinterface``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import COMMON, RENAME, status
from cluster_cli.grammar.spec import ANY_ACTION, Argument, ObjectSpec, OptionSpec

NETWORK = ObjectSpec(
    name="network",
    aliases=("net",),
    help="The networks that connect the nodes with each other and with clients.",
    options=(
        status("Show the state of the network or of all networks (the default)."),
        RENAME,
        OptionSpec(
            name="listinterfaces",
            aliases=("listint", "listinterface"),
            help="Show the interfaces of the nodes on it.",
            read_only=True,
        ),
        *COMMON,
    ),
)

NET_INTERFACE = ObjectSpec(
    name="netinterface",
    aliases=("netint",),
    args_usage="",
    args_max=0,
    help="The network interfaces of the nodes.",
    options=(
        status("Show the interfaces (the default)."),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="Only those of this node.",
        ).of(*ANY_ACTION),
        OptionSpec(
            name="network",
            aliases=("net",),
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NETWORK",
            help="Only those on this network.",
        ).of(*ANY_ACTION),
        *COMMON,
    ),
)
