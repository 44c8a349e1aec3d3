"""The values of a health report. Their field names are public JSON keys."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, unique

from clussvc.model.config import Config, Resource
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.suggestions import Action, Advice, advice, command
from clussvc.model.view import LiveView

RESTART_PENDING = "restart-pending"
"""The code of the problem that marks a group or resource as waiting for a restart."""


@unique
class Health(Enum):
    """Whether an object does its job. The members are ordered from best to worst."""

    OK = "ok"
    DEGRADED = "degraded"
    """It serves, but something needs attention."""
    UNKNOWN = "unknown"
    """The answering node cannot tell, or a start or move has no result yet."""
    FAILED = "failed"

    @property
    def rank(self) -> int:
        """0 for ok, and higher for worse."""
        return _RANKS[self]


_RANKS = {health: rank for rank, health in enumerate(Health)}


def worst(found: Iterable[Health]) -> Health:
    """Return the worst of these, or ok if there are none."""
    return max(found, key=_RANKS.__getitem__, default=Health.OK)


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """One thing that is wrong, in one place."""

    code: str
    health: Health
    """The effect on its group, or on the cluster if it has no group."""
    kind: str
    """The kind of ``object``: cluster, node, group, resource, network or link."""
    object: str
    cause: str
    """The root cause as a clause, without a full stop."""
    next_step: str
    group: str = ""
    """The group whose health it determines. For an instance, this is the parallel group."""
    node: str = ""
    operation: str = ""
    """For a failure: start, monitor, stop or resume."""
    since_ms: int = 0
    """The wall-clock time at which it began; 0 if unknown."""
    count: int = 0
    """For a failure, how often it has occurred on that node."""
    summary: str = ""
    """What is wrong, as a short clause that names the object. The default names the object and the node."""
    next_action: Action | None = None
    """The command in which the next step ends, if it does. It is taken from a ``next_step`` that is an Advice."""

    def __post_init__(self) -> None:
        if isinstance(self.next_step, Advice):
            object.__setattr__(self, "next_action", self.next_step.action)
            object.__setattr__(self, "next_step", str(self.next_step))
        if not self.summary:
            where = f" on {self.node}" if self.node not in ("", self.object) else ""
            object.__setattr__(self, "summary", f"{self.object}{where}")

    @property
    def sentence(self) -> str:
        """The summary and the cause."""
        return f"{self.summary}: {self.cause.rstrip('.')}."


@dataclass(frozen=True, slots=True, kw_only=True)
class SuspectedChange:
    """The configuration change that probably keeps a resource from starting."""

    clause: str
    """Who changed what, and when."""
    event: str
    """The event with which it can be undone; empty if it cannot."""


class History:
    """The facts about the present state that only the event history has. This base class knows none."""

    def stopped_by(self, resources: Sequence[Resource]) -> str:
        """Return who set these resources to offline, when and why, as in ``by alice at TIME (reason)``."""
        return ""

    def suspected_change(self, resource: Resource) -> SuspectedChange | None:
        """Return the change, still in effect, after which the resource has failed to start."""
        return None

    def value_in_use(self, resource: Resource, name: str) -> PropertyValue | None:
        """Return the value with which the resource was started, for a property that waits for a restart."""
        return None


NO_HISTORY = History()


@dataclass(frozen=True, slots=True, kw_only=True)
class Situation:
    """What one node knows at one moment."""

    config: Config
    """The configuration with observed resource states; see :func:`clussvc.diagnostics.observed.observed`."""
    view: LiveView
    now_ms: int
    """Wall-clock time."""
    history: History = NO_HISTORY


Source = Callable[[Situation], Iterable[Problem]]
"""A function that finds one kind of problem."""


def restart_advice(intro: str, config: Config, resource: Resource) -> str:
    """Return the intro with the command that restarts a resource, or what does so below functional level 2."""
    if config.level >= 2:
        return advice(intro, "resource restart", resource=resource.name)
    group = config.groups[resource.group].name
    return f"{intro} {command('group', 'stop', group, '--wait')}; {command('group', 'start', group)}"


def restart_command(config: Config, resource: Resource) -> str:
    """Return that command alone."""
    return str(restart_advice("", config, resource)).lstrip()
