"""Reports a restore, upgrade or adoption of a PostgreSQL database that has begun and not finished."""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.health.model import Health, Problem
from clussvc.model.config import Config
from clussvc.model.operations import Lock
from clussvc.model.suggestions import command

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
        phase = "done"
        with contextlib.suppress(ValueError, KeyError, TypeError):
            phase = json.loads(str(properties[name]))["phase"]
        if phase != "done" and (operation, phase) != ("adoption", "rollback"):  # That is its final phase.
            cause, next_step = _explain(config, group, f"cluster postgresql {verb} {shlex.quote(group)} {back}")
            yield Problem(
                code="operation-unfinished",
                health=Health.DEGRADED if is_online else Health.FAILED,
                kind="group",
                object=group,
                group=group,
                summary=f"The {operation} of {group} has not finished",
                cause=cause,
                next_step=f"Do not force a promotion or move any data. {next_step}",
            )


def _explain(config: Config, group: str, rollback: str) -> tuple[str, str]:
    """Return the cause and the remedy, from the latest operation on the group if that accounts for the phase."""
    operations = [operation for operation in config.operations if Lock("group", group) in operation.locks]
    latest = operations[-1] if operations else None
    if latest is not None and not latest.ended:
        cause = f"operation {latest.number} is {latest.status.value.replace('-', ' ')}"
        return cause, f"Follow it: {command('operation', 'wait', str(latest.number))}"
    if latest is not None and latest.progress.error is not None:
        cause = f"operation {latest.number} has ended early: {latest.progress.error.message.rstrip('.')}"
        return cause, f"Repeat the command, or go back: {rollback}"
    return (
        "its command is still running, or was interrupted",
        f"If the command has ended, repeat it, or go back: {rollback}",
    )
