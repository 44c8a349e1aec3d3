"""Reading of colocation, order and ticket constraints. Resource sets, tags and templates are reduced to pairs."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.cib import INFINITY, Cib, flag, label, role_of
from cluster_cli.importers.pacemaker.plan import ImportedResource, ImportPlan, Untranslated
from cluster_cli.importers.pacemaker.references import (
    Reference,
    expand,
    members,
    read_score,
    reporting,
    resolve,
    subjects,
)

_INVERSE: Final = {"stop": "start", "demote": "promote"}


@dataclass(frozen=True, slots=True)
class Colocation:
    """``dependent`` is placed with ``provider``, or with a negative score away from it."""

    source: str
    dependent: list[ImportedResource]
    provider: list[ImportedResource]
    score: int


@dataclass(frozen=True, slots=True)
class Order:
    """``then`` starts after ``first``."""

    source: str
    first: list[ImportedResource]
    then: list[ImportedResource]
    mandatory: bool
    symmetrical: bool
    any_instance: bool = False
    """One instance of ``first`` on any node is enough, even between interleaved clones."""


@dataclass(slots=True)
class Constraints:
    """The constraints between resources."""

    colocations: list[Colocation] = field(default_factory=list)
    orders: list[Order] = field(default_factory=list)
    handovers: list[Order] = field(default_factory=list)
    """Optional one-way orders in which ``then`` stops after ``first`` has started."""
    stop_orders: list[Order] = field(default_factory=list)
    """One-way orders in which ``then`` stops after ``first`` has stopped."""

    @property
    def together(self) -> list[Colocation]:
        """The mandatory colocations."""
        return [each for each in self.colocations if each.score == INFINITY]


def read_constraints(cib: Cib, plan: ImportPlan) -> Constraints:
    """Read the constraints. If one pair of a set cannot be translated, the others still are."""
    found = Constraints()
    for element in cib.children(cib.root, "constraints/rsc_colocation"):
        with reporting(cib, plan, element):
            for dependent, provider, score in _colocated_pairs(cib, element):
                with reporting(cib, plan, element):
                    if score and not {dependent.name, provider.name} <= plan.fences:
                        pair = _resolve_pair(plan, dependent, provider, required=score == INFINITY)
                        found.colocations.append(Colocation(label(element), *pair, score))
    for element in cib.children(cib.root, "constraints/rsc_order"):
        with reporting(cib, plan, element):
            for first, then, holder in _ordered_pairs(cib, element):
                with reporting(cib, plan, element):
                    _add_order(plan, found, first, then, element, holder)
    for element in cib.children(cib.root, "constraints/rsc_ticket"):
        with reporting(cib, plan, element):
            for name, role in subjects(cib, element, element.get("rsc-role", "")):
                promoted = role_of(role) == "promoted" and name in plan.primaries
                for resource in [plan.primaries[name]] if promoted else plan.resources_by_id.get(name, []):
                    resource.disable()
            raise Untranslated(
                "there are no tickets in clussvc, so its resources are disabled; enable them at one site only"
            )
    _keep_up_during_demotion(plan, found)
    return found


def _resolve_pair(
    plan: ImportPlan, dependent: Reference, provider: Reference, *, required: bool
) -> tuple[list[ImportedResource], list[ImportedResource]]:
    """Resolve both references. A resource must not run without a provider that it requires."""
    resources = resolve(plan, dependent)
    if required and provider.name not in plan.resources_by_id and provider.name not in plan.fences:
        for each in resources:
            each.disable()
        raise Untranslated(f"{provider.name} was not translated, so {dependent.name} is disabled")
    return resources, resolve(plan, provider)


def _colocated_pairs(cib: Cib, element: Element) -> Iterator[tuple[Reference, Reference, int]]:
    """Yield each dependent with its provider and the score.

    Within a set, a member depends on the one before it. A set as a whole depends on the set after it.
    """
    get, score = element.get, read_score(element.get("score", "0"))
    if element.attrib.get("node-attribute", "") not in ("", "#uname"):
        raise Untranslated("colocation by node attribute is not supported")
    if "rsc" in element.attrib:
        sides = [expand(cib, get(side, ""), get(f"{side}-role", "")) for side in ("rsc", "with-rsc")]
        yield from itertools.product(sides[0], sides[1], [score])
    dependents: list[Reference] = []
    for one in cib.children(element, "resource_set"):
        listed, sequential = members(cib, one, one.get("role", "")), flag(one, "sequential", default=True)
        own = read_score(one.get("score", str(score)))
        if sequential:
            pairs = itertools.pairwise(listed) if own > 0 else itertools.combinations(listed, 2)
            yield from ((later, earlier, own) for earlier, later in pairs)
        yield from itertools.product(dependents, listed[-1:] if sequential else listed, [score])
        dependents = listed[:1] if sequential else listed


def _ordered_pairs(cib: Cib, element: Element) -> Iterator[tuple[Reference, Reference, Element]]:
    """Yield each action with the one after it, and the set or constraint whose options apply."""
    get = element.get
    if flag(element, "require-all"):
        raise Untranslated("require-all=true: one online instance satisfies a dependency in clussvc")
    if "first" in element.attrib:
        action = get("first-action", "start")
        then = expand(cib, get("then", ""), get("then-action", action))
        yield from itertools.product(expand(cib, get("first", ""), action), then, [element])
    ends: list[Reference] = []
    alternatives = False
    for one in cib.children(element, "resource_set"):
        if alternatives:
            raise Untranslated(
                "require-all=false: within a group, set alternatives with 'cluster resource set-dependencies'"
            )
        listed, sequential = members(cib, one, one.get("action", "start")), flag(one, "sequential", default=True)
        one.get("role")  # Pacemaker ignores the role of a set in an order.
        yield from itertools.product(ends, listed[:1] if sequential else listed, [element])
        if sequential:
            yield from ((first, then, one) for first, then in itertools.pairwise(listed))
        ends = listed[-1:] if sequential else listed
        alternatives = not flag(one, "require-all", default=True) and len(listed) > 1


def _add_order(
    plan: ImportPlan, found: Constraints, first: Reference, then: Reference, element: Element, holder: Element
) -> None:
    kind = holder.get("kind", element.get("kind", "Mandatory" if read_score(element.get("score", "1")) else "Optional"))
    symmetrical = flag(holder, "symmetrical", default=flag(element, "symmetrical", default=True))
    if kind.casefold() not in ("mandatory", "optional"):
        raise Untranslated(f"kind={kind} has no equivalent in clussvc; SoftDependencies gives a fixed order")
    mandatory, stops, target = (
        kind.casefold() == "mandatory",
        (first.how in _INVERSE, then.how in _INVERSE),
        found.orders,
    )
    if all(stops) and symmetrical:
        first, then = Reference(then.name, _INVERSE[then.how]), Reference(first.name, _INVERSE[first.how])
    elif all(stops):
        target = found.stop_orders
    elif stops == (False, True) and not (mandatory or symmetrical):
        target = found.handovers
    elif any(stops):
        raise Untranslated("a start and another resource's stop cannot be ordered in clussvc")
    if then.name in plan.fences and first.name not in plan.fences and not any(stops):
        plan.note(
            label(element), f"{then.name} needs no start in clussvc; Pacemaker also uses a device that has not started"
        )
    elif not {first.name, then.name} <= plan.fences:
        later, earlier = _resolve_pair(plan, then, first, required=mandatory and target is found.orders)
        any_instance = not flag(element, "require-all", default=True)
        target.append(Order(label(element), earlier, later, mandatory, symmetrical, any_instance))
        if all(stops) and symmetrical and mandatory:
            plan.report(
                label(element), f"{then.name} cannot start without {first.name} in clussvc; in Pacemaker it can"
            )


def _keep_up_during_demotion(plan: ImportPlan, found: Constraints) -> None:
    """Translate the one-way pair "promote, then start X" and "demote, then stop X" of PostgreSQL Automatic Failover.

    Only one of the two can hold. Standbys replicate through the address X, so a switchover needs the second.
    """
    for stop, (position, start) in itertools.product(found.stop_orders, enumerate(found.orders)):
        colocated = any((each.provider, each.dependent) == (stop.first, stop.then) for each in found.together)
        replica, name = stop.first[0].replica, stop.then[0].name
        if replica and colocated and (start.first, start.then, start.symmetrical) == (stop.first, stop.then, False):
            found.orders[position] = Order(stop.source, stop.then, stop.first, mandatory=True, symmetrical=True)
            problem = f"{name} starts just before {replica.name} is promoted, so that it can stop after the demotion"
            plan.report(start.source, f"{problem}; clients must retry if they reach a standby")
