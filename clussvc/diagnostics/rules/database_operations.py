"""Reports a restore, upgrade or adoption of a PostgreSQL database that has begun and not finished."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.model.config import Config
from clussvc.model.operations import Lock, Operation
from clussvc.model.problems import Health, Problem
from clussvc.model.suggestions import command
from clussvc.resources.types.postgresql.operations.remedies import how_to_finish, is_rollback, verb_of

OPERATIONS: Final = {
    "State.Restore": ("restore", "restore", "--undo"),
    "State.Upgrade": ("upgrade", "upgrade", "--rollback"),
    "State.Adoption": ("adoption", "adopt", "--rollback"),
}
"""For each property of the replica that records a phase: the operation, its command, and the option that reverts it."""


def unfinished_operations(
    config: Config, group: str, properties: Mapping[str, object], *, is_online: bool
) -> Iterator[Problem]:
    """Yield a problem for each unfinished operation of the database in this group."""
    for name, (operation, verb, back) in OPERATIONS.items():
        record = {"phase": "done"}
        with contextlib.suppress(ValueError, KeyError, TypeError):
            record |= json.loads(str(properties[name]))
        if record["phase"] == "done" or (operation, record["phase"]) == ("adoption", "rollback"):  # Its final phase.
            continue
        latest = _latest(config, group, verb)
        is_reverting = bool(record.get("back")) or (latest is not None and is_rollback(latest.kind))
        cause, next_step = _explain(latest, command("postgresql", verb, group, back), is_reverting=is_reverting)
        yield Problem(
            code="operation-unfinished",
            health=Health.DEGRADED if is_online else Health.FAILED,
            kind="group",
            object=group,
            group=group,
            summary=f"The {'rollback of the ' if is_reverting else ''}{operation} of {group} has not finished",
            cause=cause,
            next_step=f"Do not force a promotion or move any data. {next_step}",
        )


def _latest(config: Config, group: str, verb: str) -> Operation | None:
    """Return the latest operation that this command has started on the group."""
    operations = (operation for operation in reversed(config.operations) if verb_of(operation.kind) == verb)
    return next((operation for operation in operations if Lock("group", group) in operation.locks), None)


def _explain(latest: Operation | None, rollback: str, *, is_reverting: bool) -> tuple[str, str]:
    """Return the cause and the remedy, from the latest operation if that accounts for the phase."""
    if latest is not None and not latest.ended:
        cause = f"operation {latest.number} is {latest.status.value.replace('-', ' ')}"
        return cause, f"Follow it: {command('operation', 'wait', str(latest.number))}"
    cause = "its command is still running, or was interrupted"
    remedy = f"If the command has ended, repeat it, or go back: {rollback}"
    if latest is not None and latest.progress.error is not None:
        cause = f"operation {latest.number} has ended early: {latest.progress.error.message.rstrip('.')}"
        if is_reverting == is_rollback(latest.kind):
            remedy = how_to_finish(latest.kind, json.loads(latest.arguments))
            return cause, f"{remedy} Dismissing the operation does not end this problem."
    return cause, f"Repeat the rollback: {rollback}" if is_reverting else remedy
