"""Options of ``cluster fence``."""

from __future__ import annotations

from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, LISTINGS, secret_options, status
from cluster_cli.cluster_exe.properties import values_of
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query


def _status(session: Session, line: Invocation) -> Screen:
    return commands.fence.status(session, line.name, line.argument("node"), line.argument("agent"))


def _create(session: Session, line: Invocation) -> Screen:
    node, agent = line.required("node"), line.required("agent")
    return commands.fence.create_with(session, line.subject, node, agent, values_of(line))


FENCE = ObjectSpec(
    name="fence",
    aliases=("fencedevice",),
    help="The fence devices (STONITH), which power nodes off.",
    options=(
        status("Show the device or all devices (the default).", _status),
        action("NAME /create", help="Create a device, with /node and /agent.", run=_create),
        modifier(
            "/node:NODE", "With /create: the node that it powers off. With /status: only the devices of this node."
        ).of("create", "status", confirms=("delete", "test", *LISTINGS)),
        modifier(
            "/agent:AGENT",
            "With /create: the fence agent, such as fence_ipmilan. With /status: only devices with this agent.",
        ).of("create", "status", confirms=("delete", "test", *LISTINGS)),
        action("NAME /delete|del", "fence delete"),
        query("NAME /test", "fence test"),
        query(
            "/agents[:AGENT]",
            "fence agents",
            run=lambda session, line: commands.fence.agents(session, line.value or None),
        ),
        *secret_options("create"),
        *COMMON,
    ),
)
