"""``cluster node``: list, pause, drain, start, stop, fence and evict nodes."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Mapping
from typing import Any

from clussvc import api
from clussvc.model.errors import ClusterError
from cluster_cli import render
from cluster_cli.commands import common, maintenance, moving, network
from cluster_cli.commands.lifecycle import hot_restart
from cluster_cli.grammar.syntax import Invocation
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, WaitState

DRAIN_S = 20.0
PROBLEMS_MAX = 10
ATTRIBUTE_WIDTHS = {"node": 15, "lifetime": 10, "name": 30, "value": 20}
START_COMMAND = "clussvc run"


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    name = invocation.name
    action = invocation.action
    match action.name:
        case "status" if not invocation.has("drain"):
            return status(session, name)
        case "properties" | "privproperties":
            return common.properties(invocation, session, "node")
        case "status" | "pause" if invocation.has("drain"):
            return _drain(invocation, session)
        case "pause":
            session.progress(f"Pausing node '{_node_name(session, name)}'...\n")
            session.change(api.node.pause(name))
            return _table(session, _node_name(session, name))
        case "resume":
            session.progress(f"Resuming node '{_node_name(session, name)}'...\n")
            _wait_for_drain(invocation, session)
            session.change(api.node.resume(name))
            return _table(session, _node_name(session, name))
        case "hold":
            return maintenance.hold(invocation, session)
        case "start":
            return _start(invocation, session)
        case "stop":
            return _stop(invocation, session)
        case "restart":
            return hot_restart.restart(_node_name(session, name), session)
        case "evict":
            known = _node_name(session, name)
            session.progress(f"Evicting node '{known}'...")
            session.change(api.node.evict(known))
            return common.done(f"Node '{known}' will leave the cluster as soon as the nodes that are up agree.")
        case "forcecleanup":
            return _force_cleanup(invocation, session)
        case "confirmdown":
            session.change(api.node.confirm_down(name or ""))
            return _table(session, name)
        case "fence":
            session.progress(f"Fencing node '{_node_name(session, name)}'...\n")
            session.change(api.node.fence(name or ""))
            return _table(session, name)
        case "clearquarantine":
            session.change(api.node.clear_quarantine(name or ""))
            return _table(session, name)
        case "attributes" | "setattribute" | "deleteattribute":
            return _attributes(invocation, session)
        case "listinterfaces":
            return network.interfaces(session, _node_name(session, name))
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster node'.", "bad-argument")


def status(session: Session, name: str | None) -> Screen:
    """Show the status table."""
    screen = _table(session, name)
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
    return Screen(text=render.titled(f"Listing status for {subject}:", [screen.text]), data=screen.data)


def _node_name(session: Session, name: str | None) -> str:
    """Return the given node name, or else that of the answering node."""
    return name or str(session.call(api.node.local())["name"])


def _table(session: Session, name: str | None) -> Screen:
    nodes = session.call(api.node.status(name))
    lines = render.NODES.lines((node["name"], node["id"], node["state"]) for node in nodes)
    return Screen(text="\n".join(lines), data=nodes)


def _drain(invocation: Invocation, session: Session) -> Screen:
    name = _node_name(session, invocation.name)
    session.progress(f"Pausing node '{name}' and moving its groups to other nodes...\n")
    limit_s = common.wait_timeout(invocation, None)
    plan = moving.drain_plan(session, name)
    # A preview has the same sentences among its warnings.
    for one in () if session.whatif and session.has_impact else plan["stay"]:
        session.note(f"Group '{one['group']}' stays: {one['because']}.")
    for sentence in () if session.whatif else plan["unchecked"]:
        session.note(sentence)
    if plan["avoid"]:
        session.change(api.node.drain_avoiding(name, plan["avoid"]))
    else:
        session.change(api.node.drain(name))
    if not invocation.has("wait"):
        return _table(session, name)
    return common.with_outcome(*_drain_outcome(session, name, plan, limit_s), _table(session, name))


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
    source = common.single(session.call(api.node.status(name)))["name"]
    rows = moving.rows_of(session, plan["moves"]) if plan["moves"] else []
    problems = [
        *(
            f"Group '{one['group']}' is still on {source}, because no other node is ready for it."
            for one in plan["stay"]
            if one.get("not_ready")
        ),
        *filter(None, (moving.misplaced(row, source=source) for row in rows)),
    ]
    return (WaitState.FAILED, "\n".join(problems[:PROBLEMS_MAX])) if problems else (progress, reason)


def _wait_for_drain(invocation: Invocation, session: Session) -> None:
    """Give a drain time to finish. Below functional level 3, a group that is still leaving would not come back."""
    name = _node_name(session, invocation.name)
    if session.call(api.cluster.version()).get("level", 0) < 3 and session.call(api.node.status(name))[0].get(
        "drained"
    ):
        common.wait_for_outcome(session, "node drain", name, common.wait_timeout(invocation, DRAIN_S))


def _stop(invocation: Invocation, session: Session) -> Screen:
    local = str(session.call(api.node.local())["name"])
    name = invocation.name or local
    session.progress(f"Stopping the cluster service on node '{name}'...\n")
    if session.has_impact and (avoid := moving.drain_plan(session, name)["avoid"]):
        session.change(api.node.stop_avoiding(name, avoid))
    else:
        session.change(api.node.stop(name))
    if not invocation.has("wait"):
        return common.done(f"Node '{name}' is moving its groups away and will then stop its cluster service.")
    mine = name.casefold() == local.casefold()

    try:
        progress, reason = common.wait_for_outcome(session, "node stop", name, common.wait_timeout(invocation, None))
    except ClusterError as problem:
        if not mine or problem.code not in ("connection-lost", "service-not-running", "cannot-connect"):
            raise
        progress, reason = WaitState.DONE, ""  # The service that we were connected to is the one that stopped.
    outcome = "has stopped" if progress is WaitState.DONE else "is stopping"
    return common.with_outcome(progress, reason, common.done(f"The cluster service on node '{name}' {outcome}."))


def _start(invocation: Invocation, session: Session) -> Screen:
    """Start the local service. A stopped service on another machine cannot be reached."""
    name = invocation.name
    here = {socket.gethostname().casefold(), socket.gethostname().split(".")[0].casefold()}
    try:
        running = str(session.call(api.node.local())["name"])
    except ClusterError as problem:
        if problem.code != "service-not-running":
            raise
        running = ""
    if running and (name is None or name.casefold() == running.casefold()):
        raise CommandFailed(5061, f"The cluster service on node '{running}' is already running.", "node-already-up")
    if running or (name is not None and name.casefold() not in here):
        raise CommandFailed(
            5050,
            f"The cluster service of node '{name}' can only be started on that machine:"
            f" run 'systemctl start clussvc' or '{START_COMMAND}' there.",
            "start-elsewhere",
        )
    start_local_service(session)
    if not invocation.has("wait"):
        return common.done("The cluster service was started.")

    def poll() -> tuple[WaitState, str]:
        try:
            node = session.call(api.node.local())
        except ClusterError as problem:
            if problem.code not in ("connection-lost", "service-not-running"):
                raise
            return WaitState.PENDING, "The cluster service does not answer yet."
        up = node["state"] in ("Up", "Paused")
        return (WaitState.DONE if up else WaitState.PENDING), f"Node '{node['name']}' is {node['state']}."

    progress, reason = common.poll_for_outcome(session, poll, common.wait_timeout(invocation, None))
    return common.with_outcome(progress, reason, _table(session, None))


def start_local_service(session: Session) -> None:
    """Start the service on this machine with systemd."""
    if not os.path.isdir("/run/systemd/system"):
        message = f"This machine does not run systemd; start the service with '{START_COMMAND}'."
        raise CommandFailed(1058, message, "no-service-manager")
    session.progress("Starting the cluster service on this machine...")
    result = subprocess.run(["systemctl", "start", "clussvc"], check=False, capture_output=True, text=True, timeout=120)
    if result.returncode:
        raise CommandFailed(1058, f"systemctl could not start clussvc: {result.stderr.strip()}", "start-failed")


def _force_cleanup(invocation: Invocation, session: Session) -> Screen:
    """Run ``clussvc forcecleanup`` on this machine. That program also checks that no service is running."""
    if invocation.cluster is not None:
        raise CommandFailed(
            5050,
            "A node must be cleaned up locally: run 'cluster node /forcecleanup' on that machine.",
            "clean-elsewhere",
        )
    try:
        running = str(session.call(api.node.local())["name"])
    except ClusterError as problem:
        if problem.code not in ("service-not-running", "connection-lost"):
            raise
        running = ""
    if running:
        raise CommandFailed(
            5061,
            f"The cluster service on node '{running}' is running, so nothing was removed. Stop it first: cluster node "
            f"{running} /stop. To remove a node from the cluster, use /evict.",
            "node-already-up",
        )
    limit_s = common.wait_timeout(invocation, common.WAIT_FOR_MONITORS_S)
    args = ["forcecleanup", "--wait", f"{common.WAIT_S_MAX if limit_s is None else limit_s:g}"]
    if invocation.name:
        args += ["--node", invocation.name]
    lines = common.service_program(args, quiet=True)
    return common.done("\n".join(lines), {"done": lines})


def _attributes(invocation: Invocation, session: Session) -> Screen:
    """Make the change, if any, and list the attributes."""
    if not session.has_impact:
        message = "The answering node runs an earlier release, which has no node attributes. Upgrade it first."
        raise CommandFailed(50, message, "not-supported")
    action, node = invocation.action, invocation.name
    if action.name != "attributes":
        values = _attribute_values(action.argument or "", delete=action.name == "deleteattribute")
        session.refuse_unconfirmed_risks()
        session.change(api.node.set_attributes(node or "", values, transient=invocation.has("transient")))
    rows = session.call(api.node.attributes(node))
    table = render.Table(
        columns=tuple(render.Column(header=key.capitalize(), width=width) for key, width in ATTRIBUTE_WIDTHS.items())
    )
    lines = table.lines([[str(row.get(key)) for key in ATTRIBUTE_WIDTHS] for row in rows])
    return Screen(text="\n".join(lines) if rows else "No attributes are set.", data=rows)


def _attribute_values(argument: str, *, delete: bool) -> dict[str, str | None]:
    if delete:
        return {argument: None}
    name, equals, value = argument.partition("=")
    if not equals:
        raise CommandFailed(87, f"The attribute {name!r} has no value; write it as NAME=VALUE.", "bad-argument")
    return {name: value}
