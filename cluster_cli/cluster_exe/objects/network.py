"""Options of ``cluster network`` and ``cluster netinterface``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, RENAME, status
from cluster_cli.cluster_exe.spec import ANY_ACTION, ObjectSpec, action, modifier

NETWORK = ObjectSpec(
    name="network",
    aliases=("net",),
    help="The networks that connect the nodes with each other and with clients.",
    options=(
        status("Show the state of the network or of all networks (the default).").runs(
            lambda session, line: commands.network.status(session, line.name)
        ),
        RENAME.runs(lambda session, line: commands.network.rename(session, line.subject, line.value)),
        action(
            "listinterfaces",
            "",
            "Show the interfaces of the nodes on it.",
            "listint",
            "listinterface",
            read_only=True,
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
        status("Show the interfaces (the default).").runs(
            lambda session, line: commands.network.interfaces(session, line.argument("node"), line.argument("network"))
        ),
        modifier("node", ":NODE", "Only those of this node.").of(*ANY_ACTION),
        modifier("network", ":NETWORK", "Only those on this network.", "net").of(*ANY_ACTION),
        *COMMON,
    ),
)
