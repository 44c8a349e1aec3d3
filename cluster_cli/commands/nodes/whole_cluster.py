"""``cluster stop --all`` and ``cluster start --all``: stop and start the service on all nodes."""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from clussvc import api
from clussvc.model.errors import ClusterError
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import change, flag, option
from clussvc.plugin.commands.kinds import TEXT
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError, WaitState
from cluster_cli.commands import common
from cluster_cli.commands.nodes import node
from cluster_cli.remote import ssh

WAIT_S: Final = 120.0
"""How long a start waits without ``/wait``. A stop waits for as long as the timeouts of the resources allow."""
_NO_SERVICE: Final = ("connection-lost", "service-not-running", "cannot-connect")


_ALL: Final = flag("--all", "Required: confirms that the whole cluster is meant.", "all_")


def _require_all(verb: str, all_: bool) -> None:
    if not all_:
        raise UsageError(f"Add --all for the whole cluster, or use 'cluster node {verb}' for one node.")


@change("stop")
@_ALL
def shutdown(session: Session, all_: bool = True) -> Screen:
    """Stop all groups, then all nodes.

    This needs --force. Groups that are online now start again with the cluster.
    """
    _require_all("stop", all_)
    limit_s = session.limit_s()
    session.progress("Stopping all groups, then the cluster service on all nodes...")
    session.change(api.cluster.shut_down())
    try:
        progress, reason = common.wait_for_outcome(session, "cluster stop", [], limit_s)
        if progress is WaitState.DONE:
            progress, reason = common.poll_for_outcome(session, lambda: _still_answers(session), limit_s)
    except ClusterError as problem:
        if problem.code not in _NO_SERVICE:
            raise
        progress, reason = WaitState.DONE, ""
    if progress is not WaitState.DONE:
        return outcomes.with_outcome(progress, reason, outcomes.done("The cluster has not stopped."))
    session.close()  # The notes of earlier answers describe a node that was still stopping.
    return outcomes.done("The cluster has stopped. To start it, run on any node: cluster start --all")


def _still_answers(session: Session) -> tuple[WaitState, str]:
    name = session.call(api.node.local())["name"]
    return WaitState.PENDING, f"All groups have stopped, but the cluster service on {name} is still running."


@change("start", local=True)
@_ALL
@option("--hosts", TEXT, "The machines, separated by commas, if this is not a node or ssh needs other names.", "named")
def startup(session: Session, named: str | None, all_: bool = True) -> Screen:
    """Start all nodes, using ssh as root."""
    _require_all("start", all_)
    limit_s = session.bounded_limit_s(WAIT_S)
    hosts = {host: [host] for host in split_list(named or "")} or _other_nodes(session, limit_s)
    session.progress(f"Starting the cluster service on {', '.join(hosts) or 'this node'}...")
    with ThreadPoolExecutor(max_workers=16) as pool:
        failures = {name: text for name, text in zip(hosts, pool.map(_start, hosts.values()), strict=True) if text}
    if failures:
        names = ", ".join(failures)
        remedy = f"The cluster service on {names} was not started; run 'systemctl start clussvc' there."
        raise CommandFailed(Win32.SERVICE_DISABLED, "\n".join([*failures.values(), remedy]), "start-failed")
    progress, reason = common.poll_for_outcome(session, lambda: _all_up(session), limit_s)
    return outcomes.with_outcome(progress, reason, node.status(session, None))


def _other_nodes(session: Session, limit_s: float | None) -> dict[str, list[str]]:
    """Return the names and addresses under which the other nodes may be reached. Starts the local service if needed."""
    if not _nodes(session):
        if session.target is not None:
            named = "--hosts" if session.linux else "/nodes"
            message = f"No node of {session.target} answers. Run this on a node, or name them with {named}."
            raise CommandFailed(Win32.EPT_S_NOT_REGISTERED, message, "cannot-connect")
        node.start_local_service(session)
        session.wait(lambda: WaitState.DONE if _nodes(session) else WaitState.PENDING, limit_s)
    local = session.call(api.node.local())["name"]
    return {each["name"]: [*each["addresses"], each["name"]] for each in _nodes(session) if each["name"] != local}


def _start(hosts: list[str]) -> str:
    """Start the service through the first of these hosts that works. Return the first failure if none does."""
    failures = []
    for host in hosts:
        try:
            ssh.run(host, "systemctl", "start", "clussvc")
        except CommandFailed as failed:
            failures.append(str(failed))
        else:
            return ""
    return failures[0]


def _nodes(session: Session) -> list[Mapping[str, Any]]:
    """Return the status of all nodes; nothing while no service answers."""
    try:
        return list(session.call(api.node.status()))
    except ClusterError as problem:
        if problem.code not in _NO_SERVICE:
            raise
        session.close()
        return []


def _all_up(session: Session) -> tuple[WaitState, str]:
    nodes = _nodes(session)
    missing = [each["name"] for each in nodes if each["state"] not in ("Up", "Paused") or each["stopping"]]
    if nodes and not missing:
        session.close()  # The notes of earlier answers describe a cluster without quorum.
        return WaitState.DONE, ""
    return WaitState.PENDING, f"Not up yet: {', '.join(missing)}." if nodes else "No cluster service answers yet."
