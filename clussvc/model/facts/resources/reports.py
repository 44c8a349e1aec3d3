"""A failure as a command shows it."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact, Output, Text
from clussvc.model.facts.resources.causes import WithOutput
from clussvc.model.facts.resources.failures import FailedOperation, failure_in
from clussvc.model.user_input.phrases import as_sentence, failure_lines

VERBS: Final = {
    FailedOperation.START: "failed to start",
    FailedOperation.STOP: "failed to stop",
    FailedOperation.RESUME: "failed to resume",
    FailedOperation.MONITOR: "failed",
}


class FailureReport(Fact, code="failure-report"):
    """A failure with the program's output, what has come of it, and the next step."""

    error: Text
    output: Output = ""
    result: Text = ""
    next_step: Text = ""

    def wording(self) -> str:
        output = self.output and f"Output: {self.output}"
        return " ".join(as_sentence(part) for part in (self.error, output, self.result, self.next_step) if part)

    def lines(self) -> list[str]:
        """Return the labelled lines."""
        return failure_lines(self.error, self.output, self.result, self.next_step)


class ResourceError(Fact, code="resource-error"):
    """The error of one resource of a group."""

    resource: str
    error: Text

    def wording(self) -> str:
        return f"{self.resource}: {self.error}"


class FailedIn(Fact, code="failed-in-operation"):
    """A resource has failed on a node, in this operation."""

    resource: str
    node: str
    operation: str
    error: Text

    def wording(self) -> str:
        verb = VERBS.get(self.operation, "failed")  # type: ignore[call-overload]  # the keys are strings
        return f"{self.resource} {verb} on {self.node}: {self.error}"


def report_of(detail: str, *, resource: str, node: str, result: str = "", next_step: str = "") -> FailureReport:
    """Return the report of a resource's failure. The restart decision, if there is one, follows ``result``."""
    failure = failure_in(detail)
    error = FailedIn(resource=resource, node=node, operation=failure.operation.value, error=failure.error)
    outcome = " ".join(filter(None, (result, failure.result)))
    return FailureReport(error=error, output=failure.output, result=outcome, next_step=next_step)


def split_output(problem: str) -> tuple[str, str]:
    """Return a problem of a resource without the program's output, and that output."""
    if isinstance(problem, ResourceError) and isinstance(problem.error, WithOutput):
        return problem.with_fields(error=problem.error.error), problem.error.output
    return problem, ""


def with_result(message: str, result: str) -> str:
    """Add sentences about the outcome to the message of a failure."""
    if isinstance(message, FailureReport):
        return message.with_fields(result=f"{message.result} {result}".strip())
    return f"{message} {result}".strip()
