"""Object names: tolerant look-up of typed names, and validation of new names."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

from clussvc.model import reports
from clussvc.model.reports import Report
from clussvc.model.user_input.text import DASHES, QUOTES, normalize_name


class _Named(Protocol):
    @property
    def name(self) -> str: ...


_QUOTE_MARKS = "".join({mark for pair in QUOTES for mark in pair})


def resolve_name[T: _Named](name: str, lookup: Callable[[str], T | None], objects: Iterable[T]) -> T | None:
    """Find an object by its exact name, or else by a name that looks the same. ``lookup`` also accepts ids."""
    found = lookup(name)
    if found is not None:
        return found
    typed = normalize_name(name)
    if not typed:
        return None
    found = lookup(typed)
    if found is not None:
        return found
    wanted = typed.casefold()
    return next((item for item in objects if normalize_name(item.name).casefold() == wanted), None)


def new_name(kind: str, name: str) -> str | Report:
    """Return a new name in its stored form, or a refusal if it could not be typed unambiguously in a command.

    ``apply`` decides whether the name is free.
    """
    stored = normalize_name(name)
    reason = ""
    if "*" in stored:
        reason = "'*' stands for all objects"
    elif stored[:1] == "-" or stored[:1] in [*DASHES]:
        reason = "it begins with a dash, like an option"
    elif stored[:1] in [*_QUOTE_MARKS] or stored[-1:] in [*_QUOTE_MARKS]:
        reason = 'it starts or ends with a quotation mark; use only plain quotes (") around it for the shell'
    elif kind == "network" and "," in stored:
        reason = "commas separate network names"
    return reports.bad_name(kind, stored, reason) if reason else stored
