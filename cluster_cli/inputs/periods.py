"""The check of a period that was given with --since and --until."""

from __future__ import annotations

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed, Session


def check_period(session: Session, since_ms: int, until_ms: int) -> None:
    """Raise CommandFailed if a period ends before it begins. An end of 0 means none."""
    if 0 < until_ms < since_ms:
        swap = f"swap {session.option('since')} and {session.option('until')}"
        message = f"The period ends before it begins; {swap}. An age such as 2h counts back from now."
        raise CommandFailed(Win32.INVALID_PARAMETER, message, "bad-argument")
