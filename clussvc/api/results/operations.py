"""Results of the object Operation, and of every request that starts an operation."""

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypedDict

from clussvc.api.requests import Encoded
from clussvc.model.security.risks import Risk


class OperationError(TypedDict):
    """Why an operation did not succeed."""

    code: str
    status: int
    message: str


StepState = Literal["pending", "running", "done", "skipped", "undone", "failed", "cancelled", "not-run"]


class PlannedStepRow(TypedDict):
    """One step of a plan. ``node`` is empty unless the step works on one node."""

    label: str
    node: str


class StepRow(PlannedStepRow):
    """One step of an operation. ``reason`` is why a skipped step had nothing to do."""

    state: StepState
    reason: str


class OperationRow(TypedDict):
    """One operation. ``number`` is 0 if the client ran it, as it does for an older cluster.

    ``required_role`` may start and cancel it, and ``groups`` are the groups among its locks.
    ``last_progress_ms`` is the time of its last step or new message, or 0 if it has ended or that is unknown.
    ``failed_step`` is the index in ``steps`` of the one that failed, also after a rollback.
    ``steps_done`` counts the steps that are over, including those that ``step_details`` shows as skipped.
    ``awaited`` are the nodes for which a rollback is waiting. Another cancellation ends that wait.
    """

    number: int
    kind: str
    description: str
    arguments: dict[str, Any]
    author: str
    role: str
    required_role: str
    reason: str
    locks: list[str]
    groups: list[str]
    status: Literal["running", "rolling-back", "succeeded", "cancelled", "rolled-back", "failed"]
    ended: bool
    steps: list[str]
    step_details: NotRequired[list[StepRow]]
    steps_done: int
    failed_step: int | None
    progress: str
    lines: list[str]
    line_count: int
    can_cancel: bool
    awaited: NotRequired[list[str]]
    cancelled_by: str
    started_ms: int
    ended_ms: int
    version: int
    result: dict[str, Any]
    error: OperationError | None
    left_behind: str
    last_progress_ms: int
    facts: NotRequired[dict[str, Any]]


class OperationPreview(TypedDict):
    """What an operation would do. ``changes`` can be passed to ``Configuration.suppose``."""

    description: str
    steps: list[str]
    step_details: NotRequired[list[PlannedStepRow]]
    locks: list[str]
    risks: list[str]
    risk_details: NotRequired[list[Encoded[Risk]]]
    warnings: list[str]
    notes: list[str]
    changes: list[list[Any]]
    details: dict[str, Any]
