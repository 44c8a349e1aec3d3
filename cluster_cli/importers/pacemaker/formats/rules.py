"""Rule expressions in the nearly identical syntaxes of crmsh and pcs."""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.formats.document import element
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

DEPTH_MAX: Final = 20
_COMPARISONS: Final = ("lt", "gt", "lte", "gte", "eq", "ne")
_TYPES: Final = ("string", "integer", "number", "version")
_DATE_FIELDS: Final = (
    *("years", "months", "weeks", "days", "hours", "minutes", "seconds"),
    *("monthdays", "weekdays", "yeardays", "weekyears", "moon"),
)


def read_rule(words: Words, depth: int = 0) -> Element:
    """Consume expressions that are joined by ``and`` and ``or``. As in pcs, both bind equally, from the left."""
    rule = Element("rule")
    rule.append(_term(words, depth))
    while operator := words.accept("and", "or"):
        if rule.get("boolean-op", operator) != operator:
            inner, rule, depth = rule, Element("rule"), depth + 1
            inner.set("score", "0")
            rule.append(inner)
        rule.set("boolean-op", operator)
        rule.append(_term(words, depth))
    if len(rule) == 1 and rule[0].tag == "rule":
        rule = rule[0]
        del rule.attrib["score"]
    return rule


def _term(words: Words, depth: int) -> Element:
    if depth > DEPTH_MAX:
        raise NotUnderstood(f"its rule is nested more than {DEPTH_MAX} levels deep")
    if words.accept("("):
        inner = read_rule(words, depth + 1)
        words.expect(")")
        inner.set("score", "0")
        return inner[0] if len(inner) == 1 else inner
    if test := words.accept("defined", "not_defined"):
        return Element("expression", attribute=words.name("an attribute"), operation=test)
    if keyword := words.accept("date", "date-spec"):
        return _date(words, "spec" if keyword == "date-spec" else "")
    attribute = words.name("an expression")
    kind, _, test = words.peek().lower().rpartition(":")
    if test not in _COMPARISONS or kind not in ("", *_TYPES):
        raise words.unexpected()
    words.take("a comparison")
    if words.peek(1) not in ("", "and", "or", ")", "rule"):
        kind = kind or words.accept(*_TYPES)
    found = element("expression", {"attribute": attribute, "operation": test, "type": kind})
    value = words.take("a value")
    source, brace, name = value.partition("{")
    if brace and source in ("param", "meta") and name.endswith("}"):
        found.set("value-source", source)
        value = name[:-1]
    found.set("value", value)
    return found


def _date(words: Words, test: str) -> Element:
    test = test or words.expect("gt", "lt", "in", "in_range", "spec", "date_spec")
    if test in ("spec", "date_spec"):
        found = Element("date_expression", operation="date_spec")
        found.append(element("date_spec", words.pairs(*_DATE_FIELDS)))
        return found
    limits = words.pairs("start", "end")
    if test in ("gt", "lt"):
        limits = limits or {"start" if test == "gt" else "end": words.take("a date")}
        return Element("date_expression", limits, operation=test)
    if not limits:
        limits = {} if words.peek() == "to" else {"start": words.take("a date")}
        words.expect("to")
        limits |= {} if words.accept("duration") else {"end": words.take("a date")}
    found = Element("date_expression", limits, operation="in_range")
    if duration := words.pairs(*_DATE_FIELDS):
        found.append(element("duration", duration))
    return found
