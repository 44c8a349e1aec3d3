"""Removes quoted program output from a text, for callers who may not read logs (docs/decisions/interfaces.md).

A fact declares its fields of type ``Output``. Plain text, which plug-ins and earlier releases write, names its problem
first, and whatever it quotes follows a *mark*, such as a colon. Everything from the first mark on counts as output.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import cache
from typing import Any, Final, get_args, get_type_hints

from clussvc.model.facts.fact import Fact, Output, facts_within, is_same_text
from clussvc.model.records import Record

WITHHELD: Final = "[details withheld]"
UNREADY_EVENT: Final = "node.unready"

_MARK: Final = re.compile(r": | \(|\n|(?<=returned) (?!False|None|-?\d|to |\[details)|(?<=was) (?=['\"])")
"""A colon, a parenthesis, a line break, or the space before a value that is reported."""
_PLACEMENT_EVENTS: Final = ("group.placed", "group.moved")


def without_output(text: str, start: int = 0) -> str:
    """Return a text that may come from a resource without what it quotes. Plain text is searched from ``start`` on."""
    if isinstance(text, Fact) and type(text) is not Fact:
        return _withheld(text, without_output)
    mark = _MARK.search(text, start)
    if mark is None:
        return str(text)  # Which fields of an undeclared fact are output is not known.
    return f"{text[: mark.start()]} {WITHHELD}{'.' if text.endswith('.') else ''}"


def without_output_fields(text: str) -> str:
    """Return one of the cluster's own texts without the output that its facts declare."""
    facts = [*facts_within(text)]
    if any(type(fact) is Fact for fact in facts):
        return without_output(text)
    if isinstance(text, Fact) and any(_output_fields(type(fact)) for fact in facts):
        return _withheld(text, without_output_fields)
    return text


def _withheld(fact: Fact, cut: Callable[[str], str]) -> Fact:
    """Word the fact anew, since a stored text may say more than its fields. ``cut`` gets its other strings."""

    def shown(value: Any, is_output: bool) -> Any:
        if isinstance(value, tuple):
            return tuple(shown(item, is_output) for item in value)
        if not value or not isinstance(value, str):
            return value
        if not is_output:
            return cut(value)
        return without_output(value) if isinstance(value, Fact) and type(value) is not Fact else WITHHELD

    outputs = _output_fields(type(fact))
    changed = fact.with_fields(**{name: shown(value, name in outputs) for name, value in fact.fields.items()})
    return fact if is_same_text(changed, fact) else changed


@cache
def _output_fields(fact_class: type[Fact]) -> frozenset[str]:
    hints = get_type_hints(fact_class, include_extras=True)
    return frozenset(name for name in fact_class.field_names if _has_output(hints[name]))


def _has_output(hint: Any) -> bool:
    return hint == Output or any(map(_has_output, get_args(hint)))


def without_nested_output(value: Any) -> Any:
    """Apply :func:`without_output` to each text in nested lists and mappings."""
    if isinstance(value, Mapping):
        return {key: without_nested_output(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [without_nested_output(item) for item in value]
    return without_output(value) if isinstance(value, str) else value


def event_without_output(record: Record) -> Record:
    """Return the event without quoted output."""
    cut = without_output if _may_quote_resource(record) else without_output_fields
    return replace(record, message=cut(record.message), because=cut(record.because))


def _may_quote_resource(record: Record) -> bool:
    if record.name.startswith("operation.") or record.name in (UNREADY_EVENT, *_PLACEMENT_EVENTS):
        return True
    is_change = bool(record.author.who) or record.name.endswith((".properties", ".moved"))
    return record.kind in ("group", "resource") and not is_change and not record.name.startswith("history.")
