"""Handlers that start, advance and cancel operations (:mod:`clussvc.model.operations`)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.operations import (
    OperationCancelled,
    OperationCancelling,
    OperationDismissed,
    OperationEnded,
    OperationEvent,
    OperationFailed,
    OperationRolledBack,
    OperationStarted,
    OperationSucceeded,
    StepsEnded,
)
from clussvc.model.operations import (
    CANCELLED,
    FINISHED_KEPT,
    RUNNING_MAX,
    SUPERSEDED,
    Lock,
    Operation,
    Status,
    find_holder,
    find_operation,
    running,
)
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity
from clussvc.model.win32 import Win32
from clussvc.state.result import Accepted, Result, event_records
from clussvc.state.rollouts import with_outcomes
from clussvc.state.updates import CancelOperation, SaveOperation, StartOperation

_END_EVENTS: Final[Mapping[Status, type[OperationEnded]]] = {
    Status.SUCCEEDED: OperationSucceeded,
    Status.FAILED: OperationFailed,
    Status.CANCELLED: OperationCancelled,
    Status.ROLLED_BACK: OperationRolledBack,
}


def start_operation(config: Config, update: StartOperation, at_ms: int) -> Result:
    """Record the operation unless its locks are taken, and forget the oldest finished ones.

    The latest one of each kind is kept, because it is the report of a task that may be done only once a month.
    """
    if refusal := lock_refusal(config, update.operation.locks):
        return refusal
    if len(running(config.operations)) >= RUNNING_MAX:
        template = "{limit} operations are running, which is the limit. Wait until one of them has ended."
        return Report.of("too-many-operations", Win32.BUSY, template, limit=RUNNING_MAX)
    number = config.operations[-1].number + 1 if config.operations else 1
    started = replace(update.operation, number=number, started_ms=at_ms)
    finished = [operation for operation in config.operations if operation.ended]
    finished.sort(key=lambda operation: (operation.needs_attention, operation.ended_ms))
    forgotten = {operation.number for operation in finished[:-FINISHED_KEPT]}
    forgotten -= set({operation.kind: operation.number for operation in config.operations}.values())
    kept = [operation for operation in config.operations if operation.number not in forgotten]
    records = _event(config, started, OperationStarted)
    return Accepted(config=replace(config, operations=(*kept, started)), records=records)


def save_operation(config: Config, update: SaveOperation, at_ms: int) -> Result:
    """Save the progress of the one runner that holds the current version."""
    before = find_operation(config.operations, update.number)
    if before is None or before.ended or before.version != update.version:
        return Report.of(SUPERSEDED, Win32.INVALID_STATE, "Operation {number} has moved on.", number=update.number)
    after = before.with_progress(update.progress, at_ms)
    if before.cancelled_by and after.remedy and not before.remedy:
        # The cancellation was accepted first, so the point of no return must not be passed.
        return Report.of(CANCELLED, Win32.INVALID_STATE, "Operation {number} was cancelled.", number=update.number)
    if not after.ended:
        return Accepted(config=_with_operation(config, after))
    return Accepted(config=with_outcomes(_with_operation(config, after), after), records=_end_event(config, after))


def cancel_operation(config: Config, update: CancelOperation) -> Result:
    """Request the cancellation. The version stays, because the current runner carries it out."""
    operation = find_operation(config.operations, update.number)
    if operation is None:
        return operation_not_found(config, update.number)
    if operation.needs_attention:
        records = _event(config, operation, OperationDismissed)
        return Accepted(config=_with_operation(config, replace(operation, dismissed=True)), records=records)
    if operation.ended:
        template = "Operation {number} has already ended; its status is {state}."
        return Report.of(
            "operation-ended", Win32.INVALID_STATE, template, number=update.number, state=operation.status.value
        )
    if operation.progress.awaited and not operation.can_cancel:
        awaited = operation.progress.awaited
        records = _event(config, operation, OperationCancelling, given_up=tuple(awaited))
        given_up = tuple(sorted({*operation.given_up, *awaited}))
        return Accepted(config=_with_operation(config, replace(operation, given_up=given_up)), records=records)
    if operation.cancelled_by:
        return Accepted(config=config)
    if not operation.can_cancel:
        template = (
            "Operation {number} can no longer be cancelled: it is past its point of no return, or already "
            "ending. Wait for it."
        )
        return Report.of("cannot-cancel", Win32.INVALID_STATE, template, number=update.number)
    records = _event(config, operation, OperationCancelling)
    return Accepted(config=_with_operation(config, replace(operation, cancelled_by=update.who)), records=records)


def lock_refusal(config: Config, locks: Iterable[Lock]) -> Report | None:
    """Refuse locks that a running operation holds."""
    holder = find_holder(config.operations, locks)
    if holder is None:
        return None
    operation, lock = holder
    return Report.of(
        "operation-conflict",
        Win32.BUSY,
        "Operation {number} ({description}), started by {author}, has locked {lock}. Wait for it or cancel it."
        "{unchanged}",
        number=operation.number,
        description=operation.description,
        author=operation.author.who,
        lock=lock.title,
    )


def operation_not_found(config: Config, number: int) -> Report:
    """No operation has that number."""
    if not any(0 < number < operation.number for operation in config.operations):
        template = "There is no operation {number}. List the operations with 'cluster operation list'."
        return Report.of("operation-not-found", Win32.NOT_FOUND, template, number=number)
    template = "There is no operation {number}. Only the latest {kept} finished operations are kept."
    return Report.of("operation-not-found", Win32.NOT_FOUND, template, number=number, kept=FINISHED_KEPT)


def _with_operation(config: Config, changed: Operation) -> Config:
    operations = (changed if operation.number == changed.number else operation for operation in config.operations)
    return replace(config, operations=tuple(operations))


def _end_event(config: Config, operation: Operation) -> tuple[Record, ...]:
    status, progress = operation.status, operation.progress
    has_failed = status in (Status.FAILED, Status.ROLLED_BACK)
    cause = progress.error.message if progress.error and has_failed else ""
    severity = Severity.ERROR if has_failed or progress.left_behind else Severity.INFORMATION
    (record,) = _event(config, operation, _END_EVENTS[status], error=str(cause), left_behind=progress.left_behind)
    return (replace(record, severity=severity, because=cause or StepsEnded()),)


def _event(config: Config, operation: Operation, event: type[OperationEvent], **fields: Any) -> tuple[Record, ...]:
    objects = (lock for lock in operation.locks if lock.kind in ("node", "group"))
    subject = next(objects, Lock("cluster", config.name))
    message = event(number=operation.number, description=operation.description, **fields)
    return event_records(event.code, message, kind=subject.kind, subject=subject.name)
