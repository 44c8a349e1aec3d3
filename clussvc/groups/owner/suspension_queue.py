"""Queue of ended suspensions or of overlaps, which wait here until they are in the event history."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.ids import RequestId
from clussvc.model.settings import GROUPS_MAX

QUEUED_MAX = 2 * GROUPS_MAX
"""Further items are dropped."""

PER_ENTRY_MAX = 200


class SuspensionQueue[T]:
    """A batch keeps its request id until the log answers, so that a repeated proposal adds its events once."""

    def __init__(self) -> None:
        self._waiting: list[T] = []
        self._batch: tuple[T, ...] = ()
        self.request: RequestId | None = None

    def __bool__(self) -> bool:
        return bool(self._batch or self._waiting)

    def extend(self, ended: Iterable[T]) -> None:
        """Queue these items."""
        self._waiting += ended
        del self._waiting[QUEUED_MAX:]

    def batch(self) -> tuple[T, ...]:
        """Return the items to propose."""
        if not self._batch:
            self._batch, self._waiting = tuple(self._waiting[:PER_ENTRY_MAX]), self._waiting[PER_ENTRY_MAX:]
        return self._batch

    def settled(self, request: RequestId) -> None:
        """Drop the current batch if the log has answered its request."""
        if request == self.request:
            self._batch, self.request = (), None
