"""An in-memory ConfigStore for tests of other components. It passes the same contract tests as the real one."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.config import Config
from clussvc.model.records import EVERYTHING, HistoryEntry, Selection


class MemoryConfigStore:
    """Keeps everything until the test ends."""

    def __init__(self) -> None:
        self._newest: tuple[int, Config] | None = None
        self._events: dict[int, HistoryEntry] = {}

    def load(self) -> tuple[int, Config] | None:
        return self._newest

    def save(self, index: int, config: Config, entries: Sequence[HistoryEntry]) -> None:
        if self._newest is not None and index < self._newest[0]:
            return
        self._newest = (index, config)
        newest = self.last_cursor()
        self._events |= {each.cursor: each for each in entries if each.cursor > newest}

    def history(self, *, after: int, limit: int, only: Selection = EVERYTHING) -> list[HistoryEntry]:
        listed = [self._events[cursor] for cursor in sorted(self._events) if cursor > after]
        found, limit = [each for each in listed if only.matches(each)], max(1, min(limit, 1_000))
        return found[-limit:] if only.newest else found[:limit]

    def last_cursor(self) -> int:
        return max(self._events, default=0)

    def close(self) -> None:
        """Do nothing, because no resource is held."""
