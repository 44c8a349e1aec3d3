"""Stops and starts the groups of a database. A wait has no limit, unless a node that it needs stays down."""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Mapping
from typing import Any

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Outcome, WaitState
from clussvc.api.engine.jobs import NODE_RETURN_S, UNREACHABLE
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin.operations.database import ReplicatedDatabase
from clussvc.plugin.replica_admin.operations.replica_set import failure, require

HasNewData = Callable[[str], bool]
"""Returns whether a node has the data that the operation has put in place, and they have not been promoted yet."""


def stop(run: Run, database: ReplicatedDatabase, *groups: str) -> None:
    """Take these groups offline, or by default the readers, the primary and the replicas, in that order."""
    for group in groups or database.groups:
        if group in database.started_groups:
            run.progress(f"Stopping {group}...")
        run.change(api.group.offline(group))
        require(waits.wait_for(run, "group offline", [group], None))
    database.refresh()


def request_start(run: Run, group: str, node: str | None = None) -> None:
    """Bring a group online without waiting for it, even if it has failed."""
    run.change_many([api.group.clear_failures(group), api.group.online(group, node)])


def snapshot(database: ReplicatedDatabase) -> dict[str, Any]:
    """Return what :func:`start_as_before` needs. Take it before the database is stopped."""
    return {"started": database.started_groups, "primary": database.primary_node}


def start_as_before(run: Run, database: ReplicatedDatabase, before: Mapping[str, Any]) -> None:
    """Start the groups that were started. Wait for the primary only if there was one."""
    if before["primary"]:
        start(run, database, before["primary"])
    for group in before["started"]:
        if group not in database.started_groups:
            request_start(run, group)
    explain_rollback(run, database)


def explain_rollback(run: Run, database: ReplicatedDatabase) -> None:
    """Add to the error of an operation that the database is back, if it is."""
    database.refresh()
    if database.primary_node:
        run.explain_rollback(f"{database.group} runs again on {database.primary_node}, with the data it had before.")


def start(run: Run, database: ReplicatedDatabase, preferred: str, has_new_data: HasNewData | None = None) -> None:
    """Start all replicas and a primary: on the preferred node, unless only another one is up and in sync."""
    request_start(run, database.replica_group)
    database.refresh()
    candidates = database.names("in_sync") or [preferred]
    await_any(run, database, candidates)
    able = [name for name in database.names("up") if name in candidates]
    start_primary(run, database, preferred if preferred in able or not able else able[0], has_new_data)


def start_primary(run: Run, database: ReplicatedDatabase, node: str, has_new_data: HasNewData | None = None) -> None:
    """Start the replica on a node and promote it, unless there is a primary."""
    database.refresh()
    if database.primary_node:
        return
    run.progress(f"Starting {database.group} on {node}...")
    await_any(run, database, [node])
    instance = run.call(api.group.instance(database.replica_group, node))
    # Without a synchronous set, the primary waits until all replicas have reported their data.
    request_start(run, instance if database.names("in_sync") else database.replica_group)
    _wait(run, database, [node], lambda: _online(run, instance))
    if not database.primary_node:
        _confirm_again(run, database, has_new_data)
        request_start(run, database.group, node)
    await_primary(run, database, has_new_data)


def _confirm_again(run: Run, database: ReplicatedDatabase, has_new_data: HasNewData | None) -> None:
    """Repeat a forced promotion that has left the WAL position of the replaced data in force.

    That happens if the group had no owner at the time, for example because the cluster was stopping.
    """
    node = database.owner
    is_held_back = database.position and not database.primary_node and database.names("in_sync") == [node]
    if has_new_data and is_held_back and has_new_data(node):
        run.change(api.resource.force_leader(database.primary, node))


def await_primary(run: Run, database: ReplicatedDatabase, has_new_data: HasNewData | None = None) -> None:
    """Wait until the group is online with a primary on any node."""

    def poll() -> Outcome:
        _confirm_again(run, database, has_new_data)
        outcome = _online(run, database.group)
        if outcome.state is WaitState.DONE and not database.primary_node:
            return Outcome(WaitState.FAILED, f"{database.group} has no primary. Bring it online.")
        return outcome

    _wait(run, database, database.names("in_sync") or database.names(), poll)


def await_any(run: Run, database: ReplicatedDatabase, nodes: Collection[str]) -> None:
    """Wait until one of these nodes is up."""
    _wait(run, database, nodes, lambda: Outcome(WaitState.DONE))


def await_replicas(run: Run, database: ReplicatedDatabase, in_sync: Collection[str]) -> None:
    """Wait until all replicas run, and those on the given nodes are in sync."""

    def poll(name: str) -> Outcome:
        node = database.node(name)
        if node["role"] and (node["in_sync"] or node["excluded"] or name not in in_sync):
            return Outcome(WaitState.DONE)
        for group in (database.replica_group, database.group):
            if group not in database.started_groups:
                return Outcome(WaitState.FAILED, f"{group} was taken offline.")
        outcome = _online(run, database.replica_group)
        if outcome.state is WaitState.FAILED:
            return outcome
        return Outcome(WaitState.PENDING, f"The replica on {name} is not running, or not in sync.")

    run.progress("Waiting for the replicas...")
    for name in database.names():
        _wait(run, database, [name], functools.partial(poll, name))


def _online(run: Run, group: str) -> Outcome:
    return waits.wait_for(run, "group online", [group], 0)


def _wait(run: Run, database: ReplicatedDatabase, nodes: Collection[str], poll: Callable[[], Outcome]) -> None:
    """Poll with a refreshed database, but only while one of the nodes is up and has a replica."""
    present_s, names = run.now_s(), " or ".join(nodes)

    def poll_if_present() -> Outcome:
        nonlocal present_s
        database.refresh()
        is_down = not any(name in nodes for name in database.names("up"))
        if not is_down:
            run.end_wait()
        if any(name in nodes for name in database.names("up", "group")):
            present_s = run.now_s()
            return poll()
        if run.now_s() - present_s >= NODE_RETURN_S or (is_down and not run.waits_for(nodes, NODE_RETURN_S)):
            raise failure(f"{database.group} needs {names}, which is down or has no replica. Start it.", UNREACHABLE)
        if not is_down:
            run.progress(f"Waiting for a replica on {names}...")
        return Outcome(WaitState.PENDING)

    require(run.wait(poll_if_present))
