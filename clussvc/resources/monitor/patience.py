"""Waiting for a service until it does what it should."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeVar

from clussvc.model.errors import ClusterError
from clussvc.resources.monitor.kernel import monotonic_ms

HOPELESS: Final = frozenset({"program-not-found", "folder-not-found", "user-not-found", "not-permitted", "bad-command"})
"""Codes of errors that no patience mends."""

T = TypeVar("T")


def ask_until_true(
    question: Callable[[], T],
    *,
    limit_ms: int,
    every_ms: int,
    pause: Callable[[int], None],
    still_busy: Callable[[], None],
    busy_every_ms: int,
) -> T:
    """The first answer that is true. ``pause`` waits, and raises when nobody wants the answer any more.

    Raises ClusterError(``not-in-time``) with the last answer or error.
    """
    begun_ms = told_ms = monotonic_ms()
    while True:
        said = ""
        try:
            answer = question()
            if answer:
                return answer
            said = f"the last answer was {answer!r}"
        except NameError:
            raise  # A mistake in the question.
        except Exception as error:
            if isinstance(error, ClusterError) and error.code in HOPELESS:
                raise
            text = error.message if isinstance(error, ClusterError) else f"{type(error).__name__}: {error}"
            said = f"the last error was {text}"
        now_ms = monotonic_ms()
        if now_ms - begun_ms + every_ms > limit_ms:
            name = getattr(question, "__name__", "<lambda>")
            what = "what was waited for" if name == "<lambda>" else name
            raise ClusterError("not-in-time", f"{what} was not true within {limit_ms / 1000:g} s; {said}")
        if now_ms - told_ms >= busy_every_ms:
            told_ms = now_ms
            still_busy()
        pause(every_ms)
