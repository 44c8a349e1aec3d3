"""Turns a resource's observations of its own service into reports of when it stopped and resumed serving."""

from __future__ import annotations

import threading
from collections.abc import Callable

from clussvc.model.facts.fact import Fact
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import NOTICE_LENGTH_MAX, WARNINGS_MAX, ServingChanged
from clussvc.monitor.notices import notice_key, notice_text
from clussvc.system.clock import steady_ms


class ServingReporter:
    """The observations of one resource in its current run. Thread-safe."""

    def __init__(
        self, resource: ResourceId, report: Callable[[ServingChanged], None], clock: Callable[[], int] = steady_ms
    ) -> None:
        self._resource, self._report, self._clock = resource, report, clock
        self._lock = threading.Lock()
        self._latest: dict[str, tuple[bool, int]] = {}
        """For each key, whether the resource served at the last observation, and when that was."""

    def begin_run(self) -> None:
        """Forget all observations, as the service does whenever it starts the resource."""
        with self._lock:
            self._latest.clear()

    def observe(self, key: str, problem: str, at_least_ms: int = 0, at_most_ms: int | None = None) -> bool:
        """Implement ``Resource.report_serving``. Returns whether a change was reported."""
        key, problem = notice_key(key), _bounded(problem)
        with self._lock:
            if key not in self._latest and len(self._latest) >= WARNINGS_MAX:
                return False
            now_ms, serves = self._clock(), not problem
            latest_ms = now_ms - at_least_ms
            has_served, observed_ms = self._latest.get(key, (True, latest_ms))
            self._latest[key] = serves, now_ms
            if serves == has_served:
                return False
            earliest_ms = min(observed_ms if at_most_ms is None else now_ms - at_most_ms, latest_ms)
            # Polls notice the end as late as the start, so the time between them is the best estimate of the length.
            likely_ms = latest_ms if at_most_ms is None else (earliest_ms + latest_ms) // 2
            change = ServingChanged(
                resource=self._resource,
                key=key,
                problem=problem,
                earliest_ms=earliest_ms,
                likely_ms=likely_ms,
                latest_ms=latest_ms,
            )
            self._report(change)
        return True


def _bounded(problem: str) -> str:
    if isinstance(problem, Fact) and len(problem) <= NOTICE_LENGTH_MAX:
        return problem
    return notice_text(problem) if problem else ""
