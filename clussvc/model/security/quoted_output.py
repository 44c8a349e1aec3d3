"""Removes quoted program output from a text, for callers who may not read logs.

A text names its problem first. Whatever it quotes follows a mark: a colon or an opening parenthesis, with a space.
Everything from the first mark on counts as output, so the rule also covers plug-ins, stored texts, and sentences that
embed such a text (docs/decisions/interfaces.md).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.resources.failures import (
    CRASH_LOOP,
    FAILS_ALONE,
    NO_INTERFACE_IN_SUBNET,
    NO_RESPONSE,
    NOT_FINISHED,
    NOT_IN_SUBNET,
    RESTART_DUE,
)

WITHHELD: Final = "[details withheld]"

_INTRODUCTIONS: Final = (
    r"\b(?:online|resume) failed: ",
    "it could not be terminated: ",
    "^failback: ",
    RESTART_DUE,
    CRASH_LOOP,
    r"\b(?:process|returned|Operation) \d+ \([^()]*\)",
    r" \(\d+ of \d+ restarts used[^()]*\)",
)
"""The cluster's own words that contain a mark, but are followed by a problem instead of a quotation."""
_MARKS: Final = (": ", r" \(", "\n", r"(?<=script returned) (?!False|None|-?\d)", "(?<=last output was) ")
_NEXT_MARK: Final = re.compile(f"{'|'.join(_INTRODUCTIONS)}|(?P<mark>{'|'.join(_MARKS)})")
_FACTS: Final = (
    r"\b(?:ended with exit|exited with|ended with|exit|HTTP) status \d{1,3}\b",
    rf"(?:{NO_RESPONSE}|{NOT_FINISHED}) \d{{1,6}} m?s",
    r"reported \d{1,6} s later$",
    FAILS_ALONE,
    NO_INTERFACE_IN_SUBNET,
    NOT_IN_SUBNET,
)
"""Fixed phrases that are kept wherever they are, because they are the outcome or because diagnostics read them."""
_FACT: Final = re.compile("|".join(_FACTS))


def without_output(text: str, start: int = 0) -> str:
    """Return the text up to its first mark from ``start`` on, with the exit status if that comes later."""
    mark = next((match for match in _NEXT_MARK.finditer(text, start) if match["mark"]), None)
    if mark is None:
        return text
    facts = dict.fromkeys(_FACT.findall(text, mark.end()))
    shown = "; ".join((f"{text[: mark.start()]} {WITHHELD}", *facts))
    return f"{shown}." if text.endswith(".") else shown


def without_nested_output(value: Any) -> Any:
    """Apply :func:`without_output` to each text in nested lists and mappings."""
    if isinstance(value, Mapping):
        return {key: without_nested_output(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [without_nested_output(item) for item in value]
    return without_output(value) if isinstance(value, str) else value
