"""Translation of VRRP priorities to preferred owners and failback. A file usually has only one node's priority."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence

from cluster_cli.keepalived.plan import Election, Plan, PlannedGroup


def rank_by_state(plan: Plan, own: str, nodes: Sequence[str]) -> None:
    """Prefer the node of the file where its state is MASTER. Otherwise, report that the ranking is unknown."""
    for group in plan.groups:
        if (election := group.election) is None:
            continue
        _set_failback(group, election)
        source = f"The file describes only {own}" if own else "The file describes only one node"
        plan.note(f"{source} (see /node). All nodes get its addresses, interface names and scripts.")
        if own and election.is_master:
            group.preferred = [own]
        elif election.preempts:
            unknown = "which node it comes from" if election.is_master else "which node has the highest priority"
            remedy = f"cluster group {shlex.quote(group.name)} /setowners:{','.join(['NODE'] * max(len(nodes), 2))}"
            plan.report(group.where, f"the file does not show {unknown}; list the nodes by priority with: {remedy}")


def rank_by_priority(plan: Plan, own: str, plans: Mapping[str, Plan]) -> None:
    """Rank the nodes of a file with ``@node`` conditions, given its translation for each node."""
    elections: dict[str, dict[str, Election]] = {group.name: {} for group in plan.groups}
    ours = {group.name: group for group in plan.groups}
    for node, other in plans.items():
        plan.untranslated += [each for each in other.untranslated if each not in plan.untranslated]
        theirs = {group.name: group for group in other.groups}
        for name, group in (theirs | ours).items():
            if name not in ours or name not in theirs or _settings(ours[name]) != _settings(theirs[name]):
                plan.report(group.where, f"{name} differs on {node}; all nodes get the configuration of {own}")
            if name in ours and name in theirs and (election := theirs[name].election):
                elections[name][node] = election
    for group in plan.groups:
        ranked = sorted(elections[group.name].items(), key=lambda each: -each[1].priority)
        if ranked and ranked[0][1].priority != ranked[-1][1].priority:
            group.preferred = [node for node, _ in ranked]
            _set_failback(group, ranked[0][1])


def _settings(group: PlannedGroup) -> object:
    """Return what must be equal on all nodes. The priority that a notify script receives need not be."""
    priority = re.compile(r"( INSTANCE .+ [A-Z]+) \d+$")
    values = [{name: priority.sub(r"\1", text) for name, text in each.private.items()} for each in group.resources]
    return group.common, values


def _set_failback(group: PlannedGroup, election: Election) -> None:
    group.common["FailoverOrder"] = "best"
    if election.preempts:
        group.common |= {"AutoFailbackType": "1", "FailbackDelay": str(election.delay_s)}
