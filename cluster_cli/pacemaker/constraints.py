"""Pacemaker's constraints as groups, dependencies, owners and classes.

What must be together becomes one group, and an order within a group a dependency. Each function answers with why a
constraint has no counterpart, or not a whole one; with nothing, if it has.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from cluster_cli.pacemaker.cib import INFINITY, Cib, is_true, score_of
from cluster_cli.pacemaker.plan import Home, Part, Plan

_PROMOTED: Final = frozenset({"promoted", "master", "promote"})
_BEFORE: Final = {"stop": "start", "demote": "promote"}


class _Named(NamedTuple):
    """A resource in a constraint, with the role or the action that is meant."""

    name: str
    how: str


class _Untranslated(Exception):
    """Why."""


def constrain(cib: Cib, plan: Plan) -> None:
    """Places are wanted by what Pacemaker had, so they come before groups are joined; the rest needs the groups."""
    steps: tuple[tuple[str, Callable[[Element, Cib, Plan], None]], ...] = (
        ("rsc_location", _locate),
        ("rsc_colocation", _join),
        ("rsc_colocation", _repel),
        ("rsc_order", _order),
    )
    for tag, step in steps:
        for constraint in cib.root.iterfind(f"constraints/{tag}"):
            try:
                step(constraint, cib, plan)
            except _Untranslated as why:
                plan.left_out.append(f"{tag} {constraint.get('id', '')}: {why}")
        if step is _locate and not is_true(cib.properties.get("symmetric-cluster"), default=True):
            _opt_in(cib, plan)
    for constraint in cib.root.iterfind("constraints/*"):
        if constraint.tag not in dict(steps):
            plan.left_out.append(f"{constraint.tag} {constraint.get('id', '')}: there is nothing like it here")
    for home in plan.homes:
        if cib.nodes and {*cib.nodes} <= {*home.banned}:
            plan.left_out.append(f"{home.name}: it may run on no node there, and on every one here")
            home.scores.clear()


def _parts(named: _Named, plan: Plan) -> list[Part]:
    if named.how.casefold() in _PROMOTED and named.name in plan.leaders:
        return [plan.leaders[named.name]]
    if named.name not in plan.spans:
        raise _Untranslated(f"{named.name} is nothing that was translated")
    return plan.spans[named.name]


def _home(named: _Named, plan: Plan) -> Home:
    return plan.home_of(_parts(named, plan)[0])


def _score(element: Element) -> int:
    score = score_of(element.get("score", "0"))
    if score is None or "score-attribute" in element.attrib:
        raise _Untranslated("its score is no number")
    return score


def _members(one: Element, how: str) -> list[_Named]:
    return [_Named(each.get("id", ""), one.get(how, "")) for each in one.iterfind("resource_ref")]


def _pairs(constraint: Element, cib: Cib, how: str) -> Iterator[tuple[_Named, _Named]]:
    """What its sets say, two by two: neighbours in a sequence, and the end of each set with the start of the next."""
    ends: list[_Named] = []
    for one in cib.children(constraint, "resource_set"):
        members, in_turn = _members(one, how), is_true(one.get("sequential"), default=True)
        yield from itertools.product(ends, members[:1] if in_turn else members)
        yield from itertools.pairwise(members) if in_turn else ()
        ends = members[-1:] if in_turn else members


def _each(pairs: Iterator[tuple[_Named, _Named]], take: Callable[[_Named, _Named], None]) -> None:
    """One that cannot be taken keeps no other from it."""
    whys = []
    for pair in pairs:
        try:
            take(*pair)
        except _Untranslated as why:
            whys.append(str(why))
    if whys:
        raise _Untranslated("; ".join(dict.fromkeys(whys)))


# --- where ------------------------------------------------------------------------------------------------------------


def _locate(constraint: Element, cib: Cib, plan: Plan) -> None:
    if "rsc-pattern" in constraint.attrib:
        raise _Untranslated("name the resources one by one")
    rules = [*cib.children(constraint, "rule")]
    role = (rules[0] if rules else constraint).get("role", "")
    named = [each for one in cib.children(constraint, "resource_set") for each in _members(one, "role")]
    named = [each for each in named or [_Named(constraint.get("rsc", ""), role)] if each.name not in plan.fences]
    if not named:
        return
    if len({each.get("role") for each in rules}) > 1:
        raise _Untranslated("its rules are for different roles")
    wanted = [(node, _score(rule)) for rule in rules for node in _nodes(rule, cib)]
    wanted += [] if rules else [(constraint.get("node", ""), _score(constraint))]
    for home, (node, score) in itertools.product([_home(each, plan) for each in named], wanted):
        home.want(node, score)
    if any(-INFINITY < score < 0 for _, score in wanted):
        raise _Untranslated("a node cannot be avoided here; prefer the others with /setowners")


def _nodes(rule: Element, cib: Cib) -> list[str]:
    """Those that a rule means, if it only asks for the name."""
    said = rule[0].attrib if len(rule) == 1 else {}
    if said.get("attribute") == "#uname" and said.get("operation") == "eq":
        return [said.get("value", "")]
    if said.get("attribute") == "#uname" and said.get("operation") == "ne" and cib.nodes:
        return [node for node in cib.nodes if node != said.get("value")]
    raise _Untranslated("a rule that asks for more than the name of a node")


def _opt_in(cib: Cib, plan: Plan) -> None:
    """Nothing runs where no location lets it. A Leadership can be wherever its copies are."""
    for home in plan.homes:
        if home.parts[0] not in plan.leaders.values():
            home.scores = dict.fromkeys(cib.nodes, -INFINITY) | home.scores


# --- with whom --------------------------------------------------------------------------------------------------------


def _companions(constraint: Element, cib: Cib) -> Iterator[tuple[_Named, _Named]]:
    """Who is placed first, and who with it."""
    get = constraint.get
    if get("node-attribute", "#uname") != "#uname":
        raise _Untranslated("nodes are not compared by their attributes here")
    if "rsc" in constraint.attrib:
        yield _Named(get("with-rsc", ""), get("with-rsc-role", "")), _Named(get("rsc", ""), get("rsc-role", ""))
    yield from _pairs(constraint, cib, "role")


def _whole(named: _Named, plan: Plan) -> Home:
    if named.how.casefold() not in ("", "started", *_PROMOTED):
        raise _Untranslated(f"the role {named.how} has no group of its own")
    return _home(named, plan)


def _join(constraint: Element, cib: Cib, plan: Plan) -> None:
    def join(first: _Named, second: _Named) -> None:
        home, other = _whole(first, plan), _whole(second, plan)
        if home is other:
            return
        if home.instances != other.instances:
            raise _Untranslated(f"{home.name} and {other.name} do not run on equally many nodes")
        if len(home.parts) == 1 and (len(other.parts) > 1 or home.parts[0].type == "Leadership"):
            home.name = other.name  # That of a group says more than that of a single resource.
        home.parts += other.parts
        for node, score in other.scores.items():
            home.want(node, score)
        plan.homes.remove(other)

    def prefer(first: _Named, second: _Named) -> None:
        _whole(first, plan), _whole(second, plan)
        if first.how.casefold() not in _PROMOTED or first.name not in plan.leaders:
            raise _Untranslated("what only should be together stays apart; give both the same preferred owners")
        # Preferred owners cannot follow a takeover: the address of a database would stay behind.
        join(first, second)
        raise _Untranslated(f"{second.name} always runs with the promoted {first.name} here, in the same group")

    if (score := _score(constraint)) > 0:
        _each(_companions(constraint, cib), join if score == INFINITY else prefer)


def _repel(constraint: Element, cib: Cib, plan: Plan) -> None:
    numbers = itertools.count(1)

    def repel(first: _Named, second: _Named) -> None:
        homes = _whole(first, plan), _whole(second, plan)
        if homes[0] is homes[1]:
            raise _Untranslated(f"{first.name} and {second.name} are in one group here")
        name = constraint.get("id", "") + ("" if "rsc" in constraint.attrib else f"-{next(numbers)}")
        for home in homes:
            home.classes.append(name)

    if (score := score_of(constraint.get("score", "0")) or 0) < 0:
        _each(_companions(constraint, cib), repel)
    if score == -INFINITY:
        raise _Untranslated("they avoid each other here, but share a node when no other is left")


# --- after whom -------------------------------------------------------------------------------------------------------


def _order(constraint: Element, cib: Cib, plan: Plan) -> None:
    def order(first: _Named, then: _Named) -> None:
        if first.how in _BEFORE and then.how in _BEFORE:
            first, then = _Named(then.name, _BEFORE[then.how]), _Named(first.name, _BEFORE[first.how])
        if first.how in _BEFORE or then.how in _BEFORE:
            raise _Untranslated("nothing waits here with its start for the stop of another")
        _depend(_parts(first, plan), _parts(then, plan), plan)

    get = constraint.get
    if get("kind", "Mandatory" if get("score") != "0" else "") != "Mandatory":
        raise _Untranslated("an order is a dependency here, and always counts")
    if not is_true(get("symmetrical"), default=True):
        raise _Untranslated("an order is a dependency here, and counts for stops as well")
    if not all(is_true(each.get("require-all"), default=True) for each in constraint.iter()):
        raise _Untranslated("say which alternatives will do with 'cluster res NAME /setdep'")
    if "first" in constraint.attrib:
        action = get("first-action", "start")
        order(_Named(get("first", ""), action), _Named(get("then", ""), get("then-action", action)))
    _each(_pairs(constraint, cib, "action"), order)


def _depend(first: list[Part], then: list[Part], plan: Plan) -> None:
    """Whatever starts first of the second needs whatever starts last of the first."""
    home, other = plan.home_of(first[0]), plan.home_of(then[0])
    if home is not other:
        raise _Untranslated(f"the groups {home.name} and {other.name} do not wait for each other here")
    ends = [part for part in first if not any(part in each.needs for each in first)]
    starts = [part for part in then if not any(each in then for each in part.needs)]
    if any(end.rests_on(start) for end in ends for start in starts):
        raise _Untranslated("it would close a circle of dependencies")
    for end, start in itertools.product(ends, starts):
        if not start.rests_on(end):
            start.needs.append(end)
