"""Reports a restore, upgrade or adoption of a PostgreSQL database that has begun and not finished."""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.health.model import Health, Problem

OPERATIONS: Final = {
    "State.Restore": ("restore", "restore", "--undo"),
    "State.Upgrade": ("upgrade", "upgrade", "--rollback"),
    "State.Adoption": ("adoption", "adopt", "--rollback"),
}
"""For each property of the replica that records a phase: the operation, its command, and the option that reverts it."""


def unfinished_operations(group: str, properties: Mapping[str, object], *, is_online: bool) -> Iterator[Problem]:
    """Yield a problem for each unfinished operation of the database in this group."""
    for name, (operation, verb, back) in OPERATIONS.items():
        phase = "done"
        with contextlib.suppress(ValueError, KeyError, TypeError):
            phase = json.loads(str(properties[name]))["phase"]
        if phase != "done" and (operation, phase) != ("adoption", "rollback"):  # That is its final phase.
            yield Problem(
                code="operation-unfinished",
                health=Health.DEGRADED if is_online else Health.FAILED,
                kind="group",
                object=group,
                group=group,
                summary=f"The {operation} of {group} has not finished",
                cause="its command is still running, or was interrupted",
                next_step="Do not force a promotion or move any data. If the command has ended, repeat it, or go back:"
                f" cluster postgresql {verb} {shlex.quote(group)} {back}",
            )
