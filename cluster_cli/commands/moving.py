"""Moves and drains: choosing targets that are ready, and waiting until the groups are online there."""

from __future__ import annotations

import math
import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from cluster_cli.commands import common
from cluster_cli.session import Session, WaitState

ROUND_S: Final = 3.0
"""How often a wait looks whether a group is failing over. Such a group is Pending most of the time, not Failed."""
ASSIGNMENTS_MAX: Final = 2
"""Each assignment raises a group's epoch. This many are the move itself and one failover."""


def ready_target(session: Session, group: str) -> str | None:
    """Return the node for a move that names none, or None if all nodes are ready and the coordinator can choose."""
    return (session.call(api.node.best_target(group)) or None) if session.has_impact else None


def drain_plan(session: Session, node: str) -> Mapping[str, Any]:
    """Check the other nodes for the node's groups; see ``Node.drain_plan``. An earlier release checks nothing."""
    if session.has_impact:
        plan: Mapping[str, Any] = session.call(api.node.drain_plan(node))
        return plan
    stay = session.call(api.node.stuck(node))
    groups = (one for row in session.call(api.group.status(None, node)) for one in row["instances"] or (row,))
    moving = [one["name"] for one in groups if one["wanted"] and not one["instance_of"]]
    staying = {one["group"] for one in stay}
    return {"avoid": {}, "stay": stay, "moves": [name for name in moving if name not in staying], "unchecked": []}


def wait_until_online(session: Session, groups: Sequence[str], limit_s: float | None) -> tuple[WaitState, str]:
    """Wait until moved groups are online. The wait fails if one stays failed or keeps failing over."""
    until_s = math.inf if limit_s is None else time.monotonic() + limit_s
    about = groups if groups[1:] else groups[0]
    first_epochs: dict[str, int] = {}
    while True:
        round_ends_s = min(until_s, time.monotonic() + ROUND_S)
        progress, reason = common.wait_for_outcome(
            session, "group move", about, max(0.0, round_ends_s - time.monotonic())
        )
        # A wait ends early only if its result is final. At the end of a round, a restart may be about to follow.
        if progress is WaitState.DONE or not round_ends_s <= time.monotonic() < until_s:
            return progress, reason
        for row in rows_of(session, groups):
            if row["epoch"] - first_epochs.setdefault(row["name"], row["epoch"]) > ASSIGNMENTS_MAX:
                return WaitState.FAILED, f"Group '{row['name']}' keeps failing over. {_explain(row)}"


def online_dependents(session: Session, groups: Sequence[str]) -> list[str]:
    """Return the online groups and instances that a stop of these groups can interrupt."""
    rows = session.call(api.group.firm_dependents(list(groups))) if session.has_impact else ()
    return [each["name"] for each in rows if each["state"] == "Online"]


def rows_of(session: Session, groups: Sequence[str]) -> list[Mapping[str, Any]]:
    """Return the status of those groups and instances that still exist."""
    if len(groups) == 1:
        return list(session.call(api.group.status(groups[0])))
    wanted = set(groups)
    every = (one for row in session.call(api.group.status()) for one in (row, *row["instances"]))
    return [one for one in every if one["name"] in wanted]


def misplaced(row: Mapping[str, Any], *, target: str | None = None, source: str | None = None) -> str:
    """Return why a group that has come to rest is not online where it was sent, or an empty string."""
    because = f" ({row['because']})" if row.get("because") else ""
    if target is not None and row["node"] != target:
        return f"Group '{row['name']}' is on {row['node']}, not on {target}{because}. {_explain(row)}"
    if source is not None and row["node"] == source:
        return f"Group '{row['name']}' is on {source} again{because}. {_explain(row)}"
    if row["online"] < row["wanted"]:
        return f"Group '{row['name']}' on {row['node']} is {row['state']}. {_explain(row)}"
    return ""


def _explain(row: Mapping[str, Any]) -> str:
    return f'For the cause, run: cluster explain "{row["name"]}" --last'
