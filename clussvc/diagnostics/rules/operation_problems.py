"""Reports operations that make no progress, or have ended with something neither finished nor reverted."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.api.engine.stall import STALLED_AFTER_MS, last_progress_ms
from clussvc.diagnostics.rules.subjects import of_cluster
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.model.config import Config
from clussvc.model.operations import Operation, running
from clussvc.model.patching.runs import KINDS as PATCH_KINDS
from clussvc.model.problems import Problem
from clussvc.model.suggestions import advice


def operation_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Yield a problem for each incomplete operation, until it is dismissed. Patch runs have their own source."""
    config = snapshot.config
    incomplete = (operation for operation in config.operations if operation.needs_attention)
    return (incomplete_operation(config, operation) for operation in incomplete if operation.kind not in PATCH_KINDS)


def stalled_operations(snapshot: Snapshot) -> Iterator[Problem]:
    """Yield a problem for each running operation that has made no progress for a long time."""
    for operation in running(snapshot.config.operations):
        since_ms = last_progress_ms(operation)
        if since_ms is None or snapshot.now_ms - since_ms < STALLED_AFTER_MS:
            continue
        number = str(operation.number)
        if operation.can_cancel and not operation.cancelled_by:
            next_step = advice("Wait, fix the cause, or roll it back:", "operation cancel", number=number)
        else:
            intro = "Wait, fix the cause, or see what ending it would leave behind:"
            next_step = advice(intro, "operation abandon", {"dry-run": True}, number=number)
        groups = (lock.name for lock in operation.locks if lock.kind == "group")
        lines = operation.progress.lines
        yield of_cluster(snapshot.config)(
            code="operation-stalled",
            summary=f"operation {number} ({operation.description}) has stalled",
            cause=lines[-1].rstrip(".") if lines else "it has no messages",
            group=next(filter(snapshot.config.group_named, groups), ""),
            next_step=next_step,
            since_ms=since_ms,
        )


def problems_of_other_groups(config: Config, group: str) -> list[Problem]:
    """Return those of these problems whose operation has worked on groups, but not on this one."""
    problems = []
    for operation in config.operations:
        groups = [lock.name for lock in operation.locks if lock.kind == "group"]
        if operation.needs_attention and groups and group not in groups:
            problems.append(incomplete_operation(config, operation))
    return problems


def incomplete_operation(config: Config, operation: Operation, dismiss: str = "Then dismiss this problem:") -> Problem:
    """Return the problem of one operation. ``dismiss`` introduces the command that ends it."""
    error = operation.progress.error
    intro = f"{operation.progress.left_behind.rstrip('.')}. {dismiss}"
    return of_cluster(config)(
        code="operation-incomplete",
        summary=f"operation {operation.number} ({operation.description}) is incomplete",
        cause=error.message.rstrip(".") if error else "its clean-up failed",
        next_step=advice(intro, "operation cancel", number=str(operation.number)),
        since_ms=operation.ended_ms,
    )
