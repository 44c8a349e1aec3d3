"""Queue of this node's resource failures that are not yet in the cluster's event history.

A state can be reported late, because only the newest state matters. Failures cannot be derived from states, because a
quick restart leaves no trace in them. Each failure is therefore queued here until a log entry has recorded it.

A batch keeps its request id until the replicated log answers, so a proposal with an unknown outcome can be repeated and
is still recorded only once. The queue outlives the node's incarnations.

The queue is bounded: waiting failures of one resource are merged into one entry with a count and the newest text.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from itertools import islice

from clussvc.model.facts.resources.sizes import stored_bytes
from clussvc.model.ids import RequestId, ResourceId
from clussvc.state.updates import ResourceFailure

FAILURES_PER_REPORT_MAX = 100
"""Maximum number of failures in one log entry. The rest follow in the next entry."""
FAILURE_BYTES_MAX = 192 << 10
"""The same for the size of their texts and facts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _QueuedFailure:
    """The queued failures of one resource. ``at_ms`` is the time of the first one on this node's clock."""

    failure: ResourceFailure
    at_ms: int

    def seen_at(self, now_ms: int) -> ResourceFailure:
        return replace(self.failure, ago_ms=max(0, now_ms - self.at_ms))


class FailureQueue:
    """Failures waiting to be recorded. Times use this node's boot-time clock."""

    def __init__(self) -> None:
        self._waiting: dict[ResourceId, _QueuedFailure] = {}
        self._in_flight: tuple[_QueuedFailure, ...] = ()
        self.request: RequestId | None = None
        """The request id under which the in-flight batch was first proposed."""

    def add(self, failure: ResourceFailure, at_ms: int) -> None:
        """Queue a failure that occurred at ``at_ms``."""
        earlier = self._waiting.pop(failure.resource, None)
        count = failure.count + (earlier.failure.count if earlier else 0)
        first_ms = earlier.at_ms if earlier else at_ms
        self._waiting[failure.resource] = _QueuedFailure(failure=replace(failure, count=count), at_ms=first_ms)

    def batch(self, now_ms: int) -> tuple[ResourceFailure, ...]:
        """Return the failures to report now, oldest first. The batch stays the same until it is settled."""
        if not self._in_flight:
            chosen: list[ResourceId] = []
            total_bytes = 0
            for resource, waiting in islice(self._waiting.items(), FAILURES_PER_REPORT_MAX):
                total_bytes += stored_bytes(waiting.failure.detail) + stored_bytes(waiting.failure.because)
                if chosen and total_bytes > FAILURE_BYTES_MAX:
                    break
                chosen.append(resource)
            self._in_flight = tuple(self._waiting.pop(resource) for resource in chosen)
        return tuple(waiting.seen_at(now_ms) for waiting in self._in_flight)

    def proposed(self, request: RequestId) -> None:
        """Record that the batch was proposed under this request id."""
        assert self._in_flight
        self.request = request

    def settled(self, request: RequestId, *, recorded: bool) -> None:
        """Record the outcome of a proposal: the batch is in the history, or was refused and must be proposed again."""
        if request != self.request:
            return
        self.request = None
        if recorded:
            self._in_flight = ()

    @property
    def is_behind(self) -> bool:
        """Whether newer failures wait behind a batch that is being repeated."""
        return self.request is not None and bool(self._waiting)

    @property
    def waiting_since_ms(self) -> int | None:
        """When the oldest failure happened that is not in the current batch."""
        return min((waiting.at_ms for waiting in self._waiting.values()), default=None)

    @property
    def empty(self) -> bool:
        """Whether all failures have been recorded."""
        return not self._waiting and not self._in_flight
