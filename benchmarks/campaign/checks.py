"""The campaign's verdicts. They use only what the writers recorded and what the servers contain."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from benchmarks.faults.servers import Span, served_twice
from benchmarks.faults.trial import gaps

STABLE_S: Final = 1.0
GAP_S: Final = 0.5

Row = dict[str, Any]


def missing(acknowledged: Iterable[int], stored: Collection[int]) -> list[int]:
    """Return the acknowledged numbers that are not stored."""
    return [number for number in acknowledged if number not in stored]


def overlaps(spans: Iterable[Span], since_s: float) -> list[Row]:
    """Return the periods after ``since_s`` in which two nodes accepted writes, with times relative to it."""
    recent = sorted((span for span in spans if max(span.from_s, span.to_s) > since_s), key=lambda span: span.from_s)
    return [
        {
            "nodes": [earlier.node, later.node],
            "from_s": round(later.from_s - since_s, 3),
            "for_s": round(max(min(earlier.to_s, later.to_s) - later.from_s, 0), 3),
        }
        for earlier, later in itertools.combinations(recent, 2)
        if earlier.node != later.node and served_twice([earlier, later])
    ]


def is_served(answers_s: Sequence[float], since_s: float, now_s: float) -> bool:
    """Return whether commits were acknowledged without a gap for the last STABLE_S, all of it after ``since_s``."""
    if now_s - since_s < STABLE_S:
        return False
    return all(length_s <= GAP_S for _, length_s in gaps([0, *answers_s], now_s - STABLE_S, now_s))


def violations(row: Row) -> list[str]:
    """Return what went wrong in a trial."""
    checks = {
        "commits lost": row["lost"],
        "two servers committed": row["committed_twice"],
        # A paused machine runs for a moment when it resumes (docs/safety.md). Even then it must commit nothing.
        "two servers writable": row["writable_twice"] and not row["pauses_node"],
        "no service during the fault": row["served"] is False,
        "no recovery": row["recovery_s"] is None,
        "replicas differ": row["converged"] is False,
        "command failed": row["error"],
    }
    return [violation for violation, is_present in checks.items() if is_present]
