"""Arithmetic on outages. Each function keeps the order of their five times, whatever the clocks have said."""

from __future__ import annotations

from clussvc.model.hot_values import replace
from clussvc.model.outages.ledger import DOUBTS_MAX
from clussvc.model.outages.outage import Outage


def not_before(outage: Outage, at_ms: int) -> Outage:
    """Return the outage without the part before this time."""
    if outage.earliest_ms >= at_ms:
        return outage
    latest_ms = max(outage.latest_ms, at_ms)
    later = replace(outage, earliest_ms=at_ms, began_ms=max(outage.began_ms, at_ms), latest_ms=latest_ms)
    if outage.ended_ms is None or outage.earliest_end_ms is None:
        return later
    return ended(later, outage.earliest_end_ms, outage.ended_ms)


def ended(outage: Outage, earliest_end_ms: int, ended_ms: int) -> Outage:
    """Return the outage with these bounds for its end."""
    ended_ms = max(ended_ms, outage.earliest_ms)
    began_ms = min(outage.began_ms, ended_ms)
    latest_ms = min(outage.latest_ms, ended_ms) if outage.certain else ended_ms
    return replace(
        outage,
        began_ms=began_ms,
        latest_ms=latest_ms,
        earliest_end_ms=min(max(earliest_end_ms, latest_ms), ended_ms),
        ended_ms=ended_ms,
        failed_ms=outage.failed_ms if outage.failed_ms is None or outage.failed_ms < ended_ms else None,
    )


def with_doubt(outage: Outage, from_ms: int, until_ms: int) -> Outage:
    """Return the outage with a period in which the group may have served."""
    from_ms = max(from_ms, outage.latest_ms)
    if from_ms >= until_ms or not outage.certain:
        return outage
    doubts: list[tuple[int, int]] = []
    for start_ms, end_ms in sorted((*outage.doubts, (from_ms, until_ms))):
        if doubts and start_ms <= doubts[-1][1]:
            doubts[-1] = doubts[-1][0], max(end_ms, doubts[-1][1])
        else:
            doubts.append((start_ms, end_ms))
    if len(doubts) > DOUBTS_MAX:
        closest = min(range(DOUBTS_MAX), key=lambda position: doubts[position + 1][0] - doubts[position][1])
        doubts[closest : closest + 2] = [(doubts[closest][0], doubts[closest + 1][1])]
    return replace(outage, doubts=tuple(doubts))


def overlap(one: Outage, other: Outage) -> bool:
    """Return whether the estimates of two outages overlap or touch."""
    first, second = sorted((one, other), key=lambda outage: outage.began_ms)
    return first.ended_ms is None or second.began_ms <= first.ended_ms


def union(known: Outage, new: Outage) -> Outage:
    """Return one outage for two that overlap. It has the id of ``known``, and the cause of the one that began first."""
    first, second = (new, known) if new.began_ms < known.began_ms else (known, new)
    both = replace(
        known,
        node=first.node,
        cause=first.cause,
        planned=first.planned,
        failed_ms=first.failed_ms,
        setback=first.setback,
        earliest_ms=min(known.earliest_ms, new.earliest_ms),
        began_ms=first.began_ms,
        assigned_ms=known.assigned_ms or new.assigned_ms,
        new_node=known.new_node or new.new_node,
    )
    if both.planned and both.failed_ms is None and not second.planned:
        both = replace(both, failed_ms=second.began_ms, setback=second.cause)
    return _with_certain_parts(both, known, new)


def _with_certain_parts(both: Outage, known: Outage, new: Outage) -> Outage:
    """Give the union its latest start and its end. What lies between the certain parts of the two is in doubt."""
    ends_ms = [outage.ended_ms for outage in (known, new) if outage.ended_ms is not None]
    is_open = len(ends_ms) < 2
    parts = sorted((outage for outage in (known, new) if outage.certain), key=lambda outage: outage.latest_ms)
    if not parts or (is_open and all(part.ended_ms is not None for part in parts)):
        both = replace(both, certain=False, latest_ms=both.began_ms, doubts=())
        parts = []
    else:
        both = replace(both, certain=True, latest_ms=parts[0].latest_ms, doubts=parts[0].doubts)
    for part in parts[1:]:
        if parts[0].earliest_end_ms is not None:
            both = with_doubt(both, parts[0].earliest_end_ms, part.latest_ms)
        for from_ms, until_ms in part.doubts:
            both = with_doubt(both, from_ms, until_ms)
    if is_open:
        return replace(both, earliest_end_ms=None, ended_ms=None, recovered=True)
    earliest_end_ms = max((part.earliest_end_ms or 0 for part in parts), default=0)
    return ended(both, earliest_end_ms, max(ends_ms))
