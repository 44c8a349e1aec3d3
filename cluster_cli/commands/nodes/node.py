"""``cluster node``: list, pause, drain, start, stop, fence and evict nodes."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.engine import waits
from clussvc.api.requests import Change
from clussvc.model.errors import ClusterError
from clussvc.model.levels import PACING_LEVEL
from clussvc.model.security.risks import Risk, RiskKind, forced_quorum_risk
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import operations, outcomes
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import NODE, SECONDS, TEXT, Choice, Word
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError, WaitState
from cluster_cli import commands
from cluster_cli.commands import common, properties
from cluster_cli.commands.nodes import recovery
from cluster_cli.commands.services import moving
from cluster_cli.output import render, tables

if TYPE_CHECKING:
    from clussvc.setup.node_config import NodeConfig

PROBLEMS_MAX = 10
EVICTION_S = 60.0
START_S = 60.0
WAIT_FOR_MONITORS_S = 10.0
"""How long a clean-up waits by default for resource monitors to exit."""
WAIT_S_MAX = 86_400.0


_NAME: Final = argument("node", NODE)
_TRANSIENT: Final = flag("--transient", "The attribute lasts only until the node goes down.")


@query("node list")
@common.LIST_PARAMETERS
def list_(session: Session, pattern: str | None) -> Screen:
    """List nodes."""
    return common.matching(session, "node", status(session, None).data, pattern)


@query("node show")
@_NAME
def show(session: Session, node: str) -> Screen:
    """Show a node with its interfaces and groups."""
    (row,) = status(session, node).data
    interfaces = commands.network.interfaces(session, node).data
    groups = session.call(api.group.status(None, node))
    capacity = session.call(api.node.capacity(node))
    facts = [
        ("Node", row["name"]),
        ("State", row["state"]),
        ("Down because", row["down_because"] if row["state"] == "Down" else ""),
        ("Addresses", row["addresses"]),
        ("Site", row["site"]),
        ("Has a vote", "yes" if row["voter"] else "no" if row["weight"] else "no (NodeWeight is 0)"),
    ]
    sections = (("netinterface", interfaces), ("capacity", capacity), ("group", groups))
    parts = [tables.of(session, kind, rows) for kind, rows in sections if rows]
    text = "\n\n".join(["\n".join(layout.facts(facts, session.paint)), *parts])
    return Screen(text=text, data={**row, "interfaces": interfaces, "capacity": capacity, "groups": groups})


def status(session: Session, name: str | None) -> Screen:
    """Show the status table."""
    screen = common.table(session, "node", name)
    for node in screen.data:
        for shortcoming in node.get("shortcomings", ()):
            session.note(f"On node {node['name']} {shortcoming}.")
        for note in (*node.get("notes", ()), *node.get("quorum_warnings", ())):
            session.note(f"{note}.")
    for site in dict.fromkeys(filter(None, (node.get("site", "").casefold() for node in screen.data))):
        # Scripts read the table, so it gets no further column.
        nodes = [node for node in screen.data if node["site"].casefold() == site]
        session.note(f"Site {nodes[0]['site']}: {', '.join(node['name'] for node in nodes)}.")
    subject = f"node '{screen.data[0]['name']}'" if name else "all available nodes"
    return tables.screen(session, "node", screen.data, f"Listing status for {subject}:")


def name_or_local(session: Session, name: str | None) -> str:
    """Return the given node name, or else that of the command's target or of the answering node."""
    return name or session.client.meant_node or str(session.call(api.node.local())["name"])


@change("node add", local=True)
@argument("name", TEXT, many=True)
@flag("--ssh", "Validate these machines and make them nodes, as root over ssh.")
@option("--valid-for", SECONDS, "How long the tokens are valid; 1h by default.")
@option("--address", Word("ip"), "The new node's address on each network, to check it and to print it.", many=True)
def add(session: Session, name: Sequence[str], ssh: bool, valid_for: int | None, address: Sequence[str] = ()) -> Screen:
    """Print the command with which each new machine joins.

    On a terminal or with --wait, the command first waits until this node is a member.
    """
    if ssh and (valid_for or address):
        raise UsageError(f"{'--valid-for' if valid_for else '--address'} cannot be combined with --ssh.")
    if not ssh and not address and (ip := next(filter(_is_ip_address, name), None)):
        raise UsageError(
            f"{ip} is an IP address, not a node's name. Run 'cluster node add NAME --address {ip}', or"
            f" 'cluster node add {ip} --ssh' to set the machine up over ssh."
        )
    common.wait_for_membership(session)
    if ssh:
        return commands.setup.add_over_ssh(session, name)
    return commands.setup.join_tokens(session, name, valid_for, address)


def _is_ip_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


@change("node evict")
@_NAME
def evict(session: Session, node: str | None) -> Screen:
    """Remove a stopped node from the cluster."""
    name = name_or_local(session, node)
    session.progress(f"Evicting node '{name}'...")
    session.change(api.node.evict(name))
    pending = outcomes.done(f"Node '{name}' will leave the cluster as soon as the nodes that are up agree.")
    if not session.waits or session.whatif:
        return pending
    progress, reason = common.wait_for_outcome(session, "node evict", name, session.bounded_limit_s(EVICTION_S))
    if progress is WaitState.DONE:
        return outcomes.done(f"Node '{name}' has left the cluster.")
    return outcomes.with_outcome(progress, reason, pending)


@change("node replace")
@_NAME
@option("--valid-for", SECONDS, "How long the token is valid; 1h by default.")
def replace_(session: Session, node: str, valid_for: int | None) -> Screen:
    """Replace a dead node's machine, and keep its settings.

    This evicts the old machine, and prints the command with which the new one joins.
    """
    name = outcomes.single(session.call(api.node.status(node)))["name"]
    session.change(api.node.replace(name))
    progress, reason = common.wait_for_outcome(session, "node evict", name, session.limit_s(EVICTION_S))
    if progress is not WaitState.DONE:
        return outcomes.with_outcome(progress, reason, outcomes.done("No join token was issued; repeat this command."))
    return commands.setup.join_tokens(session, [name], valid_for)


@change("node pause", needs=api.node.pause)
@_NAME
def pause(session: Session, node: str | None) -> Screen:
    """Cordon a node: it keeps its groups, and gets no new ones."""
    name = name_or_local(session, node)
    session.progress(f"Pausing node '{name}'...\n")
    session.change(api.node.pause(name))
    return common.table(session, "node", name)


@change("node drain", needs=api.node.drain)
@_NAME
def drain(session: Session, node: str | None) -> Screen:
    """Cordon a node and move its groups to other nodes.

    In a script without --wait or --timeout, it returns while the groups are still moving.
    """
    name = name_or_local(session, node)
    session.progress(f"Pausing node '{name}' and moving its groups to other nodes...\n")
    plan = session.call(api.node.drain_plan(name))
    # A preview has the same sentences among its warnings.
    for one in () if session.whatif else plan["stay"]:
        session.note(f"Group '{one['group']}' stays: {one['because']}.")
    for sentence in () if session.whatif else plan["unchecked"]:
        session.note(sentence)
    if plan["avoid"]:
        session.change(api.node.drain_avoiding(name, plan["avoid"]))
    else:
        session.change(api.node.drain(name))
    outcome = _drain_outcome(session, name, plan, session.timeout_s) if session.waits else (WaitState.DONE, "")
    screen = outcomes.with_outcome(*outcome, common.table(session, "node", name))
    if not session.linux or session.json or not plan["moves"]:
        return screen
    if not session.waits or session.timeout_s == 0:
        session.advise("The drain continues in the background. Repeat the command with --wait to wait for it.")
        return screen
    return replace(
        screen, text=f"{screen.text}\n\n{tables.of(session, 'group', waits.rows_of(session.cluster, plan['moves']))}"
    )


def _drain_outcome(
    session: Session, name: str, plan: Mapping[str, Any], limit_s: float | None
) -> tuple[WaitState, str]:
    """Wait until the groups have left the node and are online on other nodes."""
    began_s = time.monotonic()
    progress, reason = common.wait_for_outcome(session, "node drain", name, limit_s)
    if progress is WaitState.DONE and plan["moves"]:
        left_s = None if limit_s is None else max(0.0, began_s + limit_s - time.monotonic())
        progress, reason = moving.wait_until_online(session, plan["moves"], left_s)
    if progress is not WaitState.DONE:
        return progress, reason
    source = outcomes.single(session.call(api.node.status(name)))["name"]
    rows = waits.rows_of(session.cluster, plan["moves"]) if plan["moves"] else []
    problems = [
        *(
            f"Group '{one['group']}' is still on {source}, because no other node is ready for it."
            for one in plan["stay"]
            if one.get("not_ready")
        ),
        *filter(None, (moving.misplaced(row, source=source) for row in rows)),
    ]
    return (WaitState.FAILED, "\n".join(problems[:PROBLEMS_MAX])) if problems else (progress, reason)


@change("node resume", needs=api.node.resume)
@_NAME
def resume(session: Session, node: str | None) -> Screen:
    """Uncordon a paused or drained node. The drained groups return.

    In a script without --wait or --timeout, it returns while the groups are still moving.
    """
    name = name_or_local(session, node)
    session.progress(f"Resuming node '{name}'...\n")
    before = waits.all_rows(session.cluster) if session.waits else []
    session.change(api.node.resume(name))
    if not session.waits or session.whatif:
        return common.table(session, "node", name)
    outcome = _resume_outcome(session, name, {row["name"]: row["epoch"] for row in before})
    return outcomes.with_outcome(*outcome, common.table(session, "node", name))


def _resume_outcome(session: Session, name: str, epochs: Mapping[str, int]) -> tuple[WaitState, str]:
    """Wait until the groups that return are online on the node. ``epochs`` are those from before the resume."""
    began_s, limit_s = time.monotonic(), session.timeout_s
    node = outcomes.single(session.call(api.node.status(name)))
    if node["state"] != "Up":
        return WaitState.DONE, ""  # Its groups return when it has started.
    sent = [row["name"] for row in waits.all_rows(session.cluster) if _returns(row, node["name"], epochs)]
    if session.call(api.cluster.version())["level_max"] >= PACING_LEVEL:  # A node of 0.5.0 lacks this wait.
        progress, reason = common.wait_for_outcome(session, "node resume", name, limit_s)
        if progress is not WaitState.DONE:
            return progress, reason
    later = (row["name"] for row in waits.all_rows(session.cluster) if _returns(row, node["name"], epochs))
    returned = [*dict.fromkeys((*sent, *later))]
    if not returned:
        return WaitState.DONE, ""
    left_s = None if limit_s is None else max(0.0, began_s + limit_s - time.monotonic())
    progress, reason = moving.wait_until_online(session, returned, left_s)
    if progress is not WaitState.DONE:
        return progress, reason
    rows = waits.rows_of(session.cluster, returned)
    problems = [*filter(None, (moving.misplaced(row, target=node["name"]) for row in rows))]
    return (WaitState.FAILED, "\n".join(problems[:PROBLEMS_MAX])) if problems else (progress, reason)


def _returns(row: Mapping[str, Any], node: str, epochs: Mapping[str, int]) -> bool:
    """Return whether a group that should be online is moving to the node, or has been assigned to it since."""
    has_arrived = row["node"] == node and row["epoch"] != epochs.get(row["name"])
    return bool(row["wanted"] and (has_arrived or row["moving_to"] == node))


@change("node stop")
@_NAME
def stop(session: Session, node: str | None) -> Screen:
    """Move a node's groups away and stop its cluster service.

    If the cluster would lose quorum, this needs --force.
    """
    local = str(session.call(api.node.local())["name"])
    name = name_or_local(session, node)
    session.progress(f"Stopping the cluster service on node '{name}'...\n")
    if avoid := session.call(api.node.drain_plan(name))["avoid"]:
        session.change(api.node.stop_avoiding(name, avoid))
    else:
        session.change(api.node.stop(name))
    if not session.waits:
        return outcomes.done(f"Node '{name}' is moving its groups away and will then stop its cluster service.")
    mine = name.casefold() == local.casefold()

    try:
        progress, reason = common.wait_for_outcome(session, "node stop", name, session.limit_s())
    except ClusterError as problem:
        if not mine or problem.code not in ("connection-lost", "service-not-running", "cannot-connect"):
            raise
        progress, reason = WaitState.DONE, ""  # The service that we were connected to is the one that stopped.
    outcome = "has stopped" if progress is WaitState.DONE else "is stopping"
    return outcomes.with_outcome(progress, reason, outcomes.done(f"The cluster service on node '{name}' {outcome}."))


@change("node restart")
@_NAME
def restart(session: Session, node: str | None) -> Screen:
    """Restart the cluster service while its resources keep running."""
    name = name_or_local(session, node)
    done = f"The cluster service on node '{name}' has restarted; its resources kept running."
    return operations.perform(session, api.node.restart_service(name), lambda _: outcomes.done(done))


@change("node start", local=True)
@_NAME
@option("--force-quorum", Word("node,..."), "Continue with only these nodes. Needs --force.", "--forcequorum")
@flag("--fix-quorum", "Stay read-only until another quorum is chosen.", "--fixquorum")
@flag("--reset-quorum-log", "Replace a damaged log. Needs --force.", "--resetquorumlog")
@flag("--no-quorum-logging", "Stay read-only, and check the log.", "--noquorumlogging")
@flag("--no-group-info-evt-logging", "Leave the starts and stops of groups out of the service log.")
@option("--log-level", Choice("debug", "info", "warning", "error", "critical"), "The level of the service log.")
def start(session: Session, node: str | None, **options: str | bool | None) -> Screen:
    """Start the cluster service. Run this on that machine.

    The options apply to this start only. With one, a service that has no quorum is restarted.
    """
    switches = [_switch(name, value) for name, value in options.items() if value not in (None, False)]
    running = _check_start(session, node, is_special=bool(switches))
    if options["force_quorum"] is not None:
        session.accept_risks([forced_quorum_risk(_forced_nodes(session, str(options["force_quorum"]), running))])
    if options["reset_quorum_log"]:
        text = "Changes that are only in the damaged log are lost."
        session.accept_risks([Risk.of(RiskKind.LOSES_DATA, "resets-log", text)])
    session.close()
    remarks = start_local_service(session, switches, restart=bool(running))
    stays_out = options["fix_quorum"] or options["no_quorum_logging"]
    forces_alone = options["force_quorum"] and not remarks
    needs_more_commands = options["reset_quorum_log"] or (options["force_quorum"] and remarks)
    if stays_out or (needs_more_commands and session.waits_by_default) or not (session.waits or forces_alone):
        return outcomes.done(" ".join(["The cluster service was started.", *remarks]))
    limit_s = session.bounded_limit_s(START_S)
    session.busy("Waiting for this node to be a member...")
    progress, reason = common.poll_for_outcome(session, lambda: recovery.membership(session), limit_s)
    screen = common.table(session, "node", None) if progress is WaitState.DONE else outcomes.done(" ".join(remarks))
    return outcomes.with_outcome(progress, reason, screen)


def _switch(name: str, value: object) -> str:
    """Spell an option of ``node start`` as a switch of ``clussvc run``."""
    switch = f"--{name.replace('_', '')}"
    return switch if value is True else f"{switch}={value}"


def _check_start(session: Session, node: str | None, *, is_special: bool) -> str:
    """Refuse to start another machine, or to restart a member. Return the node's name if its service runs."""
    try:
        running = str(session.call(api.node.local())["name"])
    except ClusterError as problem:
        if problem.code != "service-not-running":
            raise
        running = ""
    except CommandRefused as refused:
        if refused.report.code != recovery.NOT_READY or not is_special:
            raise
        running = ""
    is_here = node is None or node.casefold() in ({running.casefold()} if running else _local_names())
    if running and is_here:
        quorum = session.call(api.cluster.quorum())
        may_restart = quorum.get("read_only_switch") or (is_special and recovery.loses_quorum(session))
        if not may_restart:
            state = "running and has quorum" if is_special else "running"
            message = f"The cluster service on node '{running}' is already {state}."
            raise CommandFailed(Win32.NODE_ALREADY_UP, message, "node-already-up")
    if not is_here or ((running or is_special) and not _is_local_service(session)):
        message = f"The cluster service of node '{node or running}' can only be started on that machine."
        raise CommandFailed(Win32.NODE_DOWN, f"{message} Run this command there, as root.", "start-elsewhere")
    return running


def _node_config() -> NodeConfig:
    from clussvc.setup.node_config import DEFAULT_FILE, read_node_config

    return read_node_config(Path(os.environ.get("CLUSSVC_CONFIG") or DEFAULT_FILE))


def _local_names() -> set[str]:
    host = socket.gethostname().casefold()
    names = {host, host.split(".")[0]}
    with contextlib.suppress(ClusterError):
        names.add(_node_config().node.casefold())
    return names


def _is_local_service(session: Session) -> bool:
    """Return whether the answering service is the one that a restart on this machine would stop."""
    if session.target is not None:
        return False
    path = session.socket_path or os.environ.get("CLUSSVC_SOCKET")
    own = _node_config().socket
    return not path or Path(path).resolve() == own.resolve()


def _forced_nodes(session: Session, listed: str, running: str) -> list[str]:
    """Return the nodes of a forced quorum. A running service checks them, so that a mistake does not stop it."""
    names = [name for name in split_list(listed) if name]
    if running:
        names = [outcomes.single(session.call(api.node.status(name)))["name"] for name in names]
    if not names or (running and running not in names):
        raise UsageError(f"{session.option('force-quorum')} needs all remaining nodes, including this one.")
    return names


def start_local_service(session: Session, switches: Sequence[str] = (), *, restart: bool = False) -> list[str]:
    """Start the service on this machine, and return its remarks on what it waits for."""
    session.progress("Starting the cluster service on this machine...")
    if switches or restart or not os.path.isdir("/run/systemd/system"):
        arguments = [f"--switch={switch}" for switch in switches]
        return common.service_program(["launch", *arguments], quiet=True, own_code=True)
    # This needs no access to the data directory, so it also works for users whom polkit allows it.
    result = subprocess.run(["systemctl", "start", "clussvc"], check=False, capture_output=True, text=True, timeout=120)
    if result.returncode:
        raise CommandFailed(
            Win32.SERVICE_DISABLED, f"systemctl could not start clussvc: {result.stderr.strip()}", "start-failed"
        )
    return []


@change("node force-cleanup", local=True)
@_NAME
def force_cleanup(session: Session, node: str | None) -> Screen:
    """Remove all cluster state from this machine, whose service must be stopped. Needs --force."""
    if session.target is not None:
        raise CommandFailed(
            Win32.NODE_DOWN, "A node must be cleaned up locally: run the command on that machine.", "clean-elsewhere"
        )
    try:
        running = str(session.call(api.node.local())["name"])
    except ClusterError as problem:
        if problem.code not in ("service-not-running", "connection-lost"):
            raise
        running = ""
    if running:
        raise CommandFailed(
            Win32.NODE_ALREADY_UP,
            f"The cluster service on node '{running}' is running, so nothing was removed. Stop it first: cluster node "
            f"stop {running}. To remove a node from the cluster, use 'cluster node evict'.",
            "node-already-up",
        )
    text = "This machine's copy of the configuration and its keys would be deleted."
    session.accept_risks([Risk.of(RiskKind.WEAKENS_PROTECTION, "deletes-node-state", text)])
    limit_s = session.bounded_limit_s(WAIT_FOR_MONITORS_S)
    args = [
        "forcecleanup",
        "--wait",
        f"{WAIT_S_MAX if limit_s is None else limit_s:g}",
        *(["--node", node] if node else []),
    ]
    lines = common.service_program(args, quiet=True)
    return outcomes.done("\n".join(lines), {"done": lines})


properties.declare("node", "node", NODE)


@query("node attributes")
@_NAME
def attributes(session: Session, node: str | None) -> Screen:
    """List the attributes that administrators and OCF agents have set."""
    rows = session.call(api.node.attributes(node))
    lines = render.ATTRIBUTES.lines((row["node"], row["lifetime"], row["name"], row["value"]) for row in rows)
    return Screen(text="\n".join(lines) if rows else "No attributes are set.", data=rows)


@change("node set-attribute")
@_NAME
@argument("setting", Word("name=value"))
@_TRANSIENT
def set_attribute(session: Session, node: str, setting: str, transient: bool) -> Screen:
    """Set a node attribute."""
    name, equals, value = setting.partition("=")
    if not equals:
        raise CommandFailed(
            Win32.INVALID_PARAMETER, f"The attribute {name!r} has no value; write it as NAME=VALUE.", "bad-argument"
        )
    return _change_attribute(session, api.node.set_attributes(node, {name: value}, transient))


@change("node delete-attribute")
@_NAME
@argument("name", TEXT)
@_TRANSIENT
def delete_attribute(session: Session, node: str, name: str, transient: bool) -> Screen:
    """Delete a node attribute."""
    return _change_attribute(session, api.node.set_attributes(node, {name: None}, transient))


def _change_attribute(session: Session, request: Change) -> Screen:
    session.change(request)
    return attributes(session, request.argument("name"))


@change("node fence")
@_NAME
def fence(session: Session, node: str) -> Screen:
    """Power a machine off with its fence devices. Needs --force."""
    session.progress(f"Fencing node '{node}'...\n")
    session.change(api.node.fence(node))
    return common.table(session, "node", node)


@change("node confirm-down")
@_NAME
def confirm_down(session: Session, node: str) -> Screen:
    """Confirm that a machine is powered off. Needs --force.

    Its groups then fail over at once.
    """
    session.change(api.node.confirm_down(node))
    return common.table(session, "node", node)


@change("node clear-failures", needs=api.node.clear_failures)
@_NAME
def clear_failures(session: Session, node: str) -> Screen:
    """Forget a node's recent stalls, lease losses and monitor crashes, so that groups may fail back to it."""
    session.change(api.node.clear_failures(node))
    return common.table(session, "node", node)


@change("node clear-quarantine")
@_NAME
def clear_quarantine(session: Session, node: str) -> Screen:
    """End the quarantine of a node that has failed too often."""
    session.change(api.node.clear_quarantine(node))
    return common.table(session, "node", node)


common.declare_explain(NODE, "Explain a node's state, and whether it can be shut down.")
