"""Who made a change and why, and whether it was an undo."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.records import Record


class Attributed(Fact):
    """A reason that names the administrator who caused it."""

    who: str
    why: str = ""
    """The text given with --reason."""


class ByAdministrator(Fact, code="requested"):
    """An administrator has asked for the change."""

    def wording(self) -> str:
        return "an administrator asked for it"


class RequestedBy(Attributed, code="requested-by"):
    """The named administrator has asked for the change."""

    def wording(self) -> str:
        return f"{self.who} asked for it: {self.why}" if self.why else f"{self.who} asked for it"


class Signed(Fact, code="signed"):
    """An event, together with the administrator who caused it."""

    event: Text
    who: str
    """Empty if the event names the administrator itself. ``Record.author`` always does."""
    why: str = ""
    undone: int = 0
    """The number of the change that the event undoes, unless the event names it."""

    def wording(self) -> str:
        who = f"{self.who} undid change {self.undone}" if self.undone else self.who
        signature = ": ".join(filter(None, (who, self.why)))
        return f"{self.event.removesuffix('.')} ({signature})."


class UndoOf(Fact, code="undo-of-change"):
    """The event is part of an undo."""

    change: int
    """0 if the release that made the undo did not record the number."""

    def wording(self) -> str:
        return f"undo of change {self.change}"


class ChangeUndone(Fact, code="cluster.undo"):
    """A change was undone."""

    change: int

    def wording(self) -> str:
        return f"Change {self.change} was undone."


def unsigned(message: str) -> str:
    """Return the message of an event without its signature."""
    return message.event if isinstance(message, Signed) else message


def undone_change(record: Record) -> int:
    """Return the number of the change that this event undid, or 0 if it is not part of an undo."""
    undo = UndoOf.within(record.because)
    return undo.change if undo else 0
