"""The arguments and the saved state of a deployment. Field names are part of the stored format.

The progress of single instances is in :mod:`clussvc.api.engine.rolling.state`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, unique
from typing import Any, Final

from clussvc.api.engine.typed_state import StateStore, from_json, to_json
from clussvc.api.requests import Plain
from clussvc.api.support.arguments import Assigned, Shown
from clussvc.api.support.deployments import GroupPlan


@dataclass(frozen=True, slots=True, kw_only=True)
class Arguments:
    """The arguments of any request that starts a deployment."""

    document: dict[str, Any] | None = None
    name: str = ""
    common: tuple[Assigned, ...] | None = None
    private: tuple[Assigned, ...] | None = None
    min_healthy_s: float | None = None
    ready_timeout_s: float | None = None
    reset: tuple[str, ...] | None = None
    based_on: tuple[Shown, ...] | None = None
    restore_secrets: bool = False


@unique
class Phase(Enum):
    """The latest change that a deployment has made to its groups as a whole. It never returns to an earlier one."""

    PLANNED = "planned"
    STORED = "stored"
    """The configuration has the new values, and the old ones are pinned on the instances."""
    STARTED = "started"
    """The groups that did not run were set to online."""
    COMPLETED = "completed"
    """All instances have passed, and the remaining changes are made."""
    REVERTING = "reverting"
    """Instead, the configuration has the previous values again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DeploymentState:
    """What a deployment has planned and done."""

    groups: tuple[GroupPlan, ...]
    alone: tuple[str, ...]
    """The groups in which no other instance can serve while one restarts."""
    phase: Phase = Phase.PLANNED
    done: tuple[str, ...] = ()
    """The instances that have been replaced, or in a revert those that have been reverted."""
    untested: tuple[str, ...] = ()
    """The instances that did not run during the rollout, and the groups of which nothing did."""
    revert_error: str = ""
    """Why the revert has stopped. It is not tried again, since that would restart further instances."""


class _DeploymentStore(StateStore[DeploymentState]):
    """Stores each phase that is reached as a flag with the phase's value as its key."""

    def decode(self, saved: Plain) -> DeploymentState:
        latest = next((phase for phase in reversed(Phase) if saved.get(phase.value)), Phase.PLANNED)
        return from_json(DeploymentState, saved | {"phase": latest.value})

    def encode(self, state: DeploymentState) -> Plain:
        values = to_json(state)
        del values["phase"]
        return values | {state.phase.value: True}


DEPLOYMENT: Final = _DeploymentStore(DeploymentState)


def not_running(plans: Sequence[GroupPlan]) -> list[GroupPlan]:
    """Return the plans of the groups that the deployment starts."""
    return [plan for plan in plans if plan.start and not plan.running]
