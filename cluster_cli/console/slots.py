"""A limit on concurrent calls to the service, whose connections the console shares with commands."""

from __future__ import annotations

import contextlib
import threading
from collections import Counter
from collections.abc import Iterator


class Slots:
    """A number of slots, of which no single holder can take all. Thread-safe."""

    def __init__(self, *, total: int, per_holder: int, wait_s: float) -> None:
        self._total, self._per_holder, self._wait_s = total, per_holder, wait_s
        self._taken = Counter[str]()
        self._changed = threading.Condition()

    @contextlib.contextmanager
    def held_by(self, holder: str) -> Iterator[None]:
        """Wait for a slot and hold it. Raises TimeoutError."""

        def has_room() -> bool:
            return self._taken.total() < self._total and self._taken[holder] < self._per_holder

        with self._changed:
            if not self._changed.wait_for(has_room, self._wait_s):
                raise TimeoutError
            self._taken[holder] += 1
        try:
            yield
        finally:
            with self._changed:
                self._taken -= Counter([holder])
                self._changed.notify_all()
