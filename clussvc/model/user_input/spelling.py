"""Spelling suggestions: finds the known name that is closest to a mistyped one."""

from __future__ import annotations

from collections.abc import Iterable


def closest_name(typed: str, known: Iterable[str], *, short: bool = False) -> str | None:
    """Return the known name that differs from ``typed`` by a typing error, ignoring case, or None.

    Names of ten or more characters may be two edits away, and those of five or more one. Shorter names are too close to
    other valid words, so only swapped letters count for them, unless ``short`` is set.
    """
    folded, found = typed.casefold(), []
    for name in known:
        allowed = 2 if len(name) >= 10 else 1
        if abs(len(name) - len(folded)) > allowed:
            continue
        if len(name) < 5 and not short and sorted(folded) != sorted(name.casefold()):
            continue
        if (distance := _distance(folded, name.casefold())) <= allowed:
            found.append((distance, name))
    return min(found)[1] if found else None


def _distance(one: str, other: str) -> int:
    """The number of insertions, deletions, replacements and swaps of neighbours that turn one text into the other."""
    rows = [list(range(len(other) + 1))]
    for i, char in enumerate(one, start=1):
        row = [i]
        for j, theirs in enumerate(other, start=1):
            best = min(rows[-1][j] + 1, row[-1] + 1, rows[-1][j - 1] + (char != theirs))
            swapped = i > 1 and j > 1 and char == other[j - 2] and one[i - 2] == theirs
            row.append(min(best, rows[-2][j - 2] + 1) if swapped else best)
        rows.append(row)
    return rows[-1][-1]
