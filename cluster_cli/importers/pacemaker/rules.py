"""Location rules. Those on static attributes are evaluated, and bans on run-time attributes become NodeConditions."""

from __future__ import annotations

import operator
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.plan import Untranslated

_COMPARISONS: Final = {
    "eq": operator.eq,
    "ne": operator.ne,
    "lt": operator.lt,
    "lte": operator.le,
    "gt": operator.gt,
    "gte": operator.ge,
}
_TYPES: Final = ("", "string", "integer", "number", "version")
_NUMBER_START: Final = re.compile(r"\s*[+-]?(\.?[0-9]|inf|nan)", re.IGNORECASE)
"""Pacemaker compares two values as strings unless both begin like a number."""
_NEGATED: Final = {"eq": "!=", "ne": "=", "lt": ">=", "lte": ">", "gt": "<=", "gte": "<"}
_MAINTAINED_BY_PACEMAKER: Final = ("#", "fail-count-", "last-failure-", "master-")


@dataclass(frozen=True, slots=True)
class Expression:
    """A test of one node attribute."""

    attribute: str
    operation: str
    value: str
    type: str
    """Empty if the values decide between ``integer`` and ``number``."""

    def holds(self, attributes: Mapping[str, str]) -> bool:
        """Evaluate the test for a node."""
        actual = attributes.get(self.attribute)
        if actual is None:
            return self.operation in ("not_defined", "ne")
        if self.operation not in _COMPARISONS:
            return self.operation == "defined"
        compare = _COMPARISONS[self.operation]
        kind = self.type or ("number" if "." in actual + self.value else "integer")
        if kind != "version" and not (_NUMBER_START.match(actual) and _NUMBER_START.match(self.value)):
            kind = "string"
        try:
            return bool(compare(_typed(actual, kind), _typed(self.value, kind)))
        except ValueError, OverflowError:
            raise Untranslated(f"its rule compares {self.attribute} as {kind}, but a value is not one") from None


def _typed(text: str, kind: str) -> Any:
    if kind == "version":
        return [int(each) for each in re.sub(r"(\.0+)+$", "", text).split(".")]
    if kind == "string":
        return text.casefold()
    return int(float(text)) if kind == "integer" else float(text)


@dataclass(frozen=True, slots=True)
class Rule:
    """Tests of which any one, or all, must hold."""

    any_of: bool
    parts: tuple[Rule | Expression, ...]

    def holds(self, attributes: Mapping[str, str]) -> bool:
        """Evaluate the rule for a node."""
        return (any if self.any_of else all)(each.holds(attributes) for each in self.parts)

    def expressions(self) -> Iterator[Expression]:
        """Yield all tests, including those of nested rules."""
        for each in self.parts:
            yield from each.expressions() if isinstance(each, Rule) else [each]

    def is_disjunction(self) -> bool:
        """Return whether any single test makes the rule hold."""
        nested = (each.is_disjunction() for each in self.parts if isinstance(each, Rule))
        return (self.any_of or len(self.parts) == 1) and all(nested)


def read_rule(element: Element) -> Rule:
    """Parse a rule. Raises Untranslated."""
    parts: list[Rule | Expression] = []
    for child in element:
        if child.tag == "rule":
            child.get("score")  # Pacemaker ignores the score of a nested rule.
            parts.append(read_rule(child))
        elif child.tag == "expression":
            parts.append(_read_expression(child))
        else:
            raise Untranslated(f"its rule has a {child.tag}, and only node attributes can be tested in clussvc")
    combination = element.get("boolean-op", "and").casefold()
    if not parts or combination not in ("and", "or"):
        raise Untranslated("its rule is empty, or has an unknown boolean-op")
    return Rule(combination == "or", tuple(parts))


def _read_expression(element: Element) -> Expression:
    operation, value = element.get("operation", "").casefold(), element.get("value", "")
    kind = element.get("type") or ("string" if operation in ("eq", "ne") else "")
    if operation not in (*_COMPARISONS, "defined", "not_defined") or kind not in _TYPES:
        raise Untranslated(f"its rule has the unknown comparison {kind}:{operation}")
    if element.get("value-source", "literal") != "literal" or "%" in element.get("attribute", ""):
        raise Untranslated("its rule depends on the resource's name or settings; write it with literal values")
    return Expression(element.get("attribute", ""), operation, value, kind)


def conditions_for_ban(rule: Rule) -> list[str]:
    """Return NodeConditions that hold exactly where the rule does not. Raises Untranslated."""
    if not rule.is_disjunction():
        raise Untranslated("its rule bans a node only if several tests hold, which NodeConditions cannot express")
    tests = [*rule.expressions()]
    required = {each.attribute for each in tests if each.operation in ("not_defined", "ne")}
    found = []
    for test in tests:
        name = test.attribute
        if name.startswith(_MAINTAINED_BY_PACEMAKER) or not re.fullmatch(r"\w[\w.:#@-]*", name, re.ASCII):
            raise Untranslated(f"its rule tests {name}, which NodeConditions cannot test")
        if test.operation not in _NEGATED:
            found.append(f"!{name}" if test.operation == "defined" else name)
            continue
        condition = f"{name}{_NEGATED[test.operation]}{test.value}"
        is_ordering = test.operation not in ("eq", "ne")
        if test.type == "version" or (
            is_ordering and (test.type == "string" or not re.fullmatch(r"-?\d+", test.value))
        ):
            raise Untranslated(f"NodeConditions can order {name} only as an integer")
        if is_ordering and name not in required:
            raise Untranslated(f"its rule allows a node without {name}; set NodeConditions={condition}, which does not")
        found.append(condition)
    return [each for each in found if not any(other.startswith((f"{each}<", f"{each}>")) for other in found)]
