"""Moves and drains: choosing targets that are ready, and waiting until the groups are online there."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from clussvc import api
from clussvc.operations import waits
from clussvc.operations.cluster import Cluster, Outcome
from cluster_cli.commands import common
from cluster_cli.session import Session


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


def wait_until_online(session: Session, groups: Sequence[str], limit_s: float | None) -> Outcome:
    """Wait until moved groups are online, on nodes of any release, and show what the wait is for."""

    def wait(_: Cluster, goal: str, names: Sequence[str], round_s: float | None) -> Outcome:
        return Outcome(*common.wait_for_outcome(session, goal, names if names[1:] else names[0], round_s))

    return waits.wait_until_online(session.cluster, groups, limit_s, wait)


def online_dependents(session: Session, groups: Sequence[str]) -> list[str]:
    """Return the online groups and instances that a stop of these groups can interrupt."""
    return waits.online_dependents(session.cluster, groups) if session.has_impact else []


def misplaced(row: Mapping[str, Any], *, target: str | None = None, source: str | None = None) -> str:
    """Return why a group that has come to rest is not online where it was sent, or an empty string."""
    because = f" ({row['because']})" if row.get("because") else ""
    if target is not None and row["node"] != target:
        return f"Group '{row['name']}' is on {row['node']}, not on {target}{because}. {waits.explain_hint(row)}"
    if source is not None and row["node"] == source:
        return f"Group '{row['name']}' is on {source} again{because}. {waits.explain_hint(row)}"
    if row["online"] < row["wanted"]:
        return f"Group '{row['name']}' on {row['node']} is {row['state']}. {waits.explain_hint(row)}"
    return ""
