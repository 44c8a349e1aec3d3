"""The API object Task. Scheduled tasks, for the ``cluster task`` commands."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.api.requests import ApiObject, Encoded
from clussvc.api.support.risks import HARMLESS
from clussvc.api.support.roles import Role
from clussvc.model.programs.task_runs import TaskRun

OBJECT: Final = ApiObject("Task")


@dataclass(frozen=True, slots=True, kw_only=True)
class Task:
    """One scheduled task. Times are in milliseconds since 1970."""

    name: str
    group: str
    state: str
    schedule: str
    time_zone: str
    next_run_ms: int | None
    """None unless the task is online."""
    running: bool
    request: int
    """The number of the last request to run now, which its run has too."""
    requested: bool
    """Whether that run has yet to begin."""
    failures: int
    """The failed runs since the last success."""
    last_success_ms: int | None
    runs: tuple[TaskRun, ...]
    """The latest ten, newest first."""


TaskRow = Encoded[Task]


@OBJECT.query()
def status(name: str | None = None) -> list[TaskRow]:
    """Return all scheduled tasks, the one with this name, or those of this group, with their next and recent runs."""


@OBJECT.change(Role.OPERATOR, risks=HARMLESS)
def run(name: str) -> None:
    """Start a run of an online task now, in addition to the scheduled ones. ``status`` shows its result."""
