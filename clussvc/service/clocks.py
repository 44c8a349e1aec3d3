"""The time of day according to every node, by which certificates are dated and judged."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from clussvc.ports import Clock

WAIT_S: Final = 2.0
"""How long a caller waits for new readings before it goes on with the last ones."""


class NodeClocks:
    """Asks the other nodes for their clocks on demand. The last reading of an unreachable node is carried forward."""

    def __init__(self, ask: Callable[[], Mapping[str, Mapping[str, Any]]], clock: Clock) -> None:
        """``ask`` is an inquiry of all nodes, whose answers have ``ahead_ms``."""
        self._ask, self._clock = ask, clock
        self._lock = threading.Lock()
        self._offsets_ms: dict[str, int] = {}
        """Each node's time of day minus this machine's time since boot, which setting our clock does not change."""
        self._asked_ms: int | None = None
        self._answered = threading.Event()

    def read(self, own: str, nodes: Collection[str], max_age_ms: int) -> list[int]:
        """The present time of day on each of these nodes whose clock is known. ``own`` is the name of this one."""
        with self._lock:
            now_ms = self._clock.now_ms()
            if self._asked_ms is None or (self._answered.is_set() and now_ms - self._asked_ms >= max_age_ms):
                self._asked_ms, self._answered = now_ms, threading.Event()
                threading.Thread(target=self._refresh, args=(self._answered,), name="clocks", daemon=True).start()
            answered, left_s = self._answered, WAIT_S - (now_ms - self._asked_ms) / 1000
        answered.wait(max(left_s, 0))
        now_ms, offsets_ms = self._clock.now_ms(), self._offsets_ms
        others = [now_ms + offsets_ms[name] for name in nodes if name != own and name in offsets_ms]
        return [self._clock.wall_ms(), *others]

    def _refresh(self, answered: threading.Event) -> None:
        try:
            answers = self._ask()
            own_ms = self._clock.wall_ms() - self._clock.now_ms()
            read = {name: own_ms + said["ahead_ms"] for name, said in answers.items() if "ahead_ms" in said}
            self._offsets_ms = {name: ms for name, ms in (self._offsets_ms | read).items() if name in answers}
        finally:
            answered.set()
