"""Tells since when an operation has made no progress: no further step, and no sentence that is new.

The time is kept in the operation's state, because the fields of the record are frozen. It is stored together with the
place in the operation that it refers to.
"""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Final

from clussvc.model.operations import Operation, Progress

STALLED_AFTER_MS: Final = 15 * 60_000
_KEY: Final = "last_progress_at"


def last_progress_ms(operation: Operation) -> int | None:
    """Return the wall-clock time of the last progress, or None if the record lacks it."""
    place = _place(operation.progress)
    if not any(place):
        return operation.started_ms
    stamp = json.loads(operation.progress.state).get(_KEY)
    if stamp is None or stamp["place"] != place:
        return None
    return int(stamp["at_ms"])


def stamped(operation: Operation, progress: Progress, now_ms: int) -> Progress:
    """Return the next progress of the operation, with the time at which it last advanced."""
    at_ms = last_progress_ms(operation)
    if at_ms is None or _has_advanced(operation.progress, progress):
        at_ms = now_ms
    state = json.loads(progress.state)
    state[_KEY] = {"place": _place(progress), "at_ms": at_ms}
    return replace(progress, state=json.dumps(state))


def _has_advanced(before: Progress, after: Progress) -> bool:
    """A retry repeats its sentences, and so does a step that a new coordinator runs again."""
    return _action(before) != _action(after) or not set(after.lines) <= set(before.lines)


def _action(progress: Progress) -> list[int]:
    return [progress.position, progress.undone, int(progress.error is not None)]


def _place(progress: Progress) -> list[int]:
    return [*_action(progress), progress.line_count]
