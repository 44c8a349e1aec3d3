"""The first promotion of a clone, and the first one after Pacemaker has run it.

Stored scores may then predate a failover. Most agents compute new ones when they start. pgsqlms does not: it gives a
score to the first directory that was shut down as a primary, however old, and to none after Pacemaker's demotion. Its
election covers only the instances that are already active. So the cluster compares all its data directories.
"""

from __future__ import annotations

from clussvc.model.resources.clone_state import CloneState, Role, pacemaker_attribute
from clussvc.model.resources.node_attributes import SCORE_PREFIX
from clussvc.plugin.sdk.sockets.service_link import ServiceLink
from clussvc.system.host import pacemaker


def expire_score(link: ServiceLink, clone: str, instance: str, *, adopted: bool) -> None:
    """Delete this node's score if Pacemaker has run since the last start. A running service's probe has renewed it."""
    where, changed = ("", "forever", pacemaker_attribute(clone)), str(pacemaker.last_change_s())
    if changed != "0" and changed != link.request("get", *where):
        if not adopted:
            set_candidate(link, instance, is_candidate=False)
        link.request("set", *where, changed, "")


def set_candidate(link: ServiceLink, instance: str, *, is_candidate: bool) -> None:
    """Replace this node's score with 1, or delete it."""
    name = SCORE_PREFIX + instance
    link.request("delete", "", "reboot", name)
    link.request(*(("set", "", "forever", name, "1", "") if is_candidate else ("delete", "", "forever", name)))


def newest_nodes(state: CloneState, instances: int) -> list[int] | str:
    """Return the nodes with the newest data, or why they are unknown."""
    active = state.having(*Role)
    if len(active) < instances:
        return f"only {len(active)} of {instances} instances have started, and another one may have newer data"
    ranks = {}
    for node in active:
        position = state.members[node].position
        if position is None or position.promotion != state.latest_promotion:
            return f"the WAL position on {state.names[node]} is unknown until its instance is restarted"
        # A primary is ahead of the standbys on its timeline, even if it crashed long after its last checkpoint.
        ranks[node] = position.timeline, position.is_primary, 0 if position.is_primary else position.lsn
    newest = [node for node in active if ranks[node] == max(ranks.values())]
    if newest[1:] and ranks[newest[0]][1]:
        return f"{' and '.join(state.names[node] for node in newest)} were primaries on the same timeline"
    return newest
