"""Names as people type them: what looks alike names one thing, and no new name is one that commands cannot say."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol, TypeVar

from clussvc.model import reports
from clussvc.model.reports import Report
from clussvc.model.text import DASHES, QUOTES, as_name


class _Named(Protocol):
    @property
    def name(self) -> str: ...


T = TypeVar("T", bound=_Named)

_MARKS = "".join({mark for pair in QUOTES for mark in pair})


def meant(name: str, look: Callable[[str], T | None], things: Iterable[T]) -> T | None:
    """What a name means: exactly that, else what looks the same; ``look`` knows identifiers as well."""
    found = look(name)
    if found is not None:
        return found
    typed = as_name(name)
    if not typed:
        return None
    found = look(typed)
    if found is not None:
        return found
    wanted = typed.casefold()
    return next((thing for thing in things if as_name(thing.name).casefold() == wanted), None)


def new_name(kind: str, name: str) -> str | Report:
    """A new name as it is to be stored, or why commands could not say it; whether it is free, the log decides."""
    stored = as_name(name)
    why = ""
    if "*" in stored:
        why = "'*' means all of them"
    elif stored[:1] == "-" or stored[:1] in [*DASHES]:
        why = "it begins with a dash, like an option"
    elif stored[:1] in [*_MARKS] or stored[-1:] in [*_MARKS]:
        why = 'it has quotation marks of its own; put plain ones (") around it for the shell, or none'
    elif kind == "network" and "," in stored:
        why = "a comma separates the names of networks"
    return reports.bad_name(kind, stored, why) if why else stored
