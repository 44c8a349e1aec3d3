"""Options of ``cluster node``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import (
    COMMON,
    HOLD,
    WAIT,
    YES,
    secret_options,
    status,
)
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier
from cluster_cli.output.render import Screen
from cluster_cli.session import Session


def _status(session: Session, line: Invocation) -> Screen:
    return (commands.node.drain if line.has("drain") else commands.node.status)(session, line.name)


def _pause(session: Session, line: Invocation) -> Screen:
    return (commands.node.drain if line.has("drain") else commands.node.pause)(session, line.name)


NODE = ObjectSpec(
    name="node",
    help="The nodes.",
    options=(
        status("Show the state of the node or of all nodes (the default).").runs(_status),
        action("pause", "", "Pause the node: it keeps its groups and accepts no others.", run=_pause),
        modifier("drain", "", "With /pause: move its groups to other nodes.").of(
            "drain", "pause", harmless_with=("stop", "resume")
        ),
        action(
            "resume",
            "",
            "Resume a paused node; groups that /drain moved away return.",
            run=lambda session, line: commands.node.resume(session, line.name),
        ),
        HOLD,
        action(
            "start",
            "",
            "Start the cluster service on this machine.",
            run=lambda session, line: commands.node.start(session, line.name),
        ),
        action(
            "stop",
            "",
            "Move the node's groups away and stop its cluster service.",
            run=lambda session, line: commands.node.stop(session, line.name),
        ),
        action(
            "evict",
            "",
            "Remove the stopped node from the cluster.",
            run=lambda session, line: commands.node.evict(session, line.name),
        ),
        action(
            "forcecleanup",
            "",
            "On that machine, with its service stopped: remove all node state, without consulting the cluster.",
            "force",
            run=lambda session, line: commands.node.force_cleanup(session, line.name),
        ),
        action(
            "restart",
            "",
            "Restart the cluster service in place while its resources keep running, if that is safe.",
            run=lambda session, line: commands.node.restart(session, line.name),
        ),
        action(
            "confirmdown",
            "",
            "Confirm that the machine is powered off, so that its groups fail over at once.",
            needs_name=True,
            run=lambda session, line: commands.node.confirm_down(session, line.subject),
        ),
        action(
            "fence",
            "",
            "Power the machine off now with its fence devices (STONITH).",
            needs_name=True,
            run=lambda session, line: commands.node.fence(session, line.subject),
        ),
        action(
            "clearquarantine",
            "",
            "End the quarantine of a node that was lost too often.",
            needs_name=True,
            run=lambda session, line: commands.node.clear_quarantine(session, line.subject),
        ),
        action(
            "listinterfaces",
            "",
            "Show the node's network interfaces.",
            "listint",
            "listinterface",
            read_only=True,
            run=lambda session, line: commands.network.interfaces(
                session, commands.node.name_or_local(session, line.name)
            ),
        ),
        action(
            "attributes",
            "",
            "Show the attributes of the node or of all nodes.",
            read_only=True,
            run=lambda session, line: commands.node.attributes(session, line.name),
        ),
        action(
            "setattribute",
            ":NAME=VALUE",
            "Set a node attribute.",
            needs_name=True,
            run=lambda session, line: commands.node.set_attribute(
                session, line.subject, line.value, line.has("transient")
            ),
        ),
        action(
            "deleteattribute",
            ":NAME",
            "Delete a node attribute.",
            needs_name=True,
            run=lambda session, line: commands.node.delete_attribute(
                session, line.subject, line.value, line.has("transient")
            ),
        ),
        modifier("transient", "", "The attribute lasts only until the node goes down.").of(
            "setattribute", "deleteattribute"
        ),
        WAIT.of("drain", "pause", "resume", "start", "stop", "forcecleanup"),
        YES.of("stop", "setattribute", "deleteattribute"),
        *secret_options(),
        *COMMON,
    ),
)
