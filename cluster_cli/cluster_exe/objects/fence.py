"""Options of ``cluster fence``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, LISTINGS, secret_options, status
from cluster_cli.cluster_exe.properties import values_of
from cluster_cli.cluster_exe.spec import ObjectSpec, action, modifier

FENCE = ObjectSpec(
    name="fence",
    aliases=("fencedevice",),
    help="The fence devices (STONITH), which power nodes off.",
    options=(
        status("Show the device or all devices (the default).").runs(
            lambda session, line: commands.fence.status(
                session, line.name, line.argument("node"), line.argument("agent")
            )
        ),
        action(
            "create",
            "",
            "Create a device, with /node and /agent.",
            needs_name=True,
            run=lambda session, line: commands.fence.create_with(
                session, line.subject, line.required("node"), line.required("agent"), values_of(line)
            ),
        ),
        modifier(
            "node", ":NODE", "With /create: the node that it powers off. With /status: only the devices of this node."
        ).of("create", "status", confirms=("delete", "test", *LISTINGS)),
        modifier(
            "agent",
            ":AGENT",
            "With /create: the fence agent, such as fence_ipmilan. With /status: only devices with this agent.",
        ).of("create", "status", confirms=("delete", "test", *LISTINGS)),
        action(
            "delete",
            "",
            "Delete the device.",
            "del",
            needs_name=True,
            run=lambda session, line: commands.fence.delete(session, line.subject),
        ),
        action(
            "test",
            "",
            "Check that the device responds; nothing is powered off.",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.fence.test(session, line.subject),
        ),
        action(
            "agents",
            "[:AGENT]",
            "List the installed fence agents, or the parameters of one.",
            read_only=True,
            run=lambda session, line: commands.fence.agents(session, line.value or None),
        ),
        *secret_options("create"),
        *COMMON,
    ),
)
