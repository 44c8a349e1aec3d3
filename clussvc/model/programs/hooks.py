"""Hooks and one-off commands, as plans, requests and nodes describe them. Field names are part of stored formats."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal

STOP_GRACE_S: Final = 5
"""The time between SIGTERM and SIGKILL."""

Purpose = Literal["prepare", "release", "run"]
CommandPhase = Literal["running", "succeeded", "failed", "skipped", "lost", "unreachable"]
"""``lost``: it no longer runs, and has no result. ``unreachable``: its node did not answer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hook:
    """A hook that a deployment will run."""

    purpose: Purpose
    resource: str
    group: str
    nodes: tuple[str, ...]
    """The possible owners."""
    summary: str
    lease_s: int
    """A node stops a command that has not been polled for this long."""
    repeatable: bool = False
    providers: tuple[str, ...] = ()
    """The resources that the deployment starts, and that must be online first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandState:
    """The state of a command, with a part of its output. Secrets are masked."""

    phase: CommandPhase
    node: str = ""
    exit_status: int | None = None
    """128 plus the number of a signal that killed it. None if it did not start, or if the cluster stopped it."""
    reason: str = ""
    """The rest of a sentence about the command, such as "exited with status 1"."""
    stdout: str = ""
    stderr: str = ""
    offset: int = 0
    """Where the next part of the output begins. The phase is ``running`` until all of it has been read."""
