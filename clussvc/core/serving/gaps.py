"""The periods in which an owner's groups did not serve although their resources ran, until the log has them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

from clussvc.model.ids import GroupId, RequestId
from clussvc.model.settings import GROUPS_MAX
from clussvc.state.updates import ServingGap

QUEUED_MAX: Final = 2 * GROUPS_MAX
"""Further gaps are dropped. The end of one that has been queued never is."""
PER_ENTRY_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class Moment:
    """A time that is known only within bounds, on the node's steady clock."""

    earliest_ms: int
    likely_ms: int
    latest_ms: int

    @classmethod
    def between(cls, earliest_ms: int, latest_ms: int) -> Moment:
        """Return a moment that is equally likely anywhere within the bounds."""
        return cls(earliest_ms, (earliest_ms + latest_ms) // 2, latest_ms)

    def not_before(self, at_ms: int) -> Moment:
        """Return the later one of the moment and a known time."""
        return Moment(max(self.earliest_ms, at_ms), max(self.likely_ms, at_ms), max(self.latest_ms, at_ms))


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """One reason why one group does not serve."""

    group: GroupId
    key: str
    cause: str
    began: Moment
    ended: Moment | None = None
    certain: bool = True
    planned: bool = False

    def with_ages(self, now_ms: int) -> ServingGap:
        """Return the gap for a proposal at this time."""
        ended = self.ended and self.ended.not_before(self.began.latest_ms)
        return ServingGap(
            group=self.group,
            key=self.key,
            cause=self.cause,
            certain=self.certain,
            planned=self.planned,
            earliest_ago_ms=now_ms - self.began.earliest_ms,
            began_ago_ms=now_ms - self.began.likely_ms,
            latest_ago_ms=now_ms - self.began.latest_ms,
            earliest_end_ago_ms=now_ms - ended.earliest_ms if ended else None,
            ended_ago_ms=now_ms - ended.latest_ms if ended else None,
        )


class GapQueue:
    """The open gaps, and the starts and ends that the log lacks. It outlasts incarnations."""

    def __init__(self) -> None:
        self._open: dict[tuple[GroupId, str], Gap] = {}
        self._waiting: dict[tuple[GroupId, str, Moment], Gap] = {}
        """An end replaces a start that has not been proposed yet."""
        self._batch: tuple[Gap, ...] = ()
        self.request: RequestId | None = None

    @property
    def open(self) -> Mapping[tuple[GroupId, str], Gap]:
        """The gaps that have not ended, by group and key."""
        return self._open

    @property
    def has_news(self) -> bool:
        """Whether something is left to report."""
        return bool(self._batch or self._waiting)

    def add(self, gap: Gap) -> None:
        """Queue a gap that has just begun, or one that has ended without having been open here."""
        if len(self._waiting) >= QUEUED_MAX:
            return
        self._waiting[gap.group, gap.key, gap.began] = gap
        if gap.ended is None:
            self._open[gap.group, gap.key] = gap

    def end(self, gap: Gap, ended: Moment) -> None:
        """End an open gap."""
        del self._open[gap.group, gap.key]
        self._waiting[gap.group, gap.key, gap.began] = replace(gap, ended=ended)

    def batch(self, now_ms: int) -> tuple[ServingGap, ...]:
        """Return the gaps to propose. They stay the same until the log has answered ``request``."""
        if not self._batch:
            identities = list(islice(self._waiting, PER_ENTRY_MAX))
            self._batch = tuple(map(self._waiting.pop, identities))
        return tuple(gap.with_ages(now_ms) for gap in self._batch)

    def settled(self, request: RequestId) -> None:
        """Drop the current batch if the log has answered its request."""
        if request == self.request:
            self._batch, self.request = (), None
