"""Merging of colocated resources into groups.

A group moves and waits as a whole, whereas a colocation has a direction: the provider runs even if its dependent
cannot. Colocated resources are therefore merged only if they have the same requirements. The remaining colocations
become dependencies between groups.
"""

from __future__ import annotations

import itertools
from collections import defaultdict

from cluster_cli.importers.pacemaker.cib import INFINITY
from cluster_cli.importers.pacemaker.constraints import Constraints
from cluster_cli.importers.pacemaker.plan import ImportedResource, ImportPlan, reachable

_Edges = defaultdict[ImportedResource, list[ImportedResource]]


def form_groups(plan: ImportPlan, constraints: Constraints) -> None:
    """Disable what cannot run, merge groups, and report the requirements that now bind more resources than before."""
    providers: _Edges = defaultdict(list)
    for resource in plan.resources:
        providers[resource] += filter(None, (resource.previous, resource.replica))
    for each in constraints.together:
        providers[each.dependent[0]] += each.provider
    _disable_dependents(plan, constraints, providers)
    required = _requirements(plan, constraints, providers)
    _check_independent_providers(plan, providers)
    inseparable = _inseparable(plan, constraints, providers)
    for each in constraints.colocations:
        dependent, provider = each.dependent[0], each.provider[0]
        group, other = plan.group_of(provider), plan.group_of(dependent)
        if group is other or group.instances != other.instances or group.parallel:
            continue
        if each.score == INFINITY:
            same = all(required[one] <= required[provider] for one in other.resources)
            if same or dependent in inseparable:
                plan.merge(group, other)
        elif each.score > 0 and provider.replica:
            # With a mere preference, a database's address would not follow a switchover of the primary.
            plan.merge(group, other)
            plan.report(
                each.source, f"{dependent.name} always runs with the primary in clussvc, and stops if there is none"
            )
    for group in plan.groups:
        everything = set().union(*(required[each] for each in group.resources))
        if affected := [each for each in group.resources if each.enabled and required[each] != everything]:
            added = ", ".join(sorted(set().union(*(everything - required[each] for each in affected))))
            names = ", ".join(each.name for each in affected)
            problem = f"a requirement of some members ({added}) also applies to {names} in clussvc"
            plan.report(f"group {group.name}", f"{problem}; split the group if that is not acceptable")
        for leader in (each for each in group.resources if each.replica):
            for member in (each for each in group.resources if leader not in reachable(each, providers.__getitem__)):
                plan.note(member.name, f"it shares a group with {leader.name}, so it needs a promotable replica")


def _disable_dependents(plan: ImportPlan, constraints: Constraints, providers: _Edges) -> None:
    """Disable the resources that Pacemaker keeps stopped because they require a stopped one."""
    dependents: _Edges = defaultdict(list)
    ordered = [(each.then[0], each.first) for each in constraints.orders if each.mandatory]
    for resource, needed in (*providers.items(), *ordered):
        for each in needed:
            dependents[each].append(resource)
    for stopped in [each for each in plan.resources if not each.enabled]:
        for each in reachable(stopped, dependents.__getitem__):
            if each.enabled:
                each.disable()
                plan.note(each.name, f"disabled, because it requires {stopped.name}; enable them together")


def _requirements(plan: ImportPlan, constraints: Constraints, providers: _Edges) -> dict[ImportedResource, set[str]]:
    """Return what each resource needs in order to run, apart from the resources that could share its group."""
    neighbours: _Edges = defaultdict(list)
    for resource, needed in providers.items():
        for each in needed:
            group, other = plan.group_of(resource), plan.group_of(each)
            if group is other or not (group.parallel or other.parallel):
                neighbours[resource].append(each)
                neighbours[each].append(resource)

    def is_near(resource: ImportedResource, other: ImportedResource) -> bool:
        return any(other in (each, each.replica) for each in reachable(resource, neighbours.__getitem__))

    own = {each: {*(f"not on {node}" for node in each.banned), *each.conditions} for each in plan.resources}
    inherits = {each: [*providers[each]] for each in plan.resources}
    for group in plan.groups:
        if any(each.uses for each in group.resources):
            own[group.resources[0]].add(f"capacity for {group.name}")
    for colocation in constraints.colocations:
        dependent, name = colocation.dependent[0], plan.group_of(colocation.provider[0]).name
        if colocation.score == -INFINITY:
            own[dependent].add(f"not with {name}")
        elif colocation.score == INFINITY and not is_near(dependent, colocation.provider[0]):
            own[dependent] |= {f"with {name}", f"after {name}"}
    for order in (each for each in constraints.orders if each.mandatory):
        if is_near(order.then[0], order.first[0]):
            inherits[order.then[0]] += order.first
        else:
            own[order.then[0]].add(f"after {plan.group_of(order.first[0]).name}")
    return {each: set().union(*(own[one] for one in reachable(each, inherits.__getitem__))) for each in own}


def _check_independent_providers(plan: ImportPlan, providers: _Edges) -> None:
    """Report providers of one dependent that are kept together here, but that Pacemaker may separate."""

    def bases(resource: ImportedResource) -> set[ImportedResource]:
        return {*reachable(resource, providers.__getitem__)}

    def movable(resource: ImportedResource) -> set[ImportedResource]:
        return {each for each in bases(resource) if not plan.group_of(each).parallel}

    def banned(resource: ImportedResource) -> set[str]:
        return {node for each in bases(resource) for node in each.banned}

    def scores(resource: ImportedResource) -> set[tuple[str, int]]:
        return {(node, score) for each in bases(resource) for node, score in each.scores.items() if score > 0}

    for dependent in (each for each in plan.resources if each.enabled and not plan.group_of(each).parallel):
        for one, other in itertools.permutations(providers[dependent], 2):
            differ = banned(other) != banned(one) or scores(other) != scores(one)
            differ = differ or not _is_placed_between(plan, dependent, one, other)
            restricts = differ if movable(other) else banned(other) - banned(one) - dependent.banned
            if movable(one) and restricts and movable(one).isdisjoint(movable(other)):
                problem = f"{one.name} is placed with {other.name} in clussvc, whereas Pacemaker may separate them"
                plan.report(dependent.name, f"{problem} and stop {dependent.name}; colocate them too")
                break


def _is_placed_between(plan: ImportPlan, dependent: ImportedResource, *providers: ImportedResource) -> bool:
    """Return whether all are plain primitives, and a provider is listed after the dependent.

    Pacemaker then knows the dependent's node when it places that provider.
    """
    if any(each.replica or len(plan.group_of(each).resources) > 1 for each in (dependent, *providers)):
        return False
    return plan.resources.index(dependent) < max(map(plan.resources.index, providers))


def _inseparable(plan: ImportPlan, constraints: Constraints, providers: _Edges) -> set[ImportedResource]:
    """Return the dependents that must share a group with their providers.

    Only a common group keeps two independent providers on one node, or takes a provider to the best replica.
    """
    found = set()
    for dependent in {each.dependent[0] for each in constraints.together}:
        bases = reachable(dependent, providers.__getitem__)
        direct = [each for each in providers[dependent] if not plan.group_of(each).parallel]
        roots = [
            {one for one in reachable(each, providers.__getitem__) if not plan.group_of(one).parallel}
            for each in direct
        ]
        if dependent.replica or any(one.isdisjoint(other) for one, other in itertools.combinations(roots, 2)):
            found.update(bases)
    return found
