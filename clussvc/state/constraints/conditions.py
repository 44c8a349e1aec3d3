"""NodeConditions: tests of node attributes, such as ``pingd>0``, that decide where a group may run."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping
from typing import Final

from clussvc.model.facts.groups.constraints import ConditionUnmet
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node

_CONDITION: Final = re.compile(r"(!?)([^ !=<>]+)(?: *(!=|<=|>=|=|<|>) *([^ =<>].*))?")
_NUMBER: Final = re.compile(r"[+-]?(?:[0-9]{1,20}(?:\.[0-9]{1,20})?|INFINITY)")
_ORDERINGS: Final[Mapping[str, Callable[[float, float], bool]]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def condition_problem(text: str) -> str | None:
    """Return why the text is not a condition, or None if it is one."""
    found = _CONDITION.fullmatch(text)
    if found is None or (found[1] and found[3]):
        return f"{text[:64]!r} is not a condition; write NAME, !NAME, NAME=VALUE, NAME!=VALUE or NAME>NUMBER"
    if found[3] in _ORDERINGS and not _NUMBER.fullmatch(found[4]):
        return f"{text[:64]!r} needs a number after {found[3]}"
    return None


def unmet_condition(group: Group, node: Node) -> str | None:
    """Describe the first of the group's conditions that does not hold on the node, or return None."""
    for text in group.node_conditions:
        found = _CONDITION.fullmatch(text)
        assert found is not None, text
        negated, name, relation, expected = found.groups()
        value = node.transient_attributes.get(name, node.attributes.get(name))
        if _holds(value, relation, expected) == bool(negated):
            return ConditionUnmet(node=node.name, condition=text, attribute=name, value=(value or "")[:64])
    return None


def _holds(value: str | None, relation: str | None, expected: str) -> bool:
    if relation is None:
        return value is not None
    if relation in _ORDERINGS:
        return bool(value and _NUMBER.fullmatch(value) and _ORDERINGS[relation](float(value), float(expected)))
    return (value is not None and value.casefold() == expected.casefold()) == (relation == "=")


def missing_attribute(group: Group, node: Node) -> str | None:
    """Return the name of an attribute that a condition needs and that the node does not have."""
    for found in filter(None, map(_CONDITION.fullmatch, group.node_conditions)):
        negated, name, relation, _ = found.groups()
        if not negated and relation != "!=" and name not in node.transient_attributes and name not in node.attributes:
            return str(name)
    return None
