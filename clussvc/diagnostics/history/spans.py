"""Arithmetic on sets of time spans."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

Span = tuple[int, int]


def merged(spans: Iterable[Span]) -> list[Span]:
    """Return the union of the spans, sorted and without overlaps. The functions below need that form."""
    union: list[Span] = []
    for start, end in sorted(spans):
        if union and start <= union[-1][1]:
            union[-1] = union[-1][0], max(end, union[-1][1])
        elif start < end:
            union.append((start, end))
    return union


def without(spans: Sequence[Span], holes: Sequence[Span]) -> list[Span]:
    """Return the parts of the spans outside the holes."""
    if not holes:
        return list(spans)
    left, at = [], 0
    for start, end in spans:
        from_ms = start
        while at < len(holes) and holes[at][0] < end:
            left.append((from_ms, holes[at][0]))
            from_ms = max(from_ms, holes[at][1])
            if from_ms > end:
                break
            at += 1
        left.append((from_ms, end))
    return [(start, end) for start, end in left if start < end]


def within(spans: Sequence[Span], limits: Sequence[Span]) -> list[Span]:
    """Return the parts of the spans inside the limits."""
    if not spans or not limits:
        return []
    return list(spans) if spans == limits else without(spans, without(spans, limits))


def total(spans: Iterable[Span]) -> int:
    """Return the sum of their lengths."""
    return sum(end - start for start, end in spans)
