"""Options of ``cluster node``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import COMMON, HOLD, WAIT, YES, secret_options, status
from cluster_cli.grammar.spec import ObjectSpec, OptionSpec, action, modifier

NODE = ObjectSpec(
    name="node",
    help="The nodes.",
    options=(
        status("Show the state of the node or of all nodes (the default)."),
        OptionSpec(name="pause", help="Pause the node: it keeps its groups and accepts no others."),
        OptionSpec(name="drain", modifier=True, help="With /pause: move its groups to other nodes.").of(
            "drain", "pause", harmless_with=("stop", "resume")
        ),
        OptionSpec(name="resume", help="Resume a paused node; groups that /drain moved away return."),
        HOLD,
        OptionSpec(name="start", help="Start the cluster service on this machine."),
        OptionSpec(name="stop", help="Move the node's groups away and stop its cluster service."),
        OptionSpec(name="evict", help="Remove the stopped node from the cluster."),
        OptionSpec(
            name="forcecleanup",
            aliases=("force",),
            help="On that machine, with its service stopped: remove all node state, without consulting the cluster.",
        ),
        action(
            "restart", "", "Restart the cluster service in place while its resources keep running, if that is safe."
        ),
        OptionSpec(
            name="confirmdown",
            needs_name=True,
            help="Confirm that the machine is powered off, so that its groups fail over at once.",
        ),
        OptionSpec(name="fence", needs_name=True, help="Power the machine off now with its fence devices (STONITH)."),
        OptionSpec(
            name="clearquarantine", needs_name=True, help="End the quarantine of a node that was lost too often."
        ),
        OptionSpec(
            name="listinterfaces",
            aliases=("listint", "listinterface"),
            help="Show the node's network interfaces.",
            read_only=True,
        ),
        OptionSpec(name="attributes", help="Show the attributes of the node or of all nodes.", read_only=True),
        action("setattribute", ":NAME=VALUE", "Set a node attribute.", needs_name=True),
        action("deleteattribute", ":NAME", "Delete a node attribute.", needs_name=True),
        modifier("transient", "", "The attribute lasts only until the node goes down.").of(
            "setattribute", "deleteattribute"
        ),
        WAIT.of("drain", "pause", "resume", "start", "stop", "forcecleanup"),
        YES.of("stop", "setattribute", "deleteattribute"),
        *secret_options(),
        *COMMON,
    ),
)
