"""Comparison of the outages that the clients saw with those in the history. Times are the nodes', in seconds."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from benchmarks.years import client
from benchmarks.years.client import ADDRESSES, Answer
from benchmarks.years.setting import Setting

Span = tuple[float, float]


@dataclass(frozen=True)
class Comparison:
    """The outages of one group."""

    both: list[tuple[Span, Span]]
    only_client: list[Span]
    only_history: list[Span]


def interruptions(answers: Sequence[Answer]) -> list[Span]:
    """Return the times between two answers in which a request failed or the server changed."""
    return [
        (before.at_s, after.at_s)
        for before, after in pairwise(answers)
        if after.number != before.number + 1 or after.node != before.node
    ]


def compare(seen: Sequence[Span], recorded: Sequence[Span]) -> Comparison:
    """Pair each outage of the client with at most one recorded outage that overlaps it."""
    result = Comparison(both=[], only_client=[], only_history=list(recorded))
    for began_s, ended_s in seen:
        overlapping = [span for span in result.only_history if span[0] <= ended_s and began_s <= span[1]]
        if overlapping:
            result.only_history.remove(overlapping[0])
            result.both.append(((began_s, ended_s), overlapping[0]))
        else:
            result.only_client.append((began_s, ended_s))
    return result


def compare_since(setting: Setting, since_s: float) -> dict[str, Comparison]:
    """Compare the outages of each group since then, with the history of NODE1."""
    with setting.api() as api:
        rows = api.call("Insight", "outages", int(since_s * 1000))
    shifted_s = setting.calendar.shifted_s
    comparisons = {}
    for group in ADDRESSES:
        gaps = [gap for row in rows if row["name"] == group for gap in row["gaps"]]
        recorded = [(gap["began_ms"] / 1000, (gap["ended_ms"] or float("inf")) / 1000) for gap in gaps]
        real = interruptions(client.answers(setting.lab, group))
        seen = [(shifted_s(began_s), shifted_s(ended_s)) for began_s, ended_s in real if shifted_s(ended_s) >= since_s]
        comparisons[group] = compare(seen, recorded)
    return comparisons
