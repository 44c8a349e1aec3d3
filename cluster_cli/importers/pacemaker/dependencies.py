"""Translation of colocations and orders to dependencies and anti-affinity, once the groups are formed."""

from __future__ import annotations

import itertools
from collections import Counter
from typing import Final

from cluster_cli.importers.pacemaker.cib import INFINITY
from cluster_cli.importers.pacemaker.constraints import Colocation, Constraints, Order
from cluster_cli.importers.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan, reachable

FIRM_LOCAL, FIRM = "FirmLocalDependencies", "FirmDependencies"
SOFT_LOCAL, SOFT = "SoftLocalDependencies", "SoftDependencies"
_SOFT_CLASSES: Final = "AntiAffinityClassNames"


def translate_dependencies(plan: ImportPlan, constraints: Constraints) -> None:
    """Translate the strongest constraints first, so that a cycle costs the weakest."""
    links = _Links(plan, constraints)
    for each in constraints.together:
        links.colocate(each)
    for order in sorted(constraints.orders, key=lambda each: not each.mandatory):
        links.order(order)
    for each in constraints.colocations:
        if each.score < 0:
            links.separate(each)
        elif each.score < INFINITY:
            links.colocate(each)
    for order in constraints.stop_orders:
        links.check_stop_order(order)
    for order in constraints.handovers:
        links.check_handover(order)
    for resource in plan.resources:
        group = plan.group_of(resource)
        for condition in resource.conditions:
            group.append("NodeConditions", condition)
        if resource.follows:
            group.settings["FailoverFollows"] = plan.group_of(resource.follows).name
    _check_local_providers(plan)
    _close_optional_orders(plan)


def _check_local_providers(plan: ImportPlan) -> None:
    """Tie each Leadership to replicas that have constraints, and report providers that may not meet."""
    groups = {each.name: each for each in plan.groups}

    def bases(name: str) -> set[str]:
        local = reachable(name, lambda each: groups[each].lists.get(FIRM_LOCAL, ()))
        return {each for each in local if not groups[each].parallel}

    for group in plan.groups:
        for replicas in (plan.group_of(each.replica) for each in group.resources if each.replica):
            if replicas.lists:
                # This also makes a promotion wait for the providers of the replicas.
                group.append(FIRM_LOCAL, replicas.name)
        for one, other in itertools.combinations(group.lists.get(FIRM_LOCAL, ()), 2):
            if bases(one) and bases(other) and bases(one).isdisjoint(bases(other)):
                plan.report(f"group {group.name}", f"nothing keeps {one} and {other} on one node; colocate them too")


def _close_optional_orders(plan: ImportPlan) -> None:
    """Add the indirect soft dependencies. In Pacemaker, A then B then C orders A and C even while B keeps running."""
    groups = {each.name: each for each in plan.groups}

    def providers(name: str, *kinds: str) -> list[str]:
        return reachable(name, lambda each: (one for kind in kinds for one in groups[each].lists.get(kind, ())))

    for name, group in groups.items():
        firm = providers(name, FIRM, FIRM_LOCAL)
        covered = {*firm, *(one for each in group.lists.get(SOFT, ()) for one in providers(each, FIRM, FIRM_LOCAL))}
        for other in providers(name, FIRM, FIRM_LOCAL, SOFT):
            if other not in covered:
                group.append(SOFT, other)


class _Links:
    def __init__(self, plan: ImportPlan, constraints: Constraints) -> None:
        self._plan, self._constraints = plan, constraints
        self._providers = {
            group: [plan.group_of(each.replica) for each in group.resources if each.replica] for group in plan.groups
        }
        self._ordered = {self._groups(each.then, each.first) for each in constraints.orders if each.mandatory}
        self._colocated = {self._groups(each.dependent, each.provider) for each in constraints.together}
        self._classes: Counter[str] = Counter()

    def _groups(
        self, one: list[ImportedResource], other: list[ImportedResource]
    ) -> tuple[ImportedGroup, ImportedGroup]:
        return self._plan.group_of(one[0]), self._plan.group_of(other[0])

    def _depend(self, source: str, group: ImportedGroup, needed: list[ImportedResource], kind: str) -> bool:
        """Add a dependency between groups, or report that it would close a cycle."""
        provider = self._plan.group_of(needed[0])
        if group in reachable(provider, self._providers.__getitem__):
            problem = f"{group.name} cannot depend on {provider.name}, which already depends on it and so starts later"
            remedy = f"let {group.name} start without {provider.name}"
            if any(":IPaddr" in each.private.get("Agent", "") for each in needed):
                remedy += " (for a server that binds to the address, set net.ipv4.ip_nonlocal_bind=1)"
            self._plan.report(source, f"{problem}; {remedy}")
            return False
        self._providers[group].append(provider)
        implied = {FIRM: [FIRM_LOCAL], SOFT: [FIRM_LOCAL, FIRM], SOFT_LOCAL: [FIRM_LOCAL]}.get(kind, [])
        if not any(provider.name in group.lists.get(each, ()) for each in implied):
            group.append(kind, provider.name)
        if not all(any(one.depends_on(each) for one in needed) for each in provider.resources):
            self._plan.note(source, f"{group.name} depends on the whole group {provider.name} in clussvc")
        return True

    def colocate(self, colocation: Colocation) -> None:
        """Translate a colocation with a positive score."""
        source, (group, provider) = colocation.source, self._groups(colocation.dependent, colocation.provider)
        kind = FIRM_LOCAL if colocation.score == INFINITY else SOFT_LOCAL
        if group is provider or not self._depend(source, group, colocation.provider, kind) or kind == SOFT_LOCAL:
            return
        if (group, provider) not in self._ordered:
            self._plan.note(source, f"{group.name} also starts after {provider.name} and stops before it")
        if provider.parallel and any(each.uses for each in group.resources):
            self._plan.report(source, f"a running {provider.name} does not move to a node with room for {group.name}")
        if not provider.parallel:
            moves = f"{provider.name} moves if {group.name} is not allowed or has no room on its node"
            self._plan.note(source, f"{group.name} is a separate group: {moves}, but not if it fails")

    def separate(self, colocation: Colocation) -> None:
        """Translate a colocation with a negative score to an anti-affinity class of two groups."""
        source, groups = colocation.source, self._groups(colocation.dependent, colocation.provider)
        if groups[0] is groups[1]:
            self._plan.report(source, f"the resources that it separates are both in the group {groups[0].name}")
            return
        if groups[0] in reachable(groups[1], self._providers.__getitem__):
            self._plan.report(source, f"{groups[0].name} does not yield to {groups[1].name}, which depends on it")
        if colocation.score == -INFINITY and any(each.replica in groups[0].resources for each in self._plan.resources):
            self._plan.report(source, f"{groups[1].name} may displace the primary of {groups[0].name}, not a standby")
        self._classes[source] += 1
        name = source.split()[-1] + (f"#{self._classes[source]}" if self._classes[source] > 1 else "")
        for group in groups:
            group.append("StrictAntiAffinity" if colocation.score == -INFINITY else _SOFT_CLASSES, name)

    def order(self, order: Order) -> None:
        """Translate an order of two starts."""
        plan, (group, provider) = self._plan, self._groups(order.then, order.first)
        if group is provider:
            self._order_within_group(order)
            return
        if order.then[0].replica in order.first:
            return  # A replica is always started before it is promoted.
        later, earlier = (plan.group_of(each[0].replica or each[0]) for each in (order.then, order.first))
        interleaved = later.interleave and earlier.parallel and not order.any_instance
        kind = SOFT if not order.mandatory else FIRM_LOCAL if interleaved else FIRM
        if not self._depend(order.source, group, order.first, kind) or not order.mandatory:
            return
        if not order.symmetrical:
            plan.report(order.source, f"symmetrical=false: {group.name} also stops when {provider.name} stops")
        may_miss = not provider.parallel or plan.has_spares(provider) or plan.has_spares(later)
        if interleaved and may_miss and (group, provider) not in self._colocated:
            problem = f"{group.name} is placed with {provider.name} in clussvc, whereas Pacemaker may leave it stopped"
            plan.report(order.source, f"{problem} on another node; colocate them or turn off interleave")
        if provider.parallel and not (interleaved or order.any_instance):
            group.append(SOFT, provider.name)  # It needs one instance, but waits for all that are starting.

    def _order_within_group(self, order: Order) -> None:
        """Make the resources that start first in ``then`` depend on those that start last in ``first``."""
        ends = [one for one in order.first if not any(one in each.needs for each in order.first)]
        starts = [one for one in order.then if not any(each in order.then for each in one.needs)]
        if any(end.depends_on(start) for end in ends for start in starts):
            self._plan.report(order.source, "it would create a dependency cycle; remove one of the orders")
            return
        for end, start in itertools.product(ends, starts):
            if start.enabled and not end.enabled:
                self._plan.report(order.source, f"{end.name} is disabled; add the dependency when you enable it")
            elif not start.depends_on(end):
                start.needs.append(end)
                if not (order.mandatory and order.symmetrical):
                    self._plan.note(order.source, f"{start.name} also stops and restarts with {end.name}")

    def check_stop_order(self, order: Order) -> None:
        """Report a one-way order of stops, unless a dependency already gives that order."""
        first, then = order.first[0], order.then[-1]
        group, provider = self._groups(order.first, order.then)
        if first.depends_on(then) or any(provider.name in group.lists.get(each, ()) for each in (FIRM, FIRM_LOCAL)):
            return
        action = f"{first.replica.name} is demoted" if first.replica else f"{first.name} has stopped"
        problem = (
            f"{then.name} may stop before {action}, because the stop order is the reverse of the start order in clussvc"
        )
        self._plan.report(order.source, f"{problem}; make sure that nothing needs {then.name} in the meantime")

    def check_handover(self, order: Order) -> None:
        """Report "stop after the other's start", unless the stop is a move that restores soft anti-affinity."""
        groups = self._groups(order.then, order.first)
        soft = (each for each in self._constraints.colocations if -INFINITY < each.score < 0)
        if not any(self._groups(each.dependent, each.provider) == groups for each in soft):
            self._plan.report(order.source, "a stop cannot wait for another resource's start in clussvc")
