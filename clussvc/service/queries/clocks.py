"""Wall clocks of all nodes, used to date and to validate certificates.

Comparing them reveals clock skew. The cluster needs no time synchronisation (NTP), because leases use monotonic clocks.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from clussvc.model.ports.clock import Clock

WAIT_S: Final = 2.0
"""How long a caller waits for new readings before it uses the previous ones."""


class NodeClocks:
    """Queries the other nodes' clocks on demand. The last reading of an unreachable node is extrapolated."""

    def __init__(self, query: Callable[[], Mapping[str, Mapping[str, Any]]], clock: Clock) -> None:
        """``query`` queries all nodes; the replies contain ``ahead_ms``."""
        self._query, self._clock = query, clock
        self._lock = threading.Lock()
        self._offsets_ms: dict[str, int] = {}
        """Each node's wall time minus this machine's time since boot. Setting the local clock does not change it."""
        self._queried_ms: int | None = None
        self._answered = threading.Event()

    def read(self, own: str, nodes: Collection[str], max_age_ms: int) -> list[int]:
        """Return the current wall time of each of these nodes whose clock is known. ``own`` is this node's name."""
        with self._lock:
            now_ms = self._clock.now_ms()
            if self._queried_ms is None or (self._answered.is_set() and now_ms - self._queried_ms >= max_age_ms):
                self._queried_ms, self._answered = now_ms, threading.Event()
                threading.Thread(target=self._refresh, args=(self._answered,), name="clocks", daemon=True).start()
            answered, left_s = self._answered, WAIT_S - (now_ms - self._queried_ms) / 1000
        answered.wait(max(left_s, 0))
        now_ms, offsets_ms = self._clock.now_ms(), self._offsets_ms
        others = [now_ms + offsets_ms[name] for name in nodes if name != own and name in offsets_ms]
        return [self._clock.wall_ms(), *others]

    def _refresh(self, answered: threading.Event) -> None:
        try:
            answers = self._query()
            own_ms = self._clock.wall_ms() - self._clock.now_ms()
            read = {name: own_ms + reply["ahead_ms"] for name, reply in answers.items() if "ahead_ms" in reply}
            self._offsets_ms = {name: ms for name, ms in (self._offsets_ms | read).items() if name in answers}
        finally:
            answered.set()
