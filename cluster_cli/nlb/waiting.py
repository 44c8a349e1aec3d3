"""``nlb drainstop /wait`` and ``nlb delete``, which wait until hosts have stopped."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_CANCELLED, CommandFailed, Session
from cluster_cli.nlb.syntax import NlbInvocation

POLL_INTERVAL_S: Final = 0.4
"""Each poll queries all hosts."""
_NOT_RUNNING: Final = ("stopped", "suspended", "disconnected", "down", "offline", "failed", "spare")


def await_drained(session: Session, name: str, nodes: Sequence[str], deadline_s: float | None) -> list[Any]:
    """Wait until these hosts have stopped. Return those that have not at the deadline, which is a monotonic time."""
    while True:
        (farm,) = session.call(api.nlb.health(name))
        busy = [each for each in farm["hosts"] if each["node"] in nodes and each["state"] not in _NOT_RUNNING]
        if any(each["state"] == "unknown" for each in busy):
            # A host may not answer, but the local host notices when its heartbeats end.
            left = {each["node"] for each in session.call(api.nlb.status(name))["hosts"] if each["state"] == "stopped"}
            busy = [each for each in busy if each["state"] != "unknown" or each["node"] not in left]
        if started := [each["node"] for each in busy if each["desired"] == "started"]:
            message = f"The drainstop of {', '.join(started)} was cancelled by 'nlb start'."
            raise CommandFailed(STATUS_CANCELLED, message, "drain-cancelled")
        if not busy or (deadline_s is not None and time.monotonic() >= deadline_s):
            return busy
        time.sleep(POLL_INTERVAL_S)


def delete(invocation: NlbInvocation, session: Session) -> Screen:
    """Take a farm offline, and delete it. Its group is deleted too if that leaves it empty."""
    whole_group = "all" in invocation.options
    plan = session.call(api.nlb.deletion(invocation.args[0], whole_group))
    session.confirmed = "yes" in invocation.options
    operations.complete(session, api.nlb.stop_and_delete(plan["name"], whole_group))
    return deleted(plan)


def deleted(plan: Mapping[str, Any]) -> Screen:
    """Show what a deletion has removed and kept."""
    group = plan["group"]
    lines = [f"Cluster {plan['cluster_ip']} was deleted, with these resources: {', '.join(plan['resources'])}."]
    if plan["deletes_group"]:
        lines.append(f"The group {group} was deleted.")
    elif plan["kept"]:
        lines.append(f"The group {group} remains, with: {', '.join(plan['kept'])}.")
    return Screen(text="\n".join(lines), data=plan)
