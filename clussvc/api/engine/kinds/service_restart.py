"""The in-place (hot) restart of a node's service, with leases lengthened while it lasts.

The node may be the one that runs the operation. Its new process, or the next coordinator, then continues.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed, Outcome, WaitState
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.leftovers import TEMPORARY_CHANGE
from clussvc.api.engine.run import Run
from clussvc.api.support.arguments import assigned
from clussvc.model.user_input.phrases import joined
from clussvc.model.win32 import Win32

LONG_LEASE_PROFILE: Final = "wan"
LONG_LEASE_MS: Final = 6_000
TIMEOUT_S: Final = 45.0
REQUEST_EXPIRY_S: Final = 3.0
"""How long a node may still act on the last request to restart."""
RETURN_S: Final = 12.0
"""A node that is away for longer has lost even the long lease."""
SHORTENING_S: Final = 20.0
"""The long leases run out well within this time, unless a node has stopped sending heartbeats."""
_NO_PROCESS: Final = "-"
"""An id that no process has, so that the node neither restarts nor checks whether it could."""


def plan(cluster: Planner, name: str) -> Plan:
    """Check that the node can restart in place."""
    node = cluster.call(api.node.status(name))[0]["name"]
    cluster.lock("node", node)
    cluster.lock("setting", "timing")
    _require_ready(cluster, node)
    return Plan(
        description=f"restart of the service on node '{node}'",
        steps=[(lengthen_lease, node), (restart_service, node)],
        notes=[f"The service on {node} can restart while its resources keep running."],
    )


def lengthen_lease(run: Run, node: str) -> None:
    """Note the process and the timing, and then set a lease that outlasts the restart."""
    run.progress(f"Restarting the cluster service on node '{node}'...")
    if "process" not in run.state:
        before = _require_ready(run, node)
        run.save(node=node, process=before["process"], incarnation=before["incarnation"], lease=_lease_setting(before))
    lease = run.state["lease"]
    if lease:
        longer = api.cluster.set_properties([assigned(lease["name"], lease["during"])], [])
        remedy = f"Failovers may be slow until you run 'cluster config set {lease['name']}={lease['before']}'."
        run.change(longer, **{TEMPORARY_CHANGE: remedy})


def restart_service(run: Run, node: str) -> None:
    """Ask the old process to restart until a new one answers."""
    run.save(may_be_away=True)
    before, reply = run.state, dict[str, Any]()

    def poll() -> Outcome:
        nonlocal reply
        reply = _request_restart(run, node, before["process"])
        if _is_member(reply) and reply["process"] != before["process"]:
            return Outcome(WaitState.DONE)
        return Outcome(WaitState.PENDING, reply.get("silent") or reply["waits"] or "it has not rejoined")

    state, reason = run.wait(poll, TIMEOUT_S)
    if state is not WaitState.DONE:
        message = f"The restart of {node} timed out after {TIMEOUT_S:.0f} s: {reason.rstrip('.')}."
        raise Failed(Win32.TIMEOUT, message, "not-restarted")
    run.save(may_be_away=False)
    if reply["incarnation"] != before["incarnation"]:
        message = f"The lease of {node} expired before its service was back, so its groups were interrupted."
        raise Failed(Win32.RESOURCE_FAILED, message, "restart-too-slow")


def restore_lease(run: Run) -> None:
    """Revert the lease, unless an administrator has chosen another one meanwhile."""
    state = run.state
    lease = state.get("lease")
    if not lease:
        return
    if state.get("may_be_away"):
        with contextlib.suppress(Failed):
            _await_return(run, state["node"])
    try:
        present = next(row["value"] for row in run.call(api.cluster.properties()) if row["name"] == lease["name"])
        if present in (lease["during"], lease["before"]):
            run.change(api.cluster.set_properties([assigned(lease["name"], lease["before"])], []))
    except Failed as failed:
        remedy = f"Failovers may be slow until you run: cluster config set {lease['name']}={lease['before']}"
        raise Failed(failed.status, f"The lease was not reverted. {failed.message} {remedy}", failed.code) from failed
    _await_short_lease(run, state["node"])


def _await_short_lease(run: Run, node: str) -> None:
    """Wait until failures are detected as fast as before. Each node first lets its long leases run out."""

    def poll() -> Outcome:
        slow_nodes = run.call(api.upkeep.restart(node, _NO_PROCESS)).get("long_leases")
        if not slow_nodes:
            return Outcome(WaitState.DONE)
        return Outcome(WaitState.PENDING, f"failovers are slow until the long lease of {joined(slow_nodes)} has ended")

    with contextlib.suppress(Failed):
        run.wait(poll, SHORTENING_S)


def _await_return(run: Run, node: str) -> None:
    """Wait for a restart that may have begun, because a shorter lease would cost the node its groups."""

    def poll() -> Outcome:
        is_back = _is_member(run.call(api.upkeep.restart(node, _NO_PROCESS)))
        return Outcome(WaitState.DONE if is_back else WaitState.PENDING)

    run.sleep(REQUEST_EXPIRY_S)
    run.wait(poll, RETURN_S)
    run.save(may_be_away=False)


def _is_member(reply: Mapping[str, Any]) -> bool:
    return bool(reply.get("incarnation") and reply["certain"])


def _require_ready(cluster: Cluster, node: str) -> Mapping[str, Any]:
    reply = _request_restart(cluster, node, "")
    if "silent" in reply or not reply["incarnation"]:
        raise Failed(
            Win32.INVALID_STATE, f"{node} cannot restart: {reply.get('silent', 'it is not up')}.", "node-is-down"
        )
    return reply


def _request_restart(cluster: Cluster, node: str, process: str) -> dict[str, Any]:
    reply: dict[str, Any] = {**cluster.call(api.upkeep.restart(node, process))}
    if reply.get("never"):
        problem = f"The resources of {node} cannot keep running during a restart: {reply['never']}."
        remedy = f"Use 'cluster node drain {node} --wait', and then 'systemctl restart clussvc' there."
        raise Failed(Win32.INVALID_STATE, f"{problem}\n{remedy}", "not-in-place")
    return reply


def _lease_setting(before: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the property that lengthens the lease with both its values, or None if the lease is long enough."""
    if before["profile"] == "auto":
        # Unlike a change of the profile, this keeps what the nodes have measured.
        minimum_ms = before["minimum_lease_ms"]
        return {"name": "MinimumLease", "during": max(minimum_ms, LONG_LEASE_MS), "before": minimum_ms}
    if before["lease_ms"] >= LONG_LEASE_MS:
        return None
    return {"name": "TimingProfile", "during": LONG_LEASE_PROFILE, "before": before["profile"]}


KINDS: Final = (Kind(api.node.restart_service, plan, [Step(lengthen_lease), Step(restart_service)], restore_lease),)
