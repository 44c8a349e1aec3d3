"""``pcs constraint`` commands."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.formats.document import ACTIONS, ROLES, Document, as_score, element, score
from cluster_cli.importers.pacemaker.formats.rules import read_rule
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

_RULE_OPTIONS: Final = ("id", "role", "score", "score-attribute")
_TAGS: Final = ("rsc_location", "rsc_colocation", "rsc_order")


def read_constraint(document: Document, words: Words) -> None:
    """Apply the command after ``pcs constraint``. Raises NotUnderstood."""
    kind = words.expect("location", "colocation", "order", "rule", "ticket", "remove", "delete")
    if kind == "ticket":
        raise NotUnderstood("tickets have no equivalent")
    if kind in ("remove", "delete"):
        while words:
            document.remove(document.find(words.name("the id"), *_TAGS))
        return
    if kind == "rule":
        words.expect("add")
        location = document.find(words.name("the id"), "rsc_location")
        location.append(pcs_rule(words, words.pairs(*_RULE_OPTIONS)))
        location.attrib = {name: text for name, text in location.attrib.items() if name not in ("node", "score")}
        return
    if kind == "location":
        found = _locations(words)
    elif words.peek() == "set":
        found = [_with_sets(words, kind)]
    else:
        found = [_colocation(words) if kind == "colocation" else _order(words)]
    words.end()
    for constraint in found:
        _add(document, constraint)


def _add(document: Document, constraint: Element) -> None:
    """Add a constraint. A location replaces an earlier one for the same resource and node."""
    if "node" in constraint.attrib:
        resource = constraint.get("rsc")
        for each in [each for each in document.section("constraints") if each.get("rsc") == resource]:
            if all(each.get(key) == constraint.get(key) for key in ("node", "rsc-pattern", "role")):
                document.remove(each)
    for name in constraint.attrib.keys() & {"kind", "role"}:
        constraint.set(name, constraint.attrib[name].capitalize())
    document.add("constraints", constraint)


def pcs_rule(words: Words, options: Mapping[str, str]) -> Element:
    """Consume the rest of the command as a rule, which newer versions of pcs write as one word."""
    given = words.rest()
    if len(given) == 1:
        parts = [each.strip("\"'") for each in re.findall(r""""[^"]*"|'[^']*'|[()]|[^\s()]+""", given[0])]
    else:
        parts = [part for each in given for part in re.split(r"([()])", each) if part]
    expression = Words(parts)
    found = read_rule(expression)
    expression.end()
    found.attrib |= options
    if "score-attribute" not in options:
        found.set("score", score(options.get("score", "INFINITY")))
    if "role" in options:
        found.set("role", options["role"].capitalize())
    return found


def _resource(word: str) -> dict[str, str]:
    if word.startswith("regexp%"):
        return {"rsc-pattern": word.removeprefix("regexp%")}
    return {"rsc": re.sub("^(resource)?%", "", word)}


def _score(words: Words) -> dict[str, str]:
    """Consume a score without ``score=``, if there is one."""
    return {"score": score(words.take("")) if as_score(words.peek()) else "INFINITY"}


def _locations(words: Words) -> list[Element]:
    if words.accept("add"):
        start = {"id": words.name("the id"), **_resource(words.take("the resource")), "node": words.name("the node")}
        return [element("rsc_location", start | _score(words) | words.pairs())]
    resource, verb = _resource(words.take("the resource")), words.expect("prefers", "avoids", "rule")
    if verb == "rule":
        options = words.pairs(*_RULE_OPTIONS, "constraint-id", "resource-discovery")
        own = {"id": options.pop("constraint-id", ""), "resource-discovery": options.pop("resource-discovery", "")}
        location = element("rsc_location", resource | own)
        location.append(pcs_rule(words, options))
        return [location]
    found: list[Element] = []
    while words or not found:
        node, _, text = words.take("the node").partition("=")
        points = score(text or "INFINITY").removeprefix("+")
        if verb == "avoids":
            points = f"-{points}".removeprefix("--")
        name = f"location-{resource['rsc']}-{node}-{points}" if "rsc" in resource else ""
        found.append(element("rsc_location", {"id": name, **resource, "node": node, "score": points}))
    return found


def _colocation(words: Words) -> Element:
    words.expect("add")
    found = {"rsc-role": words.accept(*ROLES).capitalize() if words.peek(1) != "with" else ""}
    found["rsc"] = words.name("the resource")
    words.accept("with")  # It is optional in pcs 0.9.
    has_role = words.peek(1) and "=" not in words.peek(1) and not as_score(words.peek(1))
    found["with-rsc-role"] = words.accept(*ROLES).capitalize() if has_role else ""
    found["with-rsc"] = words.name("the second resource")
    return element("rsc_colocation", found | _score(words) | words.pairs())


def _order(words: Words) -> Element:
    found = {"first-action": words.accept(*ACTIONS) or "start", "first": words.name("the resource")}
    words.expect("then")
    found |= {"then-action": words.accept(*ACTIONS) or "start", "then": words.name("the second resource")}
    found |= words.pairs()
    if words.accept("symmetrical", "nonsymmetrical") == "nonsymmetrical":
        found["symmetrical"] = "false"
    return element("rsc_order", found | words.pairs())


def _with_sets(words: Words, kind: str) -> Element:
    sets = []
    while words.accept("set"):
        names = [words.name("a resource"), *words.names("set", "setoptions")]
        sets.append(element("resource_set", words.pairs()))
        sets[-1].extend([Element("resource_ref", id=name) for name in names])
    options = words.pairs() if words.accept("setoptions") else {}
    found = element(f"rsc_{kind}", ({"score": "INFINITY"} if kind == "colocation" else {}) | options)
    found.extend(sets)
    return found
