"""Options of ``cluster network`` and ``cluster netinterface``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, status
from cluster_cli.cluster_exe.spec import ANY_ACTION, ObjectSpec, action, modifier, query

NETWORK = ObjectSpec(
    name="network",
    aliases=("net",),
    help="The networks that connect the nodes with each other and with clients.",
    options=(
        status(
            "Show the state of the network or of all networks (the default).",
            lambda session, line: commands.network.status(session, line.name),
        ),
        action("NAME /rename|ren:NEWNAME", "network rename"),
        query(
            "/listinterfaces|listint|listinterface",
            help="Show the interfaces of the nodes on it.",
            run=lambda session, line: commands.network.interfaces_on(session, line.name),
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
        status("Show the interfaces (the default).", command="interface list"),
        modifier("/node:NODE", "Only those of this node.").of(*ANY_ACTION),
        modifier("/network|net:NETWORK", "Only those on this network.").of(*ANY_ACTION),
        *COMMON,
    ),
)
