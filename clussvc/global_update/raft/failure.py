"""Why a node of the log has stopped for good, and calls that must not raise through the library.

The library swallows some exceptions, and applies a command again when a callback raises. So what fails inside its code
is remembered here, and raised when the step is over.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from clussvc.global_update.raft.values import Done, Outcome

Callback = Callable[[bytes | None, int], None]
"""What the library calls with a result and a reason."""


class Failure:
    """Of one node: the first one counts."""

    def __init__(self) -> None:
        self.error: Exception | None = None
        """None while the node works."""

    def remember(self, error: Exception) -> None:
        """Note a failure inside library code that would swallow it."""
        if self.error is None:
            self.error = error

    def raise_if_any(self) -> None:
        """Raise what was remembered."""
        if self.error is not None:
            raise self.error

    def guarded(self, callback: Callback) -> Callback:
        """The same callback for the library, which raises nothing."""
        return partial(self._call_back, callback)

    def _call_back(self, callback: Callback, result: bytes | None, reason: int) -> None:
        try:
            callback(result, reason)
        except Exception as error:  # noqa: BLE001 (remembered; the step ends with it)
            self.remember(error)

    def tell(self, done: Done, outcome: Outcome) -> None:
        """Say what became of a proposal; an exception ends the node."""
        error = tell(done, outcome)
        if error is not None:
            self.remember(error)


def tell(done: Done, outcome: Outcome) -> Exception | None:
    """Call back; an exception comes back as a value, since it must not run through the library."""
    try:
        done(outcome)
    except Exception as error:  # noqa: BLE001
        return error
    return None
