"""Probation: a replica enters the synchronous set only after it has shown that it acknowledges new writes in time.

Every loss of a synchronous replica holds up all commits until it is detected. A replica behind a lossy link or on a
slow disk makes progress now and then, and would otherwise cause that pause each time.

This module is pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.state.replication.sync_set import Names

BACK_OFF_MS: Final = (0, 1_000, 4_000, 15_000, 60_000)
"""How long a replica must keep up before it is admitted, by the number of times that it was lost."""
FORGIVEN_AFTER_MS: Final = 60_000
"""The time in the synchronous set after which earlier losses no longer count."""


class Probation:
    """The probation of the replicas in one term of the primary."""

    def __init__(self) -> None:
        self._admitted_ms: dict[str, int] = {}
        self._losses: dict[str, int] = {}
        self._trials: dict[str, tuple[int, int]] = {}
        """Since when each replica on probation has kept up, and the primary's position when its back-off ended."""

    def update(
        self, *, now_ms: int, written: int, confirmed: Mapping[str, int], agreed: Names, lost: Names, stalled: Names
    ) -> Names:
        """Record one poll, and return the replicas on probation.

        ``confirmed`` has the positions of the streaming replicas. ``stalled`` are the lost ones that are connected,
        and for which commits have waited.
        """
        for name in lost & self._admitted_ms.keys():
            is_forgiven = now_ms - self._admitted_ms.pop(name) >= FORGIVEN_AFTER_MS
            losses = 0 if is_forgiven else self._losses.get(name, 0)
            # A closed connection is usually a restart, which does not lengthen the back-off.
            self._losses[name] = min(losses + (name in stalled), len(BACK_OFF_MS) - 1)
        waiting = confirmed.keys() - self._admitted_ms.keys()
        self._trials = {name: self._trials.get(name, (now_ms, written)) for name in waiting}
        for name, (since_ms, position) in self._trials.items():
            has_waited = now_ms - since_ms >= BACK_OFF_MS[self._losses.get(name, 0)]
            if name in agreed or (has_waited and confirmed[name] > position):
                self._admitted_ms[name] = now_ms
            elif not has_waited:
                self._trials[name] = since_ms, written
        return frozenset(waiting - self._admitted_ms.keys())
