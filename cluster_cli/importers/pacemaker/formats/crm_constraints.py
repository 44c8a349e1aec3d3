"""The location, colocation and order statements of ``crm configure``."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from cluster_cli.importers.pacemaker.formats.document import ACTIONS, ROLES, as_score, element, score
from cluster_cli.importers.pacemaker.formats.rules import read_rule
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

_BRACKETS: Final = {"(": (")", {"sequential": "false"}), "[": ("]", {"sequential": "false", "require-all": "false"})}


def crm_rule(words: Words) -> Element:
    """Consume a rule after its keyword."""
    options = {key.removeprefix("$"): text for key, text in words.pairs("$id", "$id-ref", "$role", "role").items()}
    if "id-ref" in options:
        return Element("rule", options)
    label = _label(words) or "inf"
    found = read_rule(words)
    found.attrib |= options | ({"score": as_score(label)} if as_score(label) else {"score-attribute": label})
    return found


def _label(words: Words) -> str:
    """Consume the score or kind before a colon, if there is one."""
    return words.take("the score")[:-1] if words.peek().endswith(":") else ""


def _location(words: Words) -> Element:
    found = Element("rsc_location", id=words.name("the id"))
    if words.accept("{"):
        members = []
        while not words.accept("}"):
            members.append(words.take("'}'"))
        found.extend(_sets(members))
    elif pattern := re.fullmatch("/(.+)/", name := words.take("the resource")):
        found.set("rsc-pattern", pattern[1])
    else:
        found.set("rsc", name)
    found.attrib |= words.pairs("role", "resource-discovery")
    while words.accept("rule"):
        found.append(crm_rule(words))
    if found.find("rule") is None:
        found.attrib |= {"score": score(_label(words)), "node": words.name("the node")}
        found.attrib |= words.pairs("role", "resource-discovery")
    words.end()
    return found


def _colocation(words: Words) -> Element:
    found = Element("rsc_colocation", id=words.name("the id"), score=score(_label(words)))
    return _with_resources(found, words, ("rsc", "with-rsc"), ("node-attribute", "influence"))


def _order(words: Words) -> Element:
    found = Element("rsc_order", id=words.name("the id"))
    if (label := _label(words)).lower() in ("mandatory", "optional", "serialize"):
        found.set("kind", label.capitalize())
    elif label:
        found.set("score", score(label))
    return _with_resources(found, words, ("first", "then"), ("symmetrical", "require-all"))


def _with_resources(found: Element, words: Words, sides: tuple[str, str], options: Sequence[str]) -> Element:
    """Add the rest of the statement. Two plain resources are the two sides, and anything else is a list of sets."""
    members = [*words.rest()]
    while members and (option := re.fullmatch(rf"({'|'.join(options)})=([^\])]*)", members[-1])):
        found.set(option[1], option[2])
        members.pop()
    if len(members) == 2 and not re.search(r"[][()=]", "".join(members)):
        for side, (name, qualifier) in zip(sides, map(_qualified, members), strict=True):
            found.attrib |= {side: name, **{f"{side}-{key}": text for key, text in qualifier.items()}}
    else:
        found.extend(_sets(members))
    return found


def _qualified(word: str) -> tuple[str, dict[str, str]]:
    """Split ``RESOURCE[:ROLE|ACTION|INSTANCE]``."""
    name, _, suffix = word.partition(":")
    if suffix.lower() in ROLES:
        return name, {"role": suffix.capitalize()}
    if suffix.lower() in ACTIONS:
        return name, {"action": suffix.lower()}
    if suffix and not suffix.isdecimal():
        raise NotUnderstood(f"{suffix[:60]!r} is neither a role nor an action")
    return name, {"instance": suffix} if suffix else {}


def _sets(members: Sequence[str]) -> list[Element]:
    """Return the resource sets. A bracket starts a new one, and so does a change of the role or action."""
    words = Words(re.findall(r"[][()]|[^][()\s]+", " ".join(members)))
    found: list[Element] = []
    while words or not found:
        closing, options = _BRACKETS.get(words.accept(*_BRACKETS), ("", {}))
        names = words.names(*"()[]")
        if not names:
            raise words.unexpected()
        options = options | words.pairs("sequential", "require-all")
        if closing:
            words.expect(closing)
        previous = None
        for name, qualifier in map(_qualified, names):
            if qualifier != previous:
                found.append(element("resource_set", options | qualifier))
            SubElement(found[-1], "resource_ref", id=name)
            previous = qualifier
    return found


CONSTRAINTS: Final[Mapping[str, Callable[[Words], Element]]] = {
    "location": _location,
    "colocation": _colocation,
    "collocation": _colocation,
    "order": _order,
}
