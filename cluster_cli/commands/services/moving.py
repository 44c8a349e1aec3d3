"""Moves and drains: choosing targets that are ready, and waiting until the groups are online there."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Cluster, Outcome
from clussvc.plugin.commands.session import Session, WaitState
from cluster_cli.commands import common


def ready_target(session: Session, group: str) -> str | None:
    """Return the node for a move that names none, or None if all nodes are ready and the coordinator can choose."""
    return session.call(api.node.best_target(group)) or None


def wait_until_online(session: Session, groups: Sequence[str], limit_s: float | None) -> Outcome:
    """Wait until moved groups are online, and show what the wait is for."""

    def wait(_: Cluster, goal: str, names: Sequence[str], round_s: float | None) -> Outcome:
        return Outcome(*common.wait_for_outcome(session, goal, names if names[1:] else names[0], round_s))

    outcome = waits.wait_until_online(session.cluster, groups, limit_s, wait)
    if outcome.state is WaitState.DONE and (crash := common.first_crash(session, groups)):
        return Outcome(WaitState.FAILED, crash)
    return outcome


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
