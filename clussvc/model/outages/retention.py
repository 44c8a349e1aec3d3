"""The outage history: the events that decide when something was down, and the states from which they are replayed.

Each node keeps these after they have left the event history. The names below are those of its own records, which no
client sees, and which may share a cursor with each other and with an event.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.records import Selection

STATE: Final = "history.state"
"""The owner of one group and the states of its resources."""
BASELINE: Final = "history.baseline"
"""The states of all groups are recorded at this cursor."""
TRIMMED: Final = "history.trimmed"
"""One object had too many events, and those before this cursor were deleted."""

READ_MAX: Final = 500_000
"""The maximum number of events that one query of the outage history returns."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Retained(Selection):
    """A filter that reads the outage history together with the event history."""

    is_quoted: bool = True
    """Whether the reader may show the text of the events. Otherwise it is not redacted again."""
    needs_changes: bool = True
    """Whether the reader uses the changed values. Otherwise the store may omit them."""
    phrases: tuple[str, ...] = ()
    """The store may skip the events whose message contains none of these."""
