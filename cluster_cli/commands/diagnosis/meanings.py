"""Every code and name that the product prints, with its meaning. It loads all facts, so import it only when needed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from importlib import import_module
from typing import Final, NamedTuple

from clussvc.admin.packages.discovery import has_part
from clussvc.diagnostics import problem_codes
from clussvc.diagnostics.codes import errors, log_events, risks, warnings
from clussvc.model.facts.catalogue import declared_facts
from clussvc.model.facts.fact import Fact
from clussvc.model.resources.conditions import code_in
from clussvc.model.service_log import event_names
from clussvc.resources.manifests import BUILT_IN
from cluster_cli import exit_codes

_TABLES: Final = {
    "problem": problem_codes.ALL,
    "error": errors.ALL,
    "risk": risks.ALL,
    "warning": warnings.ALL,
    "log line": log_events.ALL,
}


class Entry(NamedTuple):
    """One meaning of a code. The field names are JSON keys."""

    kind: str
    name: str
    """A ``*`` stands for a part that varies."""
    number: int | None
    meaning: str
    fields: tuple[str, ...] = ()
    """The fields of the fact with this code."""

    def matches(self, pattern: str) -> bool:
        """Return whether the user's pattern selects the entry. A warning's key may be given with its subject."""
        name = code_in(pattern).partition(" ")[0] if self.kind == "warning" else pattern
        is_number = self.number is not None and pattern == str(self.number)
        if self.kind == "cluster.exe status" and self.number:
            is_number = is_number or pattern == str(self.number & 0xFF)  # A shell shows only the low byte.
        return fnmatchcase(self.name, name) or ("*" in self.name and fnmatchcase(name, self.name)) or is_number

    def cells(self) -> tuple[str, ...]:
        """Return the row of the table."""
        fields = f" Fields: {', '.join(self.fields)}." if self.fields else ""
        return self.kind, self.name, "" if self.number is None else str(self.number), self.meaning + fields


def all_entries() -> Iterator[Entry]:
    """Yield the entries of every kind."""
    for kind, table in _TABLES.items():
        for code, meaning in _by_code(table):
            yield Entry(kind, code, event_names.OTHER_NUMBERS.get(code), meaning)
    facts = {entry.name: entry for entry in fact_entries()}
    for name, meaning in _by_code(event_names.ALL):
        fact = facts.pop(name, None)
        yield Entry("event", name, event_names.NUMBERS.get(name), meaning, fact.fields if fact else ())
    yield from facts.values()
    for number, (name, meaning) in event_names.NLB_NUMBERS.items():
        yield Entry("load-balancing event", name, number, meaning)
    for exit_code, meaning in exit_codes.MEANINGS.items():
        yield Entry("exit code", "", exit_code.value, meaning)
    for status, meaning in sorted((exit_codes.STATUS_MEANINGS | exit_codes.RARE_STATUS_MEANINGS).items()):
        yield Entry("cluster.exe status", "", status, meaning)
    for status, meaning in exit_codes.NLB_STATUS_MEANINGS.items():
        yield Entry("nlb status", "", status, meaning)


def fact_entries() -> list[Entry]:
    """Return the facts of the model, and those in the module ``facts`` of each built-in package, sorted by code."""
    for manifest in BUILT_IN:
        if has_part(manifest, "facts"):
            import_module(f"{manifest.package}.facts")
    built_in = {code: fact for code, fact in declared_facts().items() if fact.__module__.startswith("clussvc.")}
    return [_fact_entry(built_in[code]) for code in sorted(built_in)]


def _fact_entry(fact: type[Fact]) -> Entry:
    meaning = (fact.__doc__ or "").partition("\n")[0].replace("``", "'")
    return Entry("fact", fact.code, event_names.OTHER_NUMBERS.get(fact.code), meaning, tuple(sorted(fact.field_names)))


def _by_code(table: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    for codes, meaning in table.items():
        for code in codes.split():
            yield code, meaning
