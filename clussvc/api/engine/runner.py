"""Runs an operation from wherever its record stands to its end. Both drivers use this loop."""

from __future__ import annotations

import functools
import json
import operator
from collections.abc import Callable
from dataclasses import replace
from enum import Enum, auto, unique
from typing import Final, NamedTuple, assert_never

from clussvc.api.engine import outline
from clussvc.api.engine.arguments import redactor_of, unpack
from clussvc.api.engine.cluster import Aborted, Cancelled, Failed
from clussvc.api.engine.kind import Kind
from clussvc.api.engine.run import Driver, Run
from clussvc.api.engine.running_job import await_cancelled_job
from clussvc.model.errors import ClusterError
from clussvc.model.operations import CANCELLED, Failure, Operation, Progress
from clussvc.model.win32 import Win32

ATTEMPTS_MAX: Final = 3
"""How often an action is tried if there is no way back: an undo, the clean-up, a step past the point of no return."""
RETRY_PAUSE_S: Final = 2.0
STATUS_CANCELLED: Final = Win32.CANCELLED

Guarded = Callable[[Callable[[], None]], None]


@unique
class Phase(Enum):
    """The kinds of action."""

    DO = auto()
    UNDO = auto()
    CLEAN_UP = auto()


class Next(NamedTuple):
    """An action, and the position of its step."""

    phase: Phase
    position: int = 0


def next_step(operation: Operation) -> Next | None:
    """Return what is to be done next, or None if the operation has ended."""
    progress = operation.progress
    if progress.ended:
        return None
    if progress.error is None and progress.position < len(operation.steps):
        return Next(Phase.DO, progress.position)
    if operation.pending_undos:
        return Next(Phase.UNDO, operation.pending_undos[0])
    return Next(Phase.CLEAN_UP)


def progress_after(operation: Operation, phase: Phase, failure: Failure | None) -> Progress:
    """Return the progress after an action has succeeded or finally failed."""
    progress = replace(operation.progress, awaited=())
    match phase:
        case Phase.DO if failure is None:
            return replace(progress, position=progress.position + 1)
        case Phase.DO:
            assert failure is not None
            failed = replace(progress, error=failure, left_behind=operation.remedy)
            if failure.status == Win32.IO_PENDING and replace(operation, progress=failed).pending_undos:
                # What the step has waited for is about to be undone, so the caller must not hear that it continues.
                return replace(failed, error=replace(failure, status=Win32.RESOURCE_FAILED))
            return failed
        case Phase.UNDO if failure is None:
            return replace(progress, undone=progress.undone + 1)
        case Phase.UNDO:
            # The undos of earlier steps rely on this one, so they are skipped.
            assert failure is not None
            return replace(progress, left_behind=f"The rollback did not finish: {failure.message}")
        case Phase.CLEAN_UP:
            left_behind = f"{progress.left_behind} {failure.message}".strip() if failure else progress.left_behind
            return outline.ended(replace(progress, left_behind=left_behind))
        case _:
            assert_never(phase)


def run_to_end(
    driver: Driver, kind: Kind | None, log_defect: Callable[[], None], guarded: Guarded = operator.call
) -> None:
    """Run the remaining actions, each through ``guarded``. Raises Interrupted or ClusterError.

    ``kind`` is None if this release does not know it. ``log_defect`` is called while a bug's exception is handled.
    """
    operation = driver.record()
    if kind is None or any(step.name not in kind.steps for step in operation.steps):
        raise ClusterError("not-supported", "Its release does not know the steps. Upgrade that node.")
    arguments = unpack(operation.packed_arguments)
    run = Run(driver, arguments, redactor_of(kind.declared, arguments))
    while (action := next_step(driver.record())) is not None:
        try:
            failure = _try_action(run, kind, action, log_defect, guarded)
            driver.commit(progress_after(run.current(), action.phase, failure))
        except Aborted as aborted:
            failure = Failure(code=aborted.code, status=aborted.status, message=run.clean(aborted.message))
            driver.commit(replace(driver.record().progress, error=failure, awaited=()))
        except Cancelled:
            operation = driver.record()
            message = f"The {operation.description} was cancelled by {operation.cancelled_by}."
            failure = Failure(code=CANCELLED, status=STATUS_CANCELLED, message=message)
            driver.commit(progress_after(operation, Phase.DO, failure))


def _try_action(run: Run, kind: Kind, action: Next, log_defect: Callable[[], None], guarded: Guarded) -> Failure | None:
    """Perform an action, repeatedly if there is no way back, and return its last failure."""
    failure = None
    attempts = 1 if run.current().can_cancel else ATTEMPTS_MAX
    for attempt in range(attempts):
        run.attempts_left = attempts - attempt
        if attempt:
            run.sleep(RETRY_PAUSE_S)
        try:
            guarded(functools.partial(_perform, run, kind, action))
            return None
        except Failed as failed:
            if isinstance(failed, Aborted) and action.phase is Phase.DO:
                raise
            failure = Failure(code=failed.code, status=failed.status, message=run.clean(failed.message))
        except Exception:  # noqa: BLE001 -- a bug in a step must not keep the locks and the temporary changes
            log_defect()
            message = "An internal error occurred in a step of the operation; see the log for details."
            failure = Failure(code="internal-error", status=Win32.INVALID_FUNCTION, message=message)
    return failure


def _perform(run: Run, kind: Kind, action: Next) -> None:
    progress = run.current().progress
    if progress.error is not None and progress.error.code == CANCELLED and not progress.left_behind:
        await_cancelled_job(run)
    if action.phase is Phase.CLEAN_UP:
        if kind.clean_up is not None:
            kind.clean_up(run)
        return
    planned = run.current().steps[action.position]
    step = kind.steps[planned.name]
    function = step.do if action.phase is Phase.DO else step.undo
    assert function is not None
    function(run, json.loads(planned.parameter))
