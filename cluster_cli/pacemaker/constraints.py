"""Translation of Pacemaker constraints (location, colocation, order) to groups, dependencies, owners and classes.

Resources that must be colocated become one group, and an order within a group becomes a dependency. Each step raises
``_Untranslated`` with the reason if a constraint has no equivalent, or only a partial one.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from cluster_cli.pacemaker.cib import INFINITY, Cib, is_true, score_of
from cluster_cli.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan

_PROMOTED: Final = frozenset({"promoted", "master", "promote"})
_BEFORE: Final = {"stop": "start", "demote": "promote"}


class _Reference(NamedTuple):
    """A resource in a constraint, with its role or action."""

    name: str
    how: str


class _Untranslated(Exception):
    """A constraint cannot be translated fully; the message gives the reason."""


def translate_constraints(cib: Cib, plan: ImportPlan) -> None:
    """Translate all constraints.

    Location constraints come first, because they refer to the resources as they were before colocation merges groups.
    """
    steps: tuple[tuple[str, Callable[[Element, Cib, ImportPlan], None]], ...] = (
        ("rsc_location", _locate),
        ("rsc_colocation", _join),
        ("rsc_colocation", _separate),
        ("rsc_order", _order),
    )
    for tag, step in steps:
        for constraint in cib.root.iterfind(f"constraints/{tag}"):
            try:
                step(constraint, cib, plan)
            except _Untranslated as reason:
                plan.untranslated.append(f"{tag} {constraint.get('id', '')}: {reason}")
        if step is _locate and not is_true(cib.properties.get("symmetric-cluster"), default=True):
            _opt_in(cib, plan)
    for constraint in cib.root.iterfind("constraints/*"):
        if constraint.tag not in dict(steps):
            plan.untranslated.append(f"{constraint.tag} {constraint.get('id', '')}: it has no equivalent here")
    for group in plan.groups:
        if cib.nodes and {*cib.nodes} <= {*group.banned}:
            plan.untranslated.append(f"{group.name}: Pacemaker allows it on no node, but here it may run on every node")
            group.scores.clear()


def _resources(named: _Reference, plan: ImportPlan) -> list[ImportedResource]:
    if named.how.casefold() in _PROMOTED and named.name in plan.primaries:
        return [plan.primaries[named.name]]
    if named.name not in plan.resources_by_id:
        raise _Untranslated(f"{named.name} was not translated")
    return plan.resources_by_id[named.name]


def _group(named: _Reference, plan: ImportPlan) -> ImportedGroup:
    return plan.group_of(_resources(named, plan)[0])


def _score(element: Element) -> int:
    score = score_of(element.get("score", "0"))
    if score is None or "score-attribute" in element.attrib:
        raise _Untranslated("its score is not a number")
    return score


def _members(one: Element, how: str) -> list[_Reference]:
    return [_Reference(each.get("id", ""), one.get(how, "")) for each in one.iterfind("resource_ref")]


def _pairs(constraint: Element, cib: Cib, how: str) -> Iterator[tuple[_Reference, _Reference]]:
    """Yield the pairs in resource sets: neighbours in a sequence, and the end of each set with the start of
    the next.
    """
    ends: list[_Reference] = []
    for one in cib.children(constraint, "resource_set"):
        members, in_turn = _members(one, how), is_true(one.get("sequential"), default=True)
        yield from itertools.product(ends, members[:1] if in_turn else members)
        yield from itertools.pairwise(members) if in_turn else ()
        ends = members[-1:] if in_turn else members


def _each(pairs: Iterator[tuple[_Reference, _Reference]], take: Callable[[_Reference, _Reference], None]) -> None:
    """Translate every pair, even if some cannot be translated."""
    reasons = []
    for pair in pairs:
        try:
            take(*pair)
        except _Untranslated as reason:
            reasons.append(str(reason))
    if reasons:
        raise _Untranslated("; ".join(dict.fromkeys(reasons)))


# --- location ---------------------------------------------------------------------------------------------------------


def _locate(constraint: Element, cib: Cib, plan: ImportPlan) -> None:
    if "rsc-pattern" in constraint.attrib:
        raise _Untranslated("name the resources one by one")
    rules = [*cib.children(constraint, "rule")]
    role = (rules[0] if rules else constraint).get("role", "")
    named = [each for one in cib.children(constraint, "resource_set") for each in _members(one, "role")]
    named = [each for each in named or [_Reference(constraint.get("rsc", ""), role)] if each.name not in plan.fences]
    if not named:
        return
    if len({each.get("role") for each in rules}) > 1:
        raise _Untranslated("its rules are for different roles")
    wanted = [(node, _score(rule)) for rule in rules for node in _nodes(rule, cib)]
    wanted += [] if rules else [(constraint.get("node", ""), _score(constraint))]
    for group, (node, score) in itertools.product([_group(each, plan) for each in named], wanted):
        group.add_score(node, score)
    if any(-INFINITY < score < 0 for _, score in wanted):
        raise _Untranslated("a node cannot be avoided here; prefer the others with /setowners")


def _nodes(rule: Element, cib: Cib) -> list[str]:
    """Return the nodes that a rule selects, if it tests only the node name."""
    expression = rule[0].attrib if len(rule) == 1 else {}
    if expression.get("attribute") == "#uname" and expression.get("operation") == "eq":
        return [expression.get("value", "")]
    if expression.get("attribute") == "#uname" and expression.get("operation") == "ne" and cib.nodes:
        return [node for node in cib.nodes if node != expression.get("value")]
    raise _Untranslated("its rule tests more than the node name")


def _opt_in(cib: Cib, plan: ImportPlan) -> None:
    """Ban each group from the nodes for which it has no location constraint (symmetric-cluster=false).

    A group with a Leadership resource is exempt, because it can run wherever its replicas do.
    """
    for group in plan.groups:
        if group.resources[0] not in plan.primaries.values():
            group.scores = dict.fromkeys(cib.nodes, -INFINITY) | group.scores


# --- colocation -------------------------------------------------------------------------------------------------------


def _colocated_pairs(constraint: Element, cib: Cib) -> Iterator[tuple[_Reference, _Reference]]:
    """Yield pairs of the resource that is placed first and the one that is placed with it."""
    get = constraint.get
    if get("node-attribute", "#uname") != "#uname":
        raise _Untranslated("colocation by node attribute is not supported")
    if "rsc" in constraint.attrib:
        yield _Reference(get("with-rsc", ""), get("with-rsc-role", "")), _Reference(get("rsc", ""), get("rsc-role", ""))
    yield from _pairs(constraint, cib, "role")


def _role_group(named: _Reference, plan: ImportPlan) -> ImportedGroup:
    if named.how.casefold() not in ("", "started", *_PROMOTED):
        raise _Untranslated(f"the role {named.how} has no group of its own")
    return _group(named, plan)


def _join(constraint: Element, cib: Cib, plan: ImportPlan) -> None:
    def join(first: _Reference, second: _Reference) -> None:
        group, other = _role_group(first, plan), _role_group(second, plan)
        if group is other:
            return
        if group.instances != other.instances:
            raise _Untranslated(f"{group.name} and {other.name} do not run on the same number of nodes")
        if len(group.resources) == 1 and (len(other.resources) > 1 or group.resources[0].type == "Leadership"):
            group.name = other.name  # A group's name is more meaningful than a single resource's.
        group.resources += other.resources
        for node, score in other.scores.items():
            group.add_score(node, score)
        plan.groups.remove(other)

    def prefer(first: _Reference, second: _Reference) -> None:
        _role_group(first, plan), _role_group(second, plan)
        if first.how.casefold() not in _PROMOTED or first.name not in plan.primaries:
            raise _Untranslated("advisory colocation is not supported; give both groups the same preferred owners")
        # Merge the groups even though the colocation is advisory. With preferred owners alone, a database's address
        # would not follow a failover of the primary.
        join(first, second)
        raise _Untranslated(f"{second.name} always runs with the promoted {first.name} here, in the same group")

    if (score := _score(constraint)) > 0:
        _each(_colocated_pairs(constraint, cib), join if score == INFINITY else prefer)


def _separate(constraint: Element, cib: Cib, plan: ImportPlan) -> None:
    numbers = itertools.count(1)

    def repel(first: _Reference, second: _Reference) -> None:
        groups = _role_group(first, plan), _role_group(second, plan)
        if groups[0] is groups[1]:
            raise _Untranslated(f"{first.name} and {second.name} are in one group here")
        name = constraint.get("id", "") + ("" if "rsc" in constraint.attrib else f"-{next(numbers)}")
        for group in groups:
            group.classes.append(name)

    if (score := score_of(constraint.get("score", "0")) or 0) < 0:
        _each(_colocated_pairs(constraint, cib), repel)
    if score == -INFINITY:
        raise _Untranslated("they avoid each other here, but share a node when no other is left")


# --- order ------------------------------------------------------------------------------------------------------------


def _order(constraint: Element, cib: Cib, plan: ImportPlan) -> None:
    def order(first: _Reference, then: _Reference) -> None:
        if first.how in _BEFORE and then.how in _BEFORE:
            first, then = _Reference(then.name, _BEFORE[then.how]), _Reference(first.name, _BEFORE[first.how])
        if first.how in _BEFORE or then.how in _BEFORE:
            raise _Untranslated("a start cannot wait for another resource's stop here")
        _depend(_resources(first, plan), _resources(then, plan), plan)

    get = constraint.get
    if get("kind", "Mandatory" if get("score") != "0" else "") != "Mandatory":
        raise _Untranslated("an order becomes a dependency, which is always mandatory")
    if not is_true(get("symmetrical"), default=True):
        raise _Untranslated("an order becomes a dependency, which also applies to stops")
    if not all(is_true(each.get("require-all"), default=True) for each in constraint.iter()):
        raise _Untranslated("set the alternatives with 'cluster res NAME /setdep'")
    if "first" in constraint.attrib:
        action = get("first-action", "start")
        order(_Reference(get("first", ""), action), _Reference(get("then", ""), get("then-action", action)))
    _each(_pairs(constraint, cib, "action"), order)


def _depend(first: list[ImportedResource], then: list[ImportedResource], plan: ImportPlan) -> None:
    """Make the resources that start first in ``then`` depend on those that start last in ``first``."""
    group, other = plan.group_of(first[0]), plan.group_of(then[0])
    if group is not other:
        raise _Untranslated(f"the groups {group.name} and {other.name} cannot depend on each other here")
    ends = [part for part in first if not any(part in each.needs for each in first)]
    starts = [part for part in then if not any(each in then for each in part.needs)]
    if any(end.depends_on(start) for end in ends for start in starts):
        raise _Untranslated("it would create a dependency cycle")
    for end, start in itertools.product(ends, starts):
        if not start.depends_on(end):
            start.needs.append(end)
