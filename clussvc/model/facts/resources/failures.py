"""Reads the operation, the kind, the error and the output of a failure from its facts."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum, unique
from typing import Final

from clussvc.model.facts.fact import Fact, Text, facts_within
from clussvc.model.facts.resources import causes, details
from clussvc.model.facts.resources.readiness import SubnetMissing


@unique
class FailedOperation(StrEnum):
    """What the resource was doing. ``MONITOR`` means that it was running."""

    START = "start"
    RESUME = "resume"
    STOP = "stop"
    MONITOR = "monitor"


@unique
class FailureKind(StrEnum):
    """How the resource failed. ``ERROR`` is any error that a resource type has only described."""

    EXIT = "exit"
    SIGNAL = "signal"
    FORCED = "forced"
    MONITOR_FAILED = "monitor-failed"
    TIMEOUT = "timeout"
    CHECK_FAILED = "check-failed"
    SUBNET_MISSING = "subnet-missing"
    ERROR = "error"

    @property
    def is_noticed_at_once(self) -> bool:
        """Whether the failure is reported when it happens. A check finds the others some time later."""
        return self in (FailureKind.EXIT, FailureKind.SIGNAL, FailureKind.FORCED, FailureKind.MONITOR_FAILED)


_OPERATIONS: Final[dict[type[Fact], FailedOperation]] = {
    details.StartFailed: FailedOperation.START,
    details.ResumeFailed: FailedOperation.RESUME,
    details.StopFailed: FailedOperation.STOP,
}
_KINDS: Final[dict[type[Fact], FailureKind]] = {
    causes.ProcessExited: FailureKind.EXIT,
    causes.ProcessKilled: FailureKind.SIGNAL,
    causes.ForcedFailure: FailureKind.FORCED,
    causes.MonitorFailed: FailureKind.MONITOR_FAILED,
    causes.ServerExited: FailureKind.EXIT,
    causes.CheckTimedOut: FailureKind.TIMEOUT,
    causes.CallTimedOut: FailureKind.TIMEOUT,
    causes.CheckFailed: FailureKind.CHECK_FAILED,
    causes.CheckNeverPassed: FailureKind.CHECK_FAILED,
    causes.CheckCommandFailed: FailureKind.CHECK_FAILED,
    causes.UnexpectedStatus: FailureKind.CHECK_FAILED,
    SubnetMissing: FailureKind.SUBNET_MISSING,
}
"""The first class that occurs in a failure gives its kind."""
_UNSPECIFIC_EXCEPTIONS: Final = ("RuntimeError", "Exception")


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """The parts of a failure."""

    operation: FailedOperation
    kind: FailureKind
    cause: Text
    """The error and the output, without the layers that passed them on."""
    error: Text
    output: str
    exit_status: int | None
    is_crash_loop: bool
    decision: Text
    """Why the restart policy has given up; empty if it has not."""

    @property
    def result(self) -> str:
        """The decision as a sentence."""
        return self.decision and f"{self.decision[:1].upper()}{self.decision[1:]}."


def failure_in(detail: str) -> Failure:
    """Return the failure that a resource's detail, failure record or ignored failure describes."""
    operations = (_OPERATIONS[type(fact)] for fact in facts_within(detail) if type(fact) in _OPERATIONS)
    kinds = (kind for fact_class, kind in _KINDS.items() if fact_class.occurs_in(detail))
    cause = cause_of(detail)
    exited = causes.ProcessExited.within(detail) or causes.CheckCommandFailed.within(detail)
    return Failure(
        operation=next(operations, FailedOperation.MONITOR),
        kind=next(kinds, FailureKind.ERROR),
        cause=cause,
        error=cause.error if isinstance(cause, causes.WithOutput) else cause,
        output=cause.output if isinstance(cause, causes.WithOutput) else "",
        exit_status=exited.status if exited is not None else None,
        is_crash_loop=details.CrashLoop.occurs_in(detail),
        decision=detail.decision if isinstance(detail, details.StaysFailed) else "",
    )


def cause_of(detail: str) -> str:
    """Return a failure without the layers that passed it on, and without the restart decision."""
    if isinstance(detail, details.FailureDetail):
        return cause_of(detail.failure)
    if isinstance(detail, causes.ScriptFailed) and detail.error:
        return _quoted_cause(detail.error)
    if isinstance(detail, causes.ExceptionRaised) and detail.exception in _UNSPECIFIC_EXCEPTIONS and detail.message:
        return _quoted_cause(detail.message)
    return detail if isinstance(detail, Fact) else detail.rstrip(".") or "no reason was given"


def _quoted_cause(output: str) -> str:
    """Take a text out of a field of type ``Output``, so that it is still withheld from callers who may not see it."""
    return cause_of(output) if isinstance(output, Fact) else causes.ProgramError(message=output.rstrip("."))


class FailedOnNode(Fact, code="failed-on-node"):
    """A resource has failed on a node, and has not run there since."""

    resource: str
    node: str
    cause: Text

    def wording(self) -> str:
        return f"{self.resource} has failed on {self.node} ({self.cause})"
