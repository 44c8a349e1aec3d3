"""The in-place (hot) restart of a node's service, with leases lengthened while it lasts.

The node may be the one that runs the operation. Its new process, or the next coordinator, then continues.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed, Outcome, WaitState
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.leftovers import TEMPORARY_CHANGE
from clussvc.api.engine.run import Run
from clussvc.api.support.arguments import assigned
from clussvc.model.properties.constants import LEASE_MS_RANGE
from clussvc.model.user_input.phrases import joined
from clussvc.model.waits import Waits
from clussvc.model.win32 import Win32

USUAL_PROFILE: Final = "wan"
USUAL_LEASE_MS: Final = 6_000
"""The shortest lease with which a node restarts in place."""
START_MS: Final = 5_000
"""The least time that the new process gets for its start."""
START_PER_PROBE: Final = 3
"""It gets this many times what the trial start of the installed program took, which grows with the machine's load."""
LEASE_USED_MS: Final = 700
"""How much of the lease may have passed when the restart begins."""
TIMEOUT_S: Final = 39.0
"""The restart may take this much longer than the lease."""
REQUEST_EXPIRY_S: Final = 3.0
"""How long a node may still act on the last request to restart."""
RETURN_S: Final = 6.0
"""A node that is away for this much longer than the lease has lost it."""
SHORTENING_S: Final = 14.0
"""The long leases run out well within their length plus this time, unless a node has stopped sending heartbeats."""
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
        lease_ms = _needed_lease_ms(before, run.waits())
        run.save(
            node=node,
            process=before["process"],
            incarnation=before["incarnation"],
            lease=_lease_setting(before, lease_ms),
            lease_ms=lease_ms,
        )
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

    timeout_s = _lease_s(run) + TIMEOUT_S
    state, reason = run.wait(poll, timeout_s)
    if state is not WaitState.DONE:
        message = f"The restart of {node} timed out after {timeout_s:.0f} s: {reason.rstrip('.')}."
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
        run.wait(poll, _lease_s(run) + SHORTENING_S)


def _await_return(run: Run, node: str) -> None:
    """Wait for a restart that may have begun, because a shorter lease would cost the node its groups."""

    def poll() -> Outcome:
        is_back = _is_member(run.call(api.upkeep.restart(node, _NO_PROCESS)))
        return Outcome(WaitState.DONE if is_back else WaitState.PENDING)

    run.sleep(REQUEST_EXPIRY_S)
    run.wait(poll, _lease_s(run) + RETURN_S)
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


def _needed_lease_ms(before: Mapping[str, Any], waits: Waits) -> int:
    """Return a lease in whole seconds that outlasts the start of the service, and a tolerated pause during it."""
    start_ms = max(START_MS, START_PER_PROBE * before.get("probe_ms", 0))
    needed_ms = waits.outlasting_ms(LEASE_USED_MS + start_ms)
    return min(1_000 * math.ceil(needed_ms / 1_000), LEASE_MS_RANGE[1])


def _lease_s(run: Run) -> float:
    """Return the lease during the restart. An operation that release 0.5.0 has begun has not recorded it."""
    return float(run.state.get("lease_ms", USUAL_LEASE_MS)) / 1_000


def _lease_setting(before: Mapping[str, Any], lease_ms: int) -> dict[str, Any] | None:
    """Return the property that lengthens the lease with both its values, or None if the lease is long enough."""
    if before["profile"] == "auto":
        # Unlike a change of the profile, this keeps what the nodes have measured.
        minimum_ms = before["minimum_lease_ms"]
        return {"name": "MinimumLease", "during": max(minimum_ms, lease_ms), "before": minimum_ms}
    if before["lease_ms"] >= lease_ms:
        return None
    profile = USUAL_PROFILE if lease_ms == USUAL_LEASE_MS else f"{lease_ms}ms"
    return {"name": "TimingProfile", "during": profile, "before": before["profile"]}


KINDS: Final = (
    Kind(
        api.node.restart_service,
        plan,
        [
            Step(lengthen_lease, label="prepare the restart", on_node=True),
            Step(restart_service, label="restart the cluster service", on_node=True),
        ],
        restore_lease,
    ),
)
