"""``cluster node /restart``: an in-place (hot) restart of the service, with leases lengthened while it lasts."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import parse
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session

LONG_LEASE_PROFILE: Final = "wan"
LONG_LEASE_MS: Final = 6_000
TIMEOUT_S: Final = 45.0
POLL_INTERVAL_S: Final = 0.3
INVALID_STATE: Final = 5023


def restart(name: str, session: Session) -> Screen:
    """Restart the service, and return once it is known whether the resources kept running."""
    before = _request_restart(name, "", session)
    if "silent" in before or not before["incarnation"]:
        raise CommandFailed(
            INVALID_STATE, f"{name} cannot restart: {before.get('silent', 'it is not up')}.", "node-is-down"
        )
    if session.whatif:
        return common.done(f"The service on {name} can restart while its resources keep running. Nothing was changed.")
    session.progress(f"Restarting the cluster service on node '{name}'...\n")
    session.reason = session.reason or f"the service of {name} restarts"
    during, afterwards = _lease_settings(before)
    try:
        _set(during, session)
        after = _await(name, before["process"], session)
    finally:
        try:
            _set(afterwards, session)
        except (CommandRefused, ClusterError):
            session.note(f"Failovers may be slow until you run: cluster /prop {afterwards}")
    if after["incarnation"] != before["incarnation"]:
        message = f"The lease of {name} expired before its service was back, so its groups were restarted."
        raise CommandFailed(5038, message, "restart-too-slow")
    return common.done(f"The cluster service on node '{name}' has restarted; its resources kept running.")


def _request_restart(name: str, process: str, session: Session) -> Mapping[str, Any]:
    reply: Mapping[str, Any] = session.call(api.upkeep.restart(name, process))
    if reply.get("never"):
        remedy = f"Use 'cluster node {name} /pause /drain /wait', and then 'systemctl restart clussvc' there."
        raise CommandFailed(
            INVALID_STATE,
            f"The resources of {name} cannot keep running during a restart: {reply['never']}.\n{remedy}",
            "not-in-place",
        )
    return reply


def _await(name: str, process: str, session: Session) -> Mapping[str, Any]:
    until_s, reason = time.monotonic() + TIMEOUT_S, ""
    while time.monotonic() < until_s:
        try:
            reply = _request_restart(name, process, session)
        except ClusterError as error:
            reply = {"silent": error.message}
        if reply.get("incarnation") and reply["process"] != process and reply["certain"]:
            return reply
        reason = reply.get("silent") or reply["waits"] or "it has not rejoined"
        time.sleep(POLL_INTERVAL_S)
    raise CommandFailed(
        1460, f"The restart of {name} timed out after {TIMEOUT_S:.0f} s: {reason.rstrip('.')}.", "not-restarted"
    )


def _lease_settings(before: Mapping[str, Any]) -> tuple[str, str]:
    """Return the assignments that lengthen the lease and that restore it. Both are empty if it is long enough."""
    if before["profile"] == "auto":
        # Unlike a change of the profile, this keeps what the nodes have measured.
        minimum_ms = before["minimum_lease_ms"]
        return f"MinimumLease={max(minimum_ms, LONG_LEASE_MS)}", f"MinimumLease={minimum_ms}"
    # Nodes of earlier releases do not report the lease.
    if before.get("lease_ms", 0) >= LONG_LEASE_MS:
        return "", ""
    return f"TimingProfile={LONG_LEASE_PROFILE}", f"TimingProfile={before['profile']}"


def _set(assignment: str, session: Session) -> None:
    if assignment:
        common.properties(parse(("/prop", assignment)), session, "cluster")
