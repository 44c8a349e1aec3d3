"""Combines, bounds and compares the texts that nodes report."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.texts import with_texts


class Reasons(Fact, code="reasons"):
    """Several reasons apply at once."""

    parts: tuple[Text, ...]
    omitted: int = 0

    def wording(self) -> str:
        return "; ".join(self.parts) + (f"; and {self.omitted} more" if self.omitted else "")


def all_of(*reasons: str, omitted: int = 0) -> str:
    """Return one text for the reasons that are not empty."""
    parts = tuple(filter(None, reasons))
    if len(parts) > 1 or omitted:
        return Reasons(parts=parts, omitted=omitted)
    return parts[0] if parts else ""


def parts_of(text: str) -> list[str]:
    """Invert :func:`all_of`, also where it was nested."""
    if isinstance(text, Reasons) and not text.omitted:
        return [part for nested in text.parts for part in parts_of(nested)]
    return [text] if text else []


def bounded(text: str, length_max: int) -> str:
    """Return the text with its fact, or only its start if it is too long. That bounds the fields too."""
    return text if len(text) <= length_max else text[:length_max]


def is_same_report(own: object, recorded: object) -> bool:
    """Return whether the log already has what a node would report. Level 4 stores some facts in another wording."""
    return own == recorded or own == with_texts(recorded, _in_todays_wording)


def _in_todays_wording(text: str, _place: str) -> str:
    return text.with_fields() if isinstance(text, Fact) else text
