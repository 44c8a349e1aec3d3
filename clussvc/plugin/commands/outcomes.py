"""The screens of a change that was made, or that is still under way."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from clussvc.api.requests import R
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import (
    STATUS_PENDING,
    STATUS_RESOURCE_FAILED,
    CommandFailed,
    WaitState,
)


def with_outcome(progress: WaitState, reason: str, screen: Screen) -> Screen:
    """Add the status and an explanation to the screen if the operation is not done."""
    if progress is WaitState.DONE:
        return screen
    if progress is WaitState.FAILED:
        status, message = STATUS_RESOURCE_FAILED, reason
    else:
        status, message = STATUS_PENDING, f"{reason} The operation continues; this command has stopped waiting."
    return replace(screen, status=status, failure=message)


def single(lines: Sequence[R]) -> R:
    """Return the only row of an answer about one named object."""
    if len(lines) != 1:
        raise CommandFailed(
            Win32.INVALID_FUNCTION, "The cluster service did not return exactly one object.", "bad-answer"
        )
    return lines[0]


def done(text: str, data: object = None) -> Screen:
    """Return a screen that only confirms what was done."""
    return Screen(text=text, data=data if data is not None else {"done": text}, is_prose=True)
