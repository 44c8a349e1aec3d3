"""The end of a console whose settings have changed.

The request that has changed them may be one of its own, so the console answers its requests before it exits.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator, Mapping
from typing import Any, Final

REQUESTS_TIMEOUT_S: Final = 10.0
"""How long requests in progress are awaited. A long poll takes at most half of this."""
LINGER_S: Final = 2.0
"""The time for sending the last answers, and for pages that were between two polls, which pause for at most 1 s."""


class Ending:
    """The requests in progress, and what follows this console."""

    def __init__(self) -> None:
        self.successor: Mapping[str, Any] | None = None
        """None until the console ends. Then the new ``port`` (0: turned off), and whether a console ``starts``."""
        self._changed = threading.Condition()
        self._requests: set[object] = set()
        self._answered_s: float | None = None

    @contextlib.contextmanager
    def request(self) -> Iterator[None]:
        """Count a request as in progress."""
        request = object()
        with self._changed:
            self._requests.add(request)
        try:
            yield
        finally:
            with self._changed:
                self._requests.remove(request)
                self._answered_s = time.monotonic()
                self._changed.notify_all()

    def finish(self, successor: Mapping[str, Any]) -> None:
        """Return once the requests in progress are answered, and the open pages know the successor."""
        with self._changed:
            self.successor = successor
            earlier = set(self._requests)
            self._changed.wait_for(lambda: earlier.isdisjoint(self._requests), REQUESTS_TIMEOUT_S)
            answered_s = self._answered_s
        if answered_s is not None:
            time.sleep(max(0.0, answered_s + LINGER_S - time.monotonic()))
