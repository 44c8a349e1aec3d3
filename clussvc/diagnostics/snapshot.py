"""The snapshot: everything that the rules may read."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from clussvc.model.config import Config, Resource
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.problems import Problem
from clussvc.model.suggestions import advice, command
from clussvc.model.view import LiveView

RESTART_PENDING = "restart-pending"
"""The code of the problem that marks a group or resource as waiting for a restart."""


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
class Snapshot:
    """What one node knows at one moment."""

    config: Config
    """The configuration with observed resource states; see :func:`clussvc.diagnostics.observed.observed`."""
    view: LiveView
    now_ms: int
    """Wall-clock time."""
    history: History = NO_HISTORY


Rule = Callable[[Snapshot], Iterable[Problem]]
"""A pure function that finds one kind of problem."""


def restart_advice(intro: str, config: Config, resource: Resource) -> str:
    """Return the intro with the command that restarts a resource, or what does so below functional level 2."""
    if config.level >= 2:
        return advice(intro, "resource restart", resource=resource.name)
    group = config.groups[resource.group].name
    return f"{intro} {command('group', 'stop', group, '--wait')}; {command('group', 'start', group)}"


def restart_command(config: Config, resource: Resource) -> str:
    """Return that command alone."""
    return str(restart_advice("", config, resource)).lstrip()
