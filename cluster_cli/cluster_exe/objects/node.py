"""Options of ``cluster node``."""

from __future__ import annotations

from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, HOLD, WAIT, secret_options, status
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query


def _status(session: Session, line: Invocation) -> Screen:
    return (commands.node.drain if line.has("drain") else commands.node.status)(session, line.name)


def _pause(session: Session, line: Invocation) -> Screen:
    return (commands.node.drain if line.has("drain") else commands.node.pause)(session, line.name)


def _interfaces(session: Session, line: Invocation) -> Screen:
    return commands.network.interfaces(session, commands.node.name_or_local(session, line.name))


NODE = ObjectSpec(
    name="node",
    help="The nodes.",
    options=(
        status("Show the state of the node or of all nodes (the default).", _status),
        action("/pause", "node pause", run=_pause),
        modifier("/drain", "With /pause: move its groups to other nodes.").of("drain", "pause"),
        action("/resume", "node resume"),
        HOLD,
        action("/start", "node start"),
        modifier("/forcequorum|fo:NODE[,NODE...]", "With /start: continue with only these nodes.").of("start"),
        modifier("/fixquorum|fq", "With /start: stay read-only until another quorum is chosen.").of("start"),
        modifier("/resetquorumlog|rq", "With /start: replace a damaged log.").of("start"),
        modifier("/noquorumlogging|nq", "With /start: stay read-only, and check the log.").of("start"),
        modifier("/nogroupinfoevtlogging|ng", "With /start: do not log the starts and stops of groups.").of("start"),
        modifier("/loglevel:LEVEL", "With /start: the level of the service log, such as debug.").of("start"),
        action("/stop", "node stop"),
        action("/evict", "node evict"),
        action("NAME /replace", "node replace"),
        modifier("/validfor:SECONDS", "With /replace: how long the join token is valid.").of("replace"),
        action(
            "/forcecleanup|force",
            "node force-cleanup",
            help="On that machine, with its service stopped: remove all node state, without consulting the cluster.",
        ),
        action("/restart", "node restart"),
        action(
            "NAME /confirmdown",
            "node confirm-down",
            help="Confirm that the machine is powered off, so that its groups fail over at once.",
        ),
        action("NAME /fence", "node fence", help="Power the machine off now with its fence devices (STONITH)."),
        action("NAME /clearquarantine", "node clear-quarantine"),
        action("NAME /clearfailures", "node clear-failures"),
        query("/listinterfaces|listint|listinterface", help="Show the node's network interfaces.", run=_interfaces),
        query("/attributes", "node attributes"),
        action("NAME /setattribute:NAME=VALUE", "node set-attribute"),
        action("NAME /deleteattribute:NAME", "node delete-attribute"),
        modifier("/transient", "The attribute lasts only until the node goes down.").of(
            "setattribute", "deleteattribute"
        ),
        WAIT.of("drain", "pause", "resume", "start", "stop", "evict", "forcecleanup", "replace"),
        *secret_options(),
        *COMMON,
    ),
)
