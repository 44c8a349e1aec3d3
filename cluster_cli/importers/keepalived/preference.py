"""Translation of VRRP priorities to preferred owners and failback. They also decide what a weight does."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address
from itertools import pairwise

from cluster_cli.importers.keepalived.plan import Election, Plan, PlannedGroup


def rank_by_state(plan: Plan, own: str, nodes: Sequence[str]) -> None:
    """Prefer the node of the file where its state is MASTER. Otherwise, report that the ranking is unknown."""
    for group in plan.groups:
        if (election := group.election) is None:
            continue
        _set_failback(group, election)
        _weigh(plan, group, gaps=(), preempts=election.preempts)
        source = f"The file describes only {own}" if own else "The file describes only one node"
        plan.note(f"{source} (see --node). All nodes get its addresses, interface names and scripts.")
        if own and election.is_master:
            group.preferred = [own]
        elif election.preempts:
            unknown = "which node it comes from" if election.is_master else "which node has the highest priority"
            remedy = f"cluster group set-owners {shlex.quote(group.name)} {' '.join(['NODE'] * max(len(nodes), 2))}"
            plan.report(
                group.where,
                f"the file does not show {unknown}; give all nodes' files, or rank the nodes with: {remedy}",
            )


def rank_by_priority(plan: Plan, own: str, plans: Mapping[str, Plan]) -> None:
    """Rank the nodes, given the translation for each. ``plan`` is that for ``own``, which all nodes get."""
    ours = {_identity(group): group for group in plan.groups}
    by_node = {node: {_identity(group): group for group in other.groups} for node, other in plans.items()}
    for other in plans.values():
        plan.untranslated += [each for each in other.untranslated if each not in plan.untranslated]
    for node, theirs in by_node.items():
        for group in (group for key, group in theirs.items() if key not in ours):
            plan.report(group.where, f"{group.name} differs on {node}; it is left out, because {own} does not have it")
    for key, group in ours.items():
        versions = {node: theirs[key] for node, theirs in by_node.items() if key in theirs}
        _drop_differing_interfaces(plan, [group, *versions.values()])
        for node in plans:
            if node not in versions or _settings(versions[node]) != _settings(group):
                plan.report(group.where, f"{group.name} differs on {node}; all nodes get the configuration of {own}")
        _rank(plan, group, versions)


def _identity(group: PlannedGroup) -> object:
    """Return what identifies a group in the files of all nodes. The name of an instance is local to its file."""
    return frozenset(each.private["Address"] for each in group.resources if "Address" in each.private) or group.name


def _drop_differing_interfaces(plan: Plan, versions: Sequence[PlannedGroup]) -> None:
    """Let the subnet select the interface of each address, if the nodes name their interfaces differently."""
    if len({frozenset(each.private.get("Network") for each in group.resources) - {None} for group in versions}) < 2:
        return
    for private in (each.private for each in versions[0].resources):
        has_host_prefix = private.get("SubnetMask") == "32" or private.get("PrefixLength") == "128"
        if has_host_prefix and not any(ip_address(str(private["Address"])) in subnet for subnet in plan.subnets):
            return
    plan.note(f"The interfaces of {versions[0].name} differ between the nodes, so the subnet selects the interface.")
    for group in versions:
        group.resources = [
            replace(each, private={name: value for name, value in each.private.items() if name != "Network"})
            for each in group.resources
        ]


def _rank(plan: Plan, group: PlannedGroup, versions: Mapping[str, PlannedGroup]) -> None:
    elections = {node: each.election for node, each in versions.items() if each.election}
    if not elections:
        return
    # A positive weight counts while its check passes.
    priorities = {
        node: election.priority + sum(max(check.weight, 0) for check in versions[node].weighted)
        for node, election in elections.items()
    }
    ranked = sorted(priorities, key=lambda node: -priorities[node])
    gaps = [priorities[higher] - priorities[lower] for higher, lower in pairwise(ranked)]
    if any(gaps):
        group.preferred = ranked
        _set_failback(group, elections[ranked[0]])
    first = versions[ranked[0]].weighted
    if [each.group for each in first] == [each.group for each in group.weighted]:
        group.weighted = first
    _weigh(plan, group, gaps=gaps, preempts=any(elections[node].preempts for node in ranked[1:] or ranked))


def _weigh(plan: Plan, group: PlannedGroup, *, gaps: Sequence[int], preempts: bool) -> None:
    """State what the weighted checks do. ``gaps`` are the differences between successive priorities, if known."""
    names = ", ".join(each.group for each in group.weighted)
    if names and gaps and sum(abs(each.weight) for each in group.weighted) <= min(gaps):
        del group.common["SoftLocalDependencies"]
        reason = f"the weight does not exceed the difference of the priorities, {min(gaps)}"
        remedy = "To change that, set its SoftLocalDependencies."
        plan.note(f"{group.where}: as in keepalived, {group.name} does not move for {names}: {reason}. {remedy}")
        return
    for each in group.weighted:
        plan.note(f"A weighted check acts only once you start it: cluster group start {shlex.quote(each.group)}")
        effect = f"{group.name} moves whenever {each.group} fails on its node and passes on another"
        if not preempts:
            remedy = "To prevent that, clear its SoftLocalDependencies."
            plan.note(f"{each.where}: with nopreempt, keepalived never moves for a weight; here {effect}. {remedy}")
        elif gaps and abs(each.weight) <= sum(gaps):
            plan.report(each.where, f"the weight {each.weight} alone does not bridge all priorities; here {effect}")
        elif group.weighted[1:]:
            order = f"of {names}, the first that passes on one node and fails on another decides"
            if gaps:
                plan.note(f"{group.where}: weights are not added up; {order}.")
            else:
                plan.report(each.where, f"the weight {each.weight} is not added to the others; {order}")
        elif not gaps:
            condition = f"keepalived does so only if the priorities differ by less than {abs(each.weight)}"
            plan.note(f"{each.where}: {effect}. {condition}; to check that, import the files of all nodes together.")


def _settings(group: PlannedGroup) -> object:
    """Return what must be equal on all nodes. The priority that a notify script receives need not be."""
    priority = re.compile(r"( INSTANCE .+ [A-Z]+) \d+$")
    values = [{name: priority.sub(r"\1", str(text)) for name, text in each.private.items()} for each in group.resources]
    return group.common, sorted(sorted(each.items()) for each in values)


def _set_failback(group: PlannedGroup, election: Election) -> None:
    group.common["FailoverOrder"] = "best"
    if election.preempts:
        group.common |= {"AutoFailbackType": "1", "FailbackDelay": str(election.delay_s)}
