"""Edits the track of one group or node during one log entry.

A subject is down while it has an *impairment*, such as a missing resource or a gap that its owner has reported.
Impairments that overlap therefore make one outage, and only time in service counts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from clussvc.model.hot_values import replace
from clussvc.model.outages.ledger import IMPAIRMENTS_MAX, RECENT_MAX, Track
from clussvc.model.outages.outage import Outage
from clussvc.state.apply.outages import intervals


class TrackEditor:
    """A mutable copy of a track."""

    def __init__(self, track: Track, blank: Outage) -> None:
        """``blank`` has the subject, the prefix for new ids, and the entry's time as ``noticed_ms``."""
        self._original = track
        self._blank = blank
        self._ids = 0
        self.track = track
        self.outages = list(track.outages)

    @property
    def in_service(self) -> bool:
        """Whether the subject is serving or down."""
        return bool(self.track.periods) and self.track.periods[-1][1] is None

    @property
    def open(self) -> Outage | None:
        """The current outage."""
        return self.outages[-1] if self.outages and self.outages[-1].ended_ms is None else None

    def outage(self, cause: str, node: str, start_ms: tuple[int, int, int], *, planned: bool = False) -> Outage:
        """Return a new open outage. ``start_ms`` has its earliest, its estimated and its latest start."""
        earliest_ms, began_ms, latest_ms = start_ms
        began_ms = min(began_ms, latest_ms)
        return replace(
            self._blank,
            cause=cause,
            node=node,
            planned=planned,
            earliest_ms=min(earliest_ms, began_ms),
            began_ms=began_ms,
            latest_ms=latest_ms,
        )

    def enter_service(self, at_ms: int) -> int:
        """Begin a period in service, not before the end of the previous one. Return its start."""
        periods = self.track.periods
        at_ms = max(at_ms, periods[-1][1] or 0) if periods else at_ms
        at_ms = min(at_ms, self._blank.noticed_ms or at_ms)
        self.track = replace(self.track, periods=(*periods, (at_ms, None))[-RECENT_MAX:])
        return at_ms

    def leave_service(self, at_ms: int) -> int:
        """End the period in service, and with it the open outage. Return its end."""
        *earlier, (since_ms, _) = self.track.periods
        if (outage := self.open) is not None:
            self.outages[-1] = replace(intervals.ended(outage, at_ms, at_ms), recovered=False)
        # A command is dated when it arrives, and may be committed after reports with later dates.
        at_ms = max(at_ms, since_ms)
        self.track = replace(self.track, periods=(*earlier, (since_ms, at_ms)), impairments=(), restored_ms=(0, 0))
        return at_ms

    def abandon_start(self, since_ms: int, until_ms: int) -> None:
        """Note a period in which a first start may have succeeded without a report."""
        if since_ms < until_ms:
            abandoned = *self.track.abandoned, (since_ms, until_ms)
            self.track = replace(self.track, abandoned=abandoned[-RECENT_MAX:])

    def impair(self, key: str, outage: Outage) -> None:
        """Add an outage that lasts until :meth:`restore` is called with this key."""
        impairments = self.track.impairments
        if self.in_service and key not in impairments:
            if len(impairments) >= IMPAIRMENTS_MAX:
                return
            self.track = replace(self.track, impairments=(*impairments, key))
        self.add(outage)

    def restore(self, key: str, earliest_end_ms: int, ended_ms: int) -> None:
        """End an impairment. The outage ends with the last one."""
        if key not in self.track.impairments:
            return
        remaining = tuple(other for other in self.track.impairments if other != key)
        restored_ms = max(earliest_end_ms, self.track.restored_ms[0]), max(ended_ms, self.track.restored_ms[1])
        self.track = replace(self.track, impairments=remaining, restored_ms=restored_ms if remaining else (0, 0))
        if not remaining and (outage := self.open) is not None:
            self.outages[-1] = intervals.ended(outage, *restored_ms)

    def add(self, outage: Outage) -> None:
        """Add the parts of an outage that fall into the periods in service."""
        for start in self.track.abandoned:
            self._add_possible(outage, *start)
        for since_ms, until_ms in self.track.periods:
            if outage.ended_ms is not None and outage.ended_ms <= since_ms and outage.earliest_ms < since_ms:
                return
            part = intervals.not_before(outage, min(since_ms, self._blank.noticed_ms or since_ms))
            if until_ms is None or (part.ended_ms is not None and part.ended_ms <= until_ms):
                self._merge(part)
            elif part.began_ms < until_ms:
                self._merge(replace(intervals.ended(part, part.earliest_end_ms or until_ms, until_ms), recovered=False))

    def add_late(self, outage: Outage, ends_ms: Iterable[int]) -> None:
        """Add an outage of which only the start was reported. It has lasted until the next known event at most."""
        limits_ms = [*ends_ms, *(until_ms or 0 for _, until_ms in (*self.track.periods, *self.track.abandoned))]
        for known in self.outages:
            limits_ms.append(known.began_ms)
            if known.assigned_ms is not None and known.assigned_ms > outage.began_ms:
                limits_ms.append(known.ended_ms or 0)
        ended_ms = min((at_ms for at_ms in limits_ms if at_ms > outage.began_ms), default=outage.began_ms)
        self.add(intervals.ended(outage, outage.began_ms, ended_ms))

    def _add_possible(self, outage: Outage, since_ms: int, until_ms: int) -> None:
        """Add the part of an outage in which the group may have been in service. It counts as no downtime."""
        from_ms = max(outage.earliest_ms, since_ms)
        if from_ms < until_ms and (outage.ended_ms is None or outage.ended_ms > since_ms):
            part = replace(outage, earliest_ms=from_ms, began_ms=until_ms, certain=False, doubts=(), recovered=False)
            self._merge(intervals.ended(part, until_ms, until_ms))

    def doubt(self, from_ms: int, until_ms: int) -> None:
        """Note that the subject may have served in this period, whichever outages it overlaps."""
        for position, outage in enumerate(self.outages):
            end_ms = until_ms if outage.ended_ms is None else min(until_ms, outage.ended_ms)
            self.outages[position] = intervals.with_doubt(outage, from_ms, end_ms)

    def _merge(self, outage: Outage) -> None:
        if outage.ended_ms is not None and self.open is not None and intervals.overlap(self.open, outage):
            # The other impairments may turn out to have ended earlier.
            earliest_end_ms, ended_ms = self.track.restored_ms
            self.track = replace(self.track, restored_ms=(earliest_end_ms, max(ended_ms, outage.ended_ms)))
        overlapping = [known for known in self.outages if intervals.overlap(known, outage)]
        if not overlapping:
            self._ids += 1
            outage = replace(outage, id=f"{self._blank.id}/{self._ids}")
        for known in reversed(overlapping):
            self.outages.remove(known)
            outage = intervals.union(known, outage)
        is_open = outage.ended_ms is None
        position = sum(is_open or known.began_ms < outage.began_ms for known in self.outages)
        self.outages.insert(position, outage)
        for neighbour in range(position, min(position + 2, len(self.outages))):
            self.outages[neighbour] = intervals.not_before(self.outages[neighbour], self.served_from_ms(neighbour))

    def served_from_ms(self, position: int) -> int:
        """Return when the subject began to serve before the outage at this position."""
        began_ms = self.outages[position].began_ms
        starts_ms = [since_ms for since_ms, _ in self.track.periods if since_ms <= began_ms]
        if not self.outages[position].certain:
            starts_ms = [since_ms for since_ms, until_ms in self.track.abandoned if until_ms == began_ms] or starts_ms
        previous_end_ms = self.outages[position - 1].ended_ms if position else None
        return max([*starts_ms, min(previous_end_ms or 0, began_ms)])

    def result(self) -> Track:
        """Return the edited track; the original object if nothing has changed."""
        outages = tuple(self.outages[-RECENT_MAX:])
        return self.track if outages == self.track.outages else replace(self.track, outages=outages)

    def changed_outages(self) -> Iterator[Outage]:
        """Yield the rows that the table must withdraw, replace or add."""
        known = self._original.outages
        kept = {outage.id for outage in self.outages}
        yield from (replace(outage, withdrawn=True) for outage in known if outage.id not in kept)
        yield from (outage for outage in self.outages if outage not in known)
