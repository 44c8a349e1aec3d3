"""Options of ``cluster fence``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import COMMON, LISTINGS, secret_options, status
from cluster_cli.grammar.spec import Argument, ObjectSpec, OptionSpec

FENCE = ObjectSpec(
    name="fence",
    aliases=("fencedevice",),
    help="The fence devices (STONITH), which power nodes off.",
    options=(
        status("Show the device or all devices (the default)."),
        OptionSpec(name="create", needs_name=True, help="Create a device, with /node and /agent."),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="With /create: the node that it powers off. With /status: only the devices of this node.",
        ).of("create", "status", confirms=("delete", "test", *LISTINGS)),
        OptionSpec(
            name="agent",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":AGENT",
            help="With /create: the fence agent, such as fence_ipmilan. With /status: only devices with this agent.",
        ).of("create", "status", confirms=("delete", "test", *LISTINGS)),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the device."),
        OptionSpec(
            name="test", needs_name=True, help="Check that the device responds; nothing is powered off.", read_only=True
        ),
        *secret_options("create"),
        *COMMON,
    ),
)
