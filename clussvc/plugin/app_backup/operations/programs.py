"""Stops the programs of an application, and starts them again.

The state names them in the same log entry that stops them, so every later coordinator knows what it has to start.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import StateStore
from clussvc.plugin.app_backup import requests
from clussvc.plugin.app_backup.operations.common import describe

TASK_LIMIT_S: Final = 3_600
START_LIMIT_S: Final = 600


@dataclass(frozen=True, slots=True, kw_only=True)
class Stops:
    """What an operation has stopped. Field names are part of the stored format."""

    stopped_programs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """By group. The entry stays, but is empty, once they are set to online again."""


STOPS: Final = StateStore(Stops)


def stopped_in(run: Run, group: str) -> tuple[str, ...]:
    """Return the resources of the group that the operation still has to start."""
    return STOPS.load(run).stopped_programs.get(group, ())


def stop_tasks(run: Run, group: str) -> None:
    """Let the running tasks finish, while the other programs still serve."""
    tasks = describe(run, group).tasks
    _set_offline(run, group, tasks)
    _await_offline(run, tasks, TASK_LIMIT_S)


def stop(run: Run, group: str, limit_s: float | None) -> None:
    """Stop everything that may write, and wait for that. Raises Failed."""
    names = describe(run, group).programs
    if names:
        run.progress(f"Stopping {', '.join(names)}...")
    _set_offline(run, group, names)
    _await_offline(run, describe(run, group).active, limit_s)


def start_storage(run: Run, group: str, without: Sequence[str] = ()) -> None:
    """Bring the disks and databases online, which a stopped or failed group lacks. Raises Failed."""
    names = [name for name in describe(run, group).offline_storage if name not in without]
    if names:
        run.change_many([api.resource.online(name) for name in names])
        outcome = waits.wait_for(run, "resource online", names, START_LIMIT_S)
        waits.require(outcome, "The data cannot be reached without it.", "not-online")


def resume(run: Run, group: str) -> None:
    """Set the stopped programs to online, unless an administrator has stopped the whole group meanwhile."""
    names = stopped_in(run, group)
    if not names:
        return
    if describe(run, group).wanted:
        STOPS.change(run, requests.resume([*names]), _with(run, group, ()))
    else:
        forget(run, group)


def forget(run: Run, group: str) -> None:
    """Leave the programs as they are."""
    if stopped_in(run, group):
        STOPS.save(run, _with(run, group, ()))


def await_started(run: Run, group: str) -> None:
    """Wait until the programs are online. Raises Failed."""
    names = describe(run, group).programs
    if names:
        outcome = waits.wait_for(run, "resource online", names, START_LIMIT_S)
        waits.require(outcome, "", "not-online")


def _set_offline(run: Run, group: str, names: Sequence[str]) -> None:
    if not names:
        return
    # A dependent stops with them, and a later call would not find it among those that are set to online.
    affected = describe(run, group).programs
    stopped = tuple(dict.fromkeys((*stopped_in(run, group), *affected)))
    STOPS.change(
        run, api.cluster.change_many([api.resource.offline(name) for name in names]), _with(run, group, stopped)
    )


def _await_offline(run: Run, names: Sequence[str], limit_s: float | None) -> None:
    if names:
        outcome = waits.wait_for(run, "resource offline", names, limit_s)
        waits.require(outcome, "The data were not touched.", "not-offline")


def _with(run: Run, group: str, names: tuple[str, ...]) -> Stops:
    return Stops(stopped_programs={**STOPS.load(run).stopped_programs, group: names})
