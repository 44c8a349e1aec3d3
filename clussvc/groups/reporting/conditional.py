"""Rewords the event of a simulated step in the conditional, so that it does not read as if it had happened."""

from __future__ import annotations

from typing import Final

from clussvc.model.records import Record

_VERBS: Final = (
    (" moved from ", " would move from "),
    (" is now on ", " would be placed on "),
    (" stays on ", " would stay on "),
    (" is stopping on ", " would stop on "),
    (" went down", " would go down"),
    (" is paused: it keeps its groups and accepts ", " would be paused: it would keep its groups and accept "),
    (" was resumed and accepts ", " would be resumed and accept "),
    (" is no longer ", " would no longer be "),
    (" no longer has ", " would no longer have "),
    (" is now ", " would be "),
    (" is ", " would be "),
)
"""The words that follow the name of the event's object. The first match applies."""


def conditional(record: Record) -> str:
    """Return the event's message with "would". The reason that follows it stays as it is."""
    for happened, would in _VERBS:
        if (subject := f" {record.object}{happened}") in record.message:
            return record.message.replace(subject, f" {record.object}{would}", 1)
    return record.message
