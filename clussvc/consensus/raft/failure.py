"""Fatal errors of a Raft node, and callbacks that must not raise through PySyncObj.

The library swallows some exceptions, and applies a command again if a callback raises. An error inside library code is
therefore recorded here and raised when the step is over.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from clussvc.consensus.raft.values import Done, Outcome

Callback = Callable[[bytes | None, int], None]
"""A callback that the library calls with a result and a reason."""


class FatalErrorLatch:
    """Keeps the first fatal error of one node."""

    def __init__(self) -> None:
        self.error: Exception | None = None
        """None while the node is working."""

    def record(self, error: Exception) -> None:
        """Record an error that library code would swallow."""
        if self.error is None:
            self.error = error

    def raise_if_any(self) -> None:
        """Raise the recorded error, if any."""
        if self.error is not None:
            raise self.error

    def guarded(self, callback: Callback) -> Callback:
        """Wrap a callback for the library so that it never raises."""
        return partial(self._call_back, callback)

    def _call_back(self, callback: Callback, result: bytes | None, reason: int) -> None:
        try:
            callback(result, reason)
        except Exception as error:  # noqa: BLE001 (remembered; the step ends with it)
            self.record(error)

    def complete(self, done: Done, outcome: Outcome) -> None:
        """Report the outcome of a proposal. An exception from the callback is fatal for the node."""
        error = call_safely(done, outcome)
        if error is not None:
            self.record(error)


def call_safely(done: Done, outcome: Outcome) -> Exception | None:
    """Run the callback and return its exception, if any, because exceptions must not pass through the library."""
    try:
        done(outcome)
    except Exception as error:  # noqa: BLE001
        return error
    return None
