"""The runs of an owner's groups: the periods in which all wanted resources were online.

A report carries only the newest states, so a group can start and stop again without a trace in them. Such runs are
reported separately. They only date outages (docs/decisions/outages.md).
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import zip_longest
from typing import Final

from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.states import ResourceState
from clussvc.state.updates import GroupRun

RUNS_PER_GROUP_MAX: Final = 8
"""A further run extends the last one."""
GROUPS_PER_REPORT_MAX: Final = 100
LATE_MS: Final = 50
"""The states are enough to date a start that is reported within this time."""


@dataclass(slots=True)
class _Run:
    began_ms: int
    is_known: bool
    """The log has the run up to ``began_ms``, which may then be later than its start."""
    ended_ms: int | None = None
    resource: ResourceId | None = None
    """The resource that has ended it; None if the group was no longer wanted."""
    has_failed: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Stop:
    """The time between two runs of a group."""

    group: GroupId
    resource: ResourceId
    has_failed: bool
    began_ms: int
    ended_ms: int


class GroupRuns:
    """The current run of each group, and the earlier ones that the log may lack. Times are on the steady clock."""

    def __init__(self) -> None:
        self._runs: dict[GroupId, list[_Run]] = {}
        self._unsettled: dict[GroupId, None] = {}
        """The groups with a start or an end that the log may lack."""

    def follow(
        self, group: GroupId, wanted: Mapping[ResourceId, LocalResource], at_ms: int, *, has_started: bool
    ) -> None:
        """Begin or end the group's run. ``has_started`` means that a resource has just come online."""
        runs = self._runs.get(group)
        if runs and runs[-1].ended_ms is None:
            self._end_if_stopped(group, wanted, at_ms)
        elif wanted and all(local.reported_state[0] is ResourceState.ONLINE for local in wanted.values()):
            began_ms = max(at_ms, *(local.started_ms or 0 for local in wanted.values()))
            self._begin(group, _Run(began_ms, is_known=not has_started and not runs))

    def _begin(self, group: GroupId, run: _Run) -> None:
        runs = self._runs.setdefault(group, [])
        if len(runs) == RUNS_PER_GROUP_MAX:
            run = _Run(runs.pop().began_ms, is_known=False)
        runs.append(run)
        if not run.is_known:
            self._unsettled[group] = None

    def _end_if_stopped(self, group: GroupId, wanted: Mapping[ResourceId, LocalResource], at_ms: int) -> None:
        run = self._runs[group][-1]
        stops = [(local.stopped_ms, key) for key, local in wanted.items() if local.stopped_ms is not None]
        # A resource that had stopped before it became wanted is starting for the first time.
        stops = [(stopped_ms, key) for stopped_ms, key in stops if stopped_ms >= run.began_ms]
        if stops or not wanted:
            run.ended_ms, run.resource = min(stops, default=(at_ms, None))
            run.has_failed = run.resource is not None and wanted[run.resource].state is ResourceState.FAILED
            self._unsettled[group] = None

    def has_hidden(self, now_ms: int) -> bool:
        """Return whether a run must be reported even if no state differs from the log."""
        return any(self._is_hidden(group, now_ms, ()) for group in self._unsettled)

    def unreported(self, now_ms: int, *, changed: Container[GroupId], until_ms: int | None) -> tuple[GroupRun, ...]:
        """Return the runs that the states of the ``changed`` groups do not show, as they were before ``until_ms``."""
        groups = [group for group in self._unsettled if self._is_hidden(group, now_ms, changed)]
        until_ms = now_ms + 1 if until_ms is None else until_ms
        reports = []
        for group in groups[:GROUPS_PER_REPORT_MAX]:
            earlier = (run for run in self._runs[group] if run.began_ms < until_ms)
            reports += [_with_ages(group, run, now_ms, until_ms) for run in earlier]
        return tuple(reports)

    def of_release(self, group: GroupId, now_ms: int) -> tuple[GroupRun, ...]:
        """Return all runs of a stopped group that the log has not confirmed."""
        return tuple(_with_ages(group, run, now_ms, now_ms + 1) for run in self._runs.get(group, ()))

    def unsettled_stops(self, now_ms: int) -> Iterator[Stop]:
        """Yield the stops that the log may lack. One that still lasts ends at ``now_ms``."""
        for group in self._unsettled:
            runs = self._runs[group]
            for run, following in zip_longest(runs, runs[1:]):
                if run.ended_ms is not None and run.resource is not None:
                    yield Stop(
                        group=group,
                        resource=run.resource,
                        has_failed=run.has_failed,
                        began_ms=run.ended_ms,
                        ended_ms=following.began_ms if following else now_ms,
                    )

    def _is_hidden(self, group: GroupId, now_ms: int, changed: Container[GroupId]) -> bool:
        run, *later = self._runs[group]
        if later:
            return True
        is_late = group in changed and now_ms - run.began_ms > LATE_MS
        return not run.is_known and (run.ended_ms is not None or is_late)

    def settle(self, groups: Iterable[GroupId], at_ms: int) -> None:
        """Forget what happened to these groups until this time, because the log has it."""
        for group in groups:
            runs = [run for run in self._runs.pop(group, ()) if run.ended_ms is None or run.ended_ms > at_ms]
            if runs:
                self._runs[group] = runs
            if runs and runs[0].began_ms <= at_ms:
                runs[0].began_ms, runs[0].is_known = at_ms + 1, True
            if all(run.is_known and run.ended_ms is None for run in runs):
                self._unsettled.pop(group, None)

    def settle_all(self, at_ms: int) -> None:
        """Note that the log lacks nothing."""
        self.settle([*self._unsettled], at_ms)

    def drop(self, group: GroupId) -> None:
        """Forget the current run of a group that this node no longer owns. Those that have ended are still reported."""
        runs = [run for run in self._runs.pop(group, ()) if run.ended_ms is not None]
        if runs:
            self._runs[group] = runs
        else:
            self._unsettled.pop(group, None)


def _with_ages(group: GroupId, run: _Run, now_ms: int, until_ms: int) -> GroupRun:
    began_ago_ms = None if run.is_known else now_ms - run.began_ms
    if run.ended_ms is None or run.ended_ms >= until_ms:
        return GroupRun(group=group, began_ago_ms=began_ago_ms)
    return GroupRun(
        group=group,
        began_ago_ms=began_ago_ms,
        ended_ago_ms=now_ms - run.ended_ms,
        resource=run.resource,
        has_failed=run.has_failed,
    )
