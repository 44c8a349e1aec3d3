"""Reports operations that have ended with something neither finished nor reverted."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.health.model import Health, Problem, Situation
from clussvc.model.suggestions import advice


def operation_problems(situation: Situation) -> Iterator[Problem]:
    """Yield a problem for each such operation, until an administrator dismisses it."""
    config = situation.config
    for operation in config.operations:
        if operation.needs_attention:
            error = operation.progress.error
            intro = f"{operation.progress.left_behind.rstrip('.')}. Then dismiss this problem:"
            yield Problem(
                code="operation-incomplete",
                health=Health.DEGRADED,
                kind="cluster",
                object=config.name,
                summary=f"Operation {operation.number} ({operation.description}) is incomplete",
                cause=error.message.rstrip(".") if error else "its clean-up failed",
                next_step=advice(intro, "operation cancel", number=str(operation.number)),
                since_ms=operation.ended_ms,
            )
