"""Watches the groups that a run has moved or restarted, and the nodes that it has patched."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Cluster, Failed, Outcome
from clussvc.api.engine.rolling.health import await_healthy
from clussvc.api.engine.rolling.instances import Instance, Lost, Rollout
from clussvc.api.engine.typed_state import from_json
from clussvc.model.objects.groups import configured_name
from clussvc.model.patching.sentences import listed_groups
from clussvc.rollouts.patching.operations.patch_run import PatchRun
from clussvc.rollouts.patching.operations.state import Trial

WATCHES_MAX: Final = 5
"""How often a watch may start over because its groups have lost their owners."""


@dataclass(frozen=True, kw_only=True)
class Failure:
    """One result of ``Patch.failures``."""

    group: str
    node: str
    at_ms: int
    cause: str
    is_check: bool


def begin(patch: PatchRun, groups: Sequence[str], since_ms: int) -> None:
    """Put the groups on trial: any later failure stops the run."""
    patch.save(replace(patch.state, trial=Trial(groups=tuple(groups), since_ms=since_ms)))


def end(patch: PatchRun, nodes: Sequence[str]) -> None:
    """End the trial, which has shown these nodes to work. From now on, any failure there stops the run."""
    state = patch.state
    assert state.trial is not None
    patched = dict.fromkeys(nodes, state.trial.since_ms)
    patched.update(state.patched)
    patch.save(replace(state, trial=None, patched=patched))


def failures(patch: PatchRun, *, only_trial: bool = False) -> list[Failure]:
    """Return the failures of groups in their trial, and those on nodes that have been patched."""
    trial = patch.state.trial
    patched = {} if only_trial else patch.state.patched
    times_ms = list(patched.values())
    if trial is not None:
        times_ms.append(trial.since_ms)
    if not times_ms:
        return []
    on_trial = set(trial.groups if trial else ())
    excused = set(patch.state.excused)

    def counts(failure: Failure) -> bool:
        if trial is not None and failure.group in on_trial and failure.at_ms > trial.since_ms:
            return not failure.is_check and failure.node != trial.except_on
        is_new = failure.node in patched and failure.at_ms > patched[failure.node]
        return is_new and failure.group not in excused

    recent = [from_json(Failure, row) for row in patch.run.call(api.patch.failures(min(times_ms)))]
    return [failure for failure in recent if counts(failure)]


def require_sound(patch: PatchRun, *, only_trial: bool = False) -> None:
    """Raise Failed if there is such a failure."""
    counted = failures(patch, only_trial=only_trial)
    if counted:
        first = counted[0]
        when = " after that node was patched" if patch.state.is_patched(first.node) else ""
        problem = f"Group {configured_name(first.group)} has failed on {first.node}{when}. {first.cause}."
        raise Failed(waits.STATUS_RESOURCE_FAILED, problem, "group-failed")


def wait_until_online(patch: PatchRun, groups: Sequence[str], limit_s: float) -> Outcome:
    """Wait for the groups, but not for one that has failed its trial. Raises Failed."""

    def wait(cluster: Cluster, goal: str, names: Sequence[str], round_s: float | None) -> Outcome:
        outcome = waits.wait_for(cluster, goal, names, round_s)
        require_sound(patch, only_trial=True)
        return outcome

    return waits.wait_until_online(patch.run, groups, limit_s, wait)


def rollout_of(groups: Sequence[str], limit_s: float) -> Rollout:
    """Return the description with which the shared code polls these groups."""
    return Rollout(groups=groups, min_healthy_s=0, limit_s=limit_s, stop_limit_s=limit_s, with_failover_groups=True)


def watch(patch: PatchRun, groups: Sequence[str], *, only_trial: bool = False) -> None:
    """Wait until the groups have all been healthy for the longest of their MinHealthyTime. Raises Failed."""
    if not groups:
        return
    assert patch.state.trial is not None
    known_failures = dict.fromkeys(groups, patch.state.trial.since_ms)
    limit_s = patch.limits.health_timeout_s
    watched = rollout_of(groups, limit_s)

    def poll() -> list[Instance]:
        instances = watched.instances(patch.run)
        require_sound(patch, only_trial=only_trial)
        if not instances:
            raise Lost
        return instances

    for _ in range(WATCHES_MAX):
        patch.announce_wait(limit_s, f"for {listed_groups(groups)} to be healthy")
        with contextlib.suppress(Lost):
            healthy_s = max(instance.min_healthy_s for instance in poll())
            await_healthy(patch.run, watched, poll, healthy_s, known_failures)
            return
        # They have no owner for a moment, or somebody has stopped them.
        patch.announce_wait(limit_s, f"for {listed_groups(groups)} to be online")
        waits.require(wait_until_online(patch, groups, limit_s), "", "group-failed")
        if not watched.instances(patch.run):
            return
    problem = f"{listed_groups(groups)} stopped or moved {WATCHES_MAX} times while being watched."
    raise Failed(waits.STATUS_RESOURCE_FAILED, problem, "group-failed")
