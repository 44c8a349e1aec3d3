"""What a rollout saves in its operation. Field names and enum values are part of the stored format."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, unique
from typing import Final

from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import WholeStateStore
from clussvc.model.resources.deployments import DrainedHost


@unique
class TurnPhase(Enum):
    """How far the restart of one instance has come."""

    DRAIN = "drain"
    """It is out of the load balancers, and has not been restarted yet."""
    TRIAL = "trial"
    """It was restarted, and is watched while it has no clients."""
    REJOIN = "rejoin"
    """It has passed, and returns to its load balancers and its synchronous set."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Turn:
    """The restart of one instance."""

    instance: str
    node: str
    phase: TurnPhase
    failed_ms: int
    """The time of its last failure before the restart."""
    was_failing: bool
    in_sync: bool
    """Whether its replica must be in sync afterwards."""
    reloads: tuple[str, ...]
    """The resources that apply their new values without a restart."""
    restarts: tuple[str, ...] = ()
    """Those of them whose servers must restart nevertheless."""
    hosts: tuple[DrainedHost, ...]
    dependents: tuple[str, ...]
    """The online groups that restart with it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RolloutState:
    """What has happened to the instances."""

    turn: Turn | None = None
    touched: tuple[str, ...] = ()
    """The instances that were kept from failing over, and may have been restarted."""
    passed: Mapping[str, int] = field(default_factory=dict)
    """The instances that have passed their trial, each with the time of its last failure before."""
    broken: tuple[str, ...] = ()
    """The instances that were found unhealthy. They stay out of the load balancers."""

    def has_turn(self, instance: str) -> bool:
        """Return whether the restart of this instance has begun."""
        return self.turn is not None and self.turn.instance == instance


@dataclass(frozen=True, slots=True, kw_only=True)
class PostponedRestart:
    """A replica that can apply its values only once its primary has restarted."""

    instance: str
    node: str
    primary: str
    primary_group: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaState:
    """What has happened to the primaries of the instances."""

    instance: str = ""
    """The latest instance that had to be left by its users."""
    moved: tuple[str, ...] = ()
    """The groups that have left it."""
    in_sync: tuple[str, ...] = ()
    """The instances that were in sync before that."""
    stopped: tuple[str, ...] = ()
    """The groups that have stopped instead, because a move would lose data."""
    to_start: tuple[str, ...] = ()
    """Those of their resources that have not been started again."""
    in_place: Mapping[str, PostponedRestart] = field(default_factory=dict)
    """By replica: the restarts that a switchover cannot replace."""
    primaries: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The primaries that have restarted for those, each with the instances that were in sync before."""


ROLLOUT: Final = WholeStateStore(RolloutState)
REPLICAS: Final = WholeStateStore(ReplicaState)


def current_turn(run: Run) -> Turn:
    """Return the turn that has begun."""
    turn = ROLLOUT.load(run).turn
    assert turn is not None
    return turn


def including(names: tuple[str, ...], *more: str) -> tuple[str, ...]:
    """Return the names, followed by those of ``more`` that they lack."""
    return tuple(dict.fromkeys((*names, *more)))
