"""``cluster node /restart``: long leases, the restart, and the leases as they were."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import parse

LONG: Final = "wan"
LIMIT_S: Final = 45.0
ASK_EVERY_S: Final = 0.3
INVALID_STATE: Final = 5023


def restart(name: str, session: Session) -> Screen:
    """Returns when it is known whether the resources have run on."""
    before = _ask(name, "", session)
    if "silent" in before or not before["incarnation"]:
        raise Failed(INVALID_STATE, f"{name} cannot restart: {before.get('silent', 'it is not up')}.", "node-is-down")
    if session.whatif:
        return common.done(f"The service of {name} can restart while its resources run on. Nothing was changed.")
    session.progress(f"Restarting the cluster service on node '{name}'...\n")
    session.reason = session.reason or f"the service of {name} restarts"
    try:
        _use_profile(LONG, session)
        after = _await(name, before["process"], session)
    finally:
        try:
            _use_profile(before["profile"], session)
        except (CommandRefused, ClusterError):
            session.remark(f"Failovers may be slow until you say: cluster /prop TimingProfile={before['profile']}")
    if after["incarnation"] != before["incarnation"]:
        message = f"The lease of {name} ended before its service was back, so its groups were started anew."
        raise Failed(5038, message, "restart-too-slow")
    return common.done(f"The cluster service on node '{name}' has restarted; its resources ran on.")


def _ask(name: str, process: str, session: Session) -> Mapping[str, Any]:
    said: Mapping[str, Any] = session.call("Upkeep", "restart", name, process)
    if said.get("never"):
        way = f"Use 'cluster node {name} /pause /drain /wait', and then 'systemctl restart clussvc' there."
        raise Failed(INVALID_STATE, f"The resources of {name} cannot run on: {said['never']}.\n{way}", "not-in-place")
    return said


def _await(name: str, process: str, session: Session) -> Mapping[str, Any]:
    until_s, why = time.monotonic() + LIMIT_S, ""
    while time.monotonic() < until_s:
        try:
            said = _ask(name, process, session)
        except ClusterError as error:
            said = {"silent": error.message}
        if said.get("incarnation") and said["process"] != process and said["certain"]:
            return said
        why = said.get("silent") or said["waits"] or "it is not admitted"
        time.sleep(ASK_EVERY_S)
    raise Failed(1460, f"The restart of {name} was given up after {LIMIT_S:.0f} s: {why.rstrip('.')}.", "not-restarted")


def _use_profile(profile: str, session: Session) -> None:
    common.properties(parse(("/prop", f"TimingProfile={profile}")), session, "cluster")
