"""Refusal of a change after which two resources would fight over a file or a user, and notes on contested ports."""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.sharing.conflicts import added_conflicts

NOTES_MAX: Final = 5


def sharing_refusal(before: Config, after: Config, notes: list[str], *, restoring: bool = False) -> Report | None:
    """Refuse a change that adds a conflict. One that placement resolves, or that is restored, goes to ``notes``."""
    conflicts = added_conflicts(before, after)
    for conflict in () if restoring else conflicts:
        if not conflict.is_tolerated:
            text = f"{conflict.summary} {conflict.remedy}"
            return Report.of("sharing-conflict", Win32.INVALID_PARAMETER, "{text}{unchanged}", text=text)
    notes += [f"{conflict.summary} {conflict.remedy}" for conflict in conflicts[:NOTES_MAX]]
    return None
