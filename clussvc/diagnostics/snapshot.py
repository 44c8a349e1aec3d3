"""The snapshot: everything that the rules may read."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from clussvc.groups.probing import Conflict
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.problems import Problem, Subject
from clussvc.model.resources.claims import Declared
from clussvc.model.view import LiveView
from clussvc.state.hooks.calls import Answer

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

Answers = Mapping[str, Mapping[str, Any]]
"""Replies by node name; see :mod:`clussvc.service.queries.node_query`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Probes:
    """What the nodes have answered just now. A rule prefers an answer to the node's stored report."""

    groups: Sequence[GroupId] = ()
    """The groups that were probed; none means the whole cluster."""
    ready: Answers = field(default_factory=dict)
    suspension: Answers = field(default_factory=dict)
    machines: Answers = field(default_factory=dict)
    hosts: Answers = field(default_factory=dict)
    paths: Sequence[Mapping[str, Any]] = ()
    certificates: Mapping[str, str] = field(default_factory=dict)
    farms: Mapping[ResourceId, Answers] = field(default_factory=dict)
    quorum_access: Mapping[str, str | None] = field(default_factory=dict)
    """By node: why it cannot use the quorum disk or witness; empty if it can; None if unknown."""
    witness_trials: Answers = field(default_factory=dict)
    conflicts: Sequence[Conflict] = ()
    unprobed: Sequence[Problem] = ()
    host_warnings: Mapping[tuple[str, str], Sequence[str]] = field(default_factory=dict)
    """The nodes whose resource probes gave each warning and remedy."""
    pacemaker: Sequence[str] = ()
    claims: Declared = field(default_factory=dict)
    claims_error: str = ""
    verdicts: Mapping[ResourceId, Answer] = field(default_factory=dict)
    """What the types say about the stored values."""
    violations: Mapping[ResourceId, Answer] = field(default_factory=dict)
    subnet_remedies: Mapping[str, str] = field(default_factory=dict)
    """The remedy for each of these addresses on a node that lacks its subnet."""
    stored: Config | None = None
    """The configuration on which the planner would decide a failover."""
    checked: Config | None = None
    """The same with the results of ``ready``."""


NO_PROBES = Probes()


@dataclass(frozen=True, slots=True, kw_only=True)
class Snapshot:
    """What one node knows at one moment."""

    config: Config
    """The configuration with observed resource states; see :func:`clussvc.diagnostics.observed.observed`."""
    view: LiveView
    now_ms: int
    """Wall-clock time."""
    history: History = NO_HISTORY
    probes: Probes = NO_PROBES


Rule = Callable[[Snapshot], Iterable[Problem]]
"""A pure function that finds one kind of problem."""


def listed_name(config: Config, group: Group) -> str:
    """Return the name under which a group is listed: for an instance, that of its parallel group."""
    return config.groups[group.instance_of or group.id].name


def about_resource(config: Config, resource: Resource, area: str, node: str = "") -> Subject:
    """Return a resource as the object of a check."""
    return Subject(area, "resource", resource.name, listed_name(config, config.groups[resource.group]), node)
