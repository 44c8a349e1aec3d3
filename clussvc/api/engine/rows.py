"""The public view of an operation's record."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from clussvc import api
from clussvc.api.engine.outline import own_result, step_rows
from clussvc.api.engine.stall import last_progress_ms
from clussvc.api.support.roles import Role
from clussvc.api.support.row_facts import with_row_facts
from clussvc.model.operations import CANCELLED, Operation

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationRow


def required_role(operation: Operation) -> Role:
    """Return the lowest role that may start or cancel such an operation. It is that of its author if the
    declaration is unknown here.
    """
    object_, _, method = operation.kind.partition(".")
    declared = api.find(object_, method)
    return (
        declared.role if declared else next((role for role in Role if role.word == operation.role), Role.ADMINISTRATOR)
    )


def operation_row(operation: Operation) -> OperationRow:
    """Describe an operation, without its state, its steps' parameters or its secret arguments."""
    progress, error = operation.progress, operation.progress.error
    has_failed_step = error is not None and error.code != CANCELLED and progress.position < len(operation.steps)
    row: OperationRow = {
        "number": operation.number,
        "kind": operation.kind,
        "description": operation.description,
        "arguments": json.loads(operation.arguments),
        "author": operation.author.who,
        "role": operation.role,
        "required_role": required_role(operation).word,
        "reason": operation.author.why,
        "locks": [str(lock) for lock in operation.locks],
        "groups": [lock.name for lock in operation.locks if lock.kind == "group"],
        "status": operation.status.value,
        "ended": operation.ended,
        "steps": [step.name for step in operation.steps],
        "step_details": step_rows(operation),
        "steps_done": progress.position,
        "failed_step": progress.position if has_failed_step else None,
        "progress": progress.lines[-1] if progress.lines else "",
        "lines": [*progress.lines],
        "line_count": progress.line_count,
        "can_cancel": operation.can_cancel,
        "awaited": [] if operation.can_cancel else sorted({*progress.awaited} - {*operation.given_up}),
        "cancelled_by": operation.cancelled_by,
        "started_ms": operation.started_ms,
        "ended_ms": operation.ended_ms,
        "version": operation.version,
        "result": own_result(progress),
        "error": {"code": error.code, "status": error.status, "message": error.message} if error else None,
        "left_behind": progress.left_behind,
        "last_progress_ms": 0 if operation.ended else last_progress_ms(operation) or 0,
    }
    return with_row_facts(row)
