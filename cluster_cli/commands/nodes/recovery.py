"""Confirmations and waits of the special starts, and of the quorum repair under ``fixquorum``."""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed, Session, WaitState, report_of
from cluster_cli.commands import common

REPAIR_S: Final = 300.0
"""How long a repair waits by default. The other nodes are declared down only after the longest possible lease."""
LEASE_MARGIN_S: Final = 0.5
NOT_READY: Final = "no-configuration"
"""The error of a service that has not read a configuration from its log yet."""
_NO_SERVICE: Final = ("service-not-running", "connection-lost", "cannot-connect")


def loses_quorum(session: Session) -> bool:
    """Return whether the node has no quorum once its present lease, which may be from dead nodes, has expired."""

    def poll() -> WaitState:
        return WaitState.PENDING if session.call(api.cluster.status())["holds_quorum"] else WaitState.DONE

    lease_s = session.call(api.cluster.status())["lease_ms"] / 1000
    return session.wait(poll, lease_s + LEASE_MARGIN_S) is WaitState.DONE


def membership(session: Session) -> tuple[WaitState, str]:
    """Poll whether the service has started and its node is a member."""
    try:
        local = session.call(api.node.local())
    except (ClusterError, CommandRefused) as problem:
        if report_of(problem).code not in (*_NO_SERVICE, NOT_READY):
            raise
        return WaitState.PENDING, "The cluster service does not answer yet."
    finally:
        session.close()  # The notes of this answer would be outdated when the command ends.
    is_up = local["state"] in ("Up", "Paused")
    return (WaitState.DONE if is_up else WaitState.PENDING), f"Node '{local['name']}' is {local['state']}."


def force_for_repair(session: Session, node: str) -> None:
    """Force quorum on a node that was started with fixquorum, and wait until its quorum can be changed."""
    try:
        session.call(api.cluster.force_quorum(node))
    except ClusterError as problem:
        # The service may stop before its answer has left.
        if problem.code not in _NO_SERVICE:
            raise
    session.progress(f"Forcing quorum on '{node}', and waiting until the leases of the other nodes have expired...")
    # The change itself is still to be sent, so even --no-wait has to wait here.
    limit_s = session.timeout_s or REPAIR_S
    progress, reason = common.poll_for_outcome(session, lambda: _others_down(session), limit_s)
    if progress is not WaitState.DONE:
        message = f"{reason} The new quorum was not set. See 'cluster status', then repeat this command."
        raise CommandFailed(STATUS_PENDING, message, "not-up")


def _others_down(session: Session) -> tuple[WaitState, str]:
    progress, reason = membership(session)
    if progress is not WaitState.DONE:
        return progress, reason
    for node in session.call(api.node.status()):
        if node["state"] in ("Up", "Paused", "Unknown") and not node["voter"]:
            return WaitState.PENDING, f"Quorum is forced, but {node['name']} has not been declared down yet."
    return WaitState.DONE, ""
