"""Append checker: finds list entries that were lost, duplicated, or stored although the client was told otherwise.

Clients append unique entries to lists, which are read at the end. An acknowledged entry must appear exactly once, an
entry with an unknown outcome at most once, and a refused or failed entry not at all.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from tests.torture.history import Kind, Operation, Outcome


@dataclass(frozen=True, slots=True, kw_only=True)
class AppendVerdict:
    """The result of the append check. Each tuple lists the affected entries."""

    acknowledged: int
    lost: tuple[str, ...]
    """Entries that were acknowledged but are missing."""
    twice: tuple[str, ...]
    """Entries that appear more than once."""
    phantoms: tuple[str, ...]
    """Entries that appear although they were refused, failed, or were never sent."""

    @property
    def good(self) -> bool:
        """Whether no invariant was violated."""
        return not (self.lost or self.twice or self.phantoms)


def entries_of(value: str | None) -> list[str]:
    """Split a list's value into its space-separated entries."""
    return (value or "").split()


def check_appends(operations: Iterable[Operation], final: Mapping[str, str | None]) -> AppendVerdict:
    """Check all appends against the final contents of the lists."""
    there = Counter(entry for value in final.values() for entry in entries_of(value))
    appends = [one for one in operations if one.kind is Kind.APPEND]
    acknowledged = [one.entry for one in appends if one.outcome is Outcome.ACKNOWLEDGED]
    possible = {one.entry for one in appends if one.outcome in (Outcome.ACKNOWLEDGED, Outcome.UNKNOWN)}
    return AppendVerdict(
        acknowledged=len(acknowledged),
        lost=tuple(entry for entry in acknowledged if not there[entry]),
        twice=tuple(entry for entry, count in there.items() if count > 1),
        phantoms=tuple(entry for entry in there if entry not in possible),
    )
