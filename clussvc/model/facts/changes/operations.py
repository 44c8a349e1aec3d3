"""The events of operations, such as deployments, rolling restarts and patch runs."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Output


class OperationEvent(Fact):
    """An event of an operation."""

    number: int
    description: str

    def subject(self) -> str:
        """Return the start of the sentence."""
        return f"Operation {self.number} ({self.description})"


class OperationStarted(OperationEvent, code="operation.started"):
    """An operation has started."""

    def wording(self) -> str:
        return f"{self.subject()} has started."


class OperationCancelling(OperationEvent, code="operation.cancelling"):
    """An operation is being cancelled, or has stopped waiting for nodes."""

    given_up: tuple[str, ...] = ()

    def wording(self) -> str:
        if self.given_up:
            return f"{self.subject()} no longer waits for {', '.join(self.given_up)}."
        return f"{self.subject()} is being cancelled."


class OperationDismissed(OperationEvent, code="operation.dismissed"):
    """A failed operation is no longer reported as a problem."""

    def wording(self) -> str:
        return f"{self.subject()} is no longer reported as a problem."


class OperationEnded(OperationEvent):
    """An operation has ended."""

    error: Output = ""
    left_behind: Output = ""

    def ending(self, verb: str) -> str:
        """Return the whole text."""
        return " ".join(filter(None, (f"{self.subject()} {verb}.", self.error, self.left_behind)))


class OperationSucceeded(OperationEnded, code="operation.succeeded"):
    """An operation has succeeded."""

    def wording(self) -> str:
        return self.ending("has succeeded")


class OperationFailed(OperationEnded, code="operation.failed"):
    """An operation has failed."""

    def wording(self) -> str:
        return self.ending("has failed")


class OperationCancelled(OperationEnded, code="operation.cancelled"):
    """An operation was cancelled."""

    def wording(self) -> str:
        return self.ending("was cancelled")


class OperationRolledBack(OperationEnded, code="operation.rolled_back"):
    """An operation has failed, and its changes were reverted."""

    def wording(self) -> str:
        return self.ending("was rolled back")


class StepsEnded(Fact, code="steps-ended"):
    """An operation has no steps left."""

    def wording(self) -> str:
        return "its steps have ended"
