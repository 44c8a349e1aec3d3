"""The steps of a deployment that run its hooks, after the new values are stored and before any instance gets them.

A command's id follows from the operation's record, so the next coordinator finds it again. A node stops a command that
is no longer polled. A release step on an unreachable node has therefore ended once its lease has passed.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed, WaitState
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import StateStore, from_json
from clussvc.api.requests import Plain
from clussvc.model.programs.hooks import STOP_GRACE_S, CommandState, Hook
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.operations.replacement import rollout_of
from clussvc.rollouts.deployment.operations.state import DEPLOYMENT
from clussvc.rollouts.deployment.operations.upgrade import is_upgraded

POLL_S: Final = 0.25
ATTEMPTS_MAX: Final = 3
REPORT_INTERVAL_S: Final = 60
KILL_MARGIN_S: Final = STOP_GRACE_S + 5


@dataclass(frozen=True, slots=True, kw_only=True)
class HookState:
    """The progress of the hooks. Field names are part of the stored format."""

    unprepared: tuple[str, ...] = ()
    """The nodes that have missed a preparation."""
    release_node: str = ""
    """Where the current release step may be running. It is saved before the start."""
    release_attempt: int = 0
    released: tuple[str, ...] = ()
    """The resources whose release step has succeeded."""


HOOKS: Final = StateStore(HookState)


def prepare_nodes(run: Run, planned: Plain) -> None:
    """Run a preparation on all possible owners that are up, at the same time."""
    hook = from_json(Hook, planned)
    up = _nodes_up(run)
    pending = [_Command(run, hook, node) for node in hook.nodes if node in up]
    missed = [node for node in hook.nodes if node not in up]
    run.progress(f"Preparing '{hook.resource}' on {', '.join(started.node for started in pending) or 'no node'}...")
    while pending:
        for started in [*pending]:
            state = started.poll()
            if state.phase == "failed":
                raise _failure(run, hook, state)
            if state.phase in ("lost", "skipped"):
                missed.append(started.node)
            if state.phase != "running":
                pending.remove(started)
        if pending:
            run.sleep(POLL_S)
    if missed:
        run.progress(f"Not prepared now: {', '.join(missed)}. A node is prepared before it starts '{hook.resource}'.")
        saved = HOOKS.load(run)
        HOOKS.save(run, replace(saved, unprepared=tuple(sorted({*saved.unprepared, *missed}))))


def stop_preparation(run: Run, planned: Plain) -> None:
    """Stop the preparation wherever it still runs."""
    hook = from_json(Hook, planned)
    for node in _nodes_up(run):
        if node in hook.nodes:
            _Command(run, hook, node).finish(stop=True)


def start_providers(run: Run, names: list[str]) -> None:
    """Start the new resources that a release step needs, such as its database."""
    run.progress(f"Starting {', '.join(names)} for the release step...")
    run.change_once(f"providers_{run.current().progress.position}", [api.resource.online(name) for name in names])
    limit_s = rollout_of(run, DEPLOYMENT.load(run).groups).limit_s
    outcome = waits.wait_for(run, "resource online", names, limit_s)
    if outcome.state is not WaitState.DONE:
        raise Failed(Win32.RESOURCE_FAILED, f"{outcome.reason} The release step was not run.", "release-failed")


def run_release(run: Run, planned: Plain) -> None:
    """Run a release step on one node. Only a repeatable one is started again if its outcome is unknown."""
    hook = from_json(Hook, planned)
    while hook.resource not in HOOKS.load(run).released:
        saved = HOOKS.load(run)
        node = saved.release_node or _release_node(run, hook)
        HOOKS.save(run, replace(saved, release_node=node))
        run.progress(f"Running the release step of '{hook.resource}' on {node}...")
        state = _Command(run, hook, node).finish()
        if state.phase == "succeeded":
            released = (*saved.released, hook.resource)
            HOOKS.save(run, replace(saved, release_node="", release_attempt=0, released=released))
            run.progress(f"The release step of '{hook.resource}' has succeeded on {node}.")
        elif state.phase != "lost":
            raise _failure(run, hook, state)
        elif hook.repeatable and saved.release_attempt + 1 < ATTEMPTS_MAX:
            run.progress(f"The outcome of the release step on {node} is unknown. It is repeatable, and runs again.")
            HOOKS.save(run, replace(saved, release_node="", release_attempt=saved.release_attempt + 1))
        else:
            raise _unknown_outcome(hook, state)


def stop_release(run: Run, planned: Plain) -> None:
    """Stop a cancelled release step, and wait for its end, so that the next deployment cannot overlap it."""
    hook = from_json(Hook, planned)
    saved = HOOKS.load(run)
    error = run.current().progress.error
    stays = not is_upgraded(run, hook.group)
    if hook.resource in saved.released:
        if stays:
            run.progress(f"The release step of '{hook.resource}' has run, and is not undone.")
    elif saved.release_node and error is not None and error.code not in ("release-failed", "release-unknown"):
        effect = " What it has done so far is not undone." if stays else ""
        run.progress(f"Stopping the release step of '{hook.resource}'.{effect}")
        _Command(run, hook, saved.release_node).finish(stop=True)


class _Command:
    """One run of a hook on a node."""

    def __init__(self, run: Run, hook: Hook, node: str) -> None:
        self._run = run
        self._hook = hook
        self.node = node
        attempt = HOOKS.load(run).release_attempt if hook.purpose == "release" else 0
        identity = (run.current().request, run.current().started_ms, hook.purpose, hook.resource, attempt)
        self._id = hashlib.sha256(repr(identity).encode()).hexdigest()
        self._has_started = False
        self._silent_since_s: float | None = None
        self._began_s = run.now_s()
        self._reports = 0

    def finish(self, *, stop: bool = False) -> CommandState:
        """Poll until the command has ended."""
        while True:
            state = self.poll(stop=stop)
            if state.phase != "running":
                return state
            self._run.sleep(POLL_S)

    def poll(self, *, stop: bool = False) -> CommandState:
        """Start or poll the command. On an unreachable node it counts as running until it must have been stopped."""
        run = self._run
        # A node may receive requests although its answers are lost. Those must not keep the command running.
        is_silent = self._silent_since_s is not None
        starts = not (self._has_started or stop or is_silent)
        request = api.deployment.command_state(self.node, self._id, 0, stop, not is_silent)
        if starts:
            is_rollback = any(plan.restores for plan in DEPLOYMENT.load(run).groups)
            is_release = self._hook.purpose == "release"
            request = api.deployment.start_hook(self._hook.resource, self.node, self._id, is_release, is_rollback)
        state = from_json(CommandState, run.call(request))
        if state.phase == "unreachable":
            return self._while_silent(state)
        self._silent_since_s = None
        self._has_started = self._has_started or starts
        self._report_duration()
        return state if self._has_started or stop else replace(state, phase="running")

    def _while_silent(self, state: CommandState) -> CommandState:
        run = self._run
        limit_s = self._hook.lease_s + KILL_MARGIN_S
        if self._hook.purpose == "prepare" and self.node not in _nodes_up(run):
            return replace(state, phase="lost")
        if self._silent_since_s is None:
            self._silent_since_s = run.now_s()
            run.progress(f"{self.node} does not answer. Waiting for it for up to {limit_s} s...")
        if run.now_s() - self._silent_since_s < limit_s:
            return replace(state, phase="running")
        return replace(state, phase="lost", reason="lost its node")

    def _report_duration(self) -> None:
        minutes = int(self._run.now_s() - self._began_s) // REPORT_INTERVAL_S
        if minutes > self._reports:
            self._reports = minutes
            self._run.progress(f"The {_title(self._hook)} has been running on {self.node} for {minutes} min...")


def _nodes_up(run: Run) -> list[str]:
    return [row["name"] for row in run.call(api.node.status()) if row["state"] in ("Up", "Paused")]


def _release_node(run: Run, hook: Hook) -> str:
    """Prefer an owner, which has the group's disks, and then a prepared node."""
    group = waits.rows_of(run, [hook.group])[0]
    owners = {row["node"] for row in (group, *group["instances"])}
    unprepared = HOOKS.load(run).unprepared
    nodes = [node for node in _nodes_up(run) if node in hook.nodes]
    if not nodes and HOOKS.load(run).release_attempt:
        raise _unknown_outcome(hook, CommandState(phase="lost", node="its node", reason="has no node to run again"))
    if not nodes:
        message = f"The {_title(hook)} cannot run, because no possible owner is up."
        raise Failed(Win32.RESOURCE_FAILED, message, "release-failed")
    return min(nodes, key=lambda node: (node not in owners, node in unprepared))


def _title(hook: Hook) -> str:
    return f"{'release step' if hook.purpose == 'release' else 'preparation'} of '{hook.resource}'"


def _failure(run: Run, hook: Hook, state: CommandState) -> Failed:
    problem = f"The {_title(hook)} on {state.node} {state.reason.rstrip('.')}."
    message = f"{problem} Its output is in '{command('logs', hook.group)}'."
    if not is_upgraded(run, hook.group):
        message += " Nothing was restarted."
    return Failed(Win32.RESOURCE_FAILED, message, "release-failed" if hook.purpose == "release" else "prepare-failed")


def _unknown_outcome(hook: Hook, state: CommandState) -> Failed:
    problem = f"The outcome of the {_title(hook)} on {state.node} is unknown: it {state.reason}."
    return Failed(Win32.TIMEOUT, f"{problem} Check what it has done before you deploy again.", "release-unknown")
