"""The instances of a rollout, and what is demanded of them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from clussvc import api
from clussvc.model.resources.deployments import DrainedHost
from clussvc.operations.cluster import Cluster
from clussvc.operations.run import Run
from clussvc.operations.typed_state import from_json

Place = tuple[str, str]
"""An instance and its node."""


class Lost(Exception):
    """The instance no longer runs on its node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Instance:
    """A running instance or failover group, as ``Group.restart_steps`` reports it.

    :class:`clussvc.groups.planning.rolling_restart.RestartStep` explains the fields. Those with a default are missing
    from the answers of release 0.3.0.
    """

    group: str
    node: str
    move_first: tuple[str, ...]
    online: bool
    in_sync: bool
    connected: bool
    failed_ms: int = 0
    failure: str = ""
    fault: str = ""
    rejected: Mapping[str, str] = field(default_factory=dict)
    failed_check: str = ""
    doubt: str = ""
    ready: bool | None = None
    stopping: bool = False
    moving: bool = False
    serves: bool = False
    can_serve: bool = False
    farms: tuple[str, ...] = ()
    drained: tuple[DrainedHost, ...] = ()
    min_healthy_s: int = 0
    outdated: bool = False
    needs_restart: bool = False
    reloads: tuple[str, ...] = ()
    restart_pending: tuple[str, ...] = ()
    unproven: bool = False

    @property
    def place(self) -> Place:
        """Its name and its node."""
        return self.group, self.node

    @property
    def has_started(self) -> bool:
        """Whether its servers are online."""
        return self.online if self.ready is None else self.ready


@dataclass(frozen=True, slots=True, kw_only=True)
class Rollout:
    """The groups that are restarted, and what is demanded of their instances."""

    groups: Sequence[str]
    min_healthy_s: float
    limit_s: float | None
    """How long an instance may take to become ready, and likewise each other wait."""
    stop_limit_s: float | None = None
    with_failover_groups: bool = False
    drains: bool = True
    may_reload: bool = False
    """The change restarts only the resources that cannot reload their pinned values."""
    needs_cover: bool = False
    """An instance that serves is restarted only while another one serves too."""

    def instances(self, run: Run) -> list[Instance]:
        """Return the running instances, in the order in which they should restart."""
        return [instance for instances in self.instances_by_group(run) for instance in instances]

    def instances_by_group(self, run: Run) -> list[list[Instance]]:
        """Return the running instances of each group."""
        if len(self.groups) == 1 or not _answers_for_many(run):
            return [instances_of(run, name, failover=self.with_failover_groups) for name in self.groups]
        answers = run.call(api.group.restart_steps_of([*self.groups], self.with_failover_groups))
        return [[from_json(Instance, row) for row in rows] for rows in answers]

    def is_overdue(self, waited_s: float) -> bool:
        """Return whether a wait has reached the limit."""
        return self.limit_s is not None and waited_s >= self.limit_s


def instances_of(cluster: Cluster, group: str, *, failover: bool = False) -> list[Instance]:
    """Return the running instances of a parallel group, or with ``failover`` also a failover group itself."""
    return [from_json(Instance, row) for row in cluster.call(api.group.restart_steps(group, failover))]


def runs_in_service(run: Run) -> bool:
    """Return False if a client runs the operation, as it does below functional level 3."""
    return bool(run.current().number)


def _answers_for_many(run: Run) -> bool:
    """The service may be one of release 0.4.0 whose files have been replaced."""
    return runs_in_service(run) and api.find("Group", "restart_steps_of") is not None
