"""The instances of a rollout, and what is demanded of them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from clussvc import api
from clussvc.api.engine.cluster import Cluster
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import from_json
from clussvc.model.facts.fact import Text
from clussvc.model.facts.texts import with_facts
from clussvc.model.objects.groups import configured_name
from clussvc.model.resources.deployments import DrainedHost

Place = tuple[str, str]
"""An instance and its node."""


class Lost(Exception):
    """The instance no longer runs on its node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Instance:
    """A running instance or failover group, as ``Group.restart_steps`` reports it.

    :class:`clussvc.groups.planning.rolling_restart.RestartStep` explains the fields.
    """

    group: str
    node: str
    move_first: tuple[str, ...]
    online: bool
    in_sync: bool
    connected: bool
    failed_ms: int
    failure: Text
    fault: Text
    rejected: Mapping[str, str]
    failed_check: Text
    doubt: str
    ready: bool
    stopping: bool
    moving: bool
    serves: bool
    can_serve: bool
    farms: tuple[str, ...]
    drained: tuple[DrainedHost, ...]
    min_healthy_s: int
    outdated: bool
    needs_restart: bool
    reloads: tuple[str, ...]
    restart_pending: tuple[str, ...]
    unproven: bool

    @property
    def place(self) -> Place:
        """Its name and its node."""
        return self.group, self.node

    @property
    def label(self) -> str:
        """What messages call it."""
        return f"'{configured_name(self.group)}' on {self.node}"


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
        answers = run.call(api.group.restart_steps_of([*self.groups], self.with_failover_groups))
        return [[_instance(row) for row in rows] for rows in answers]

    def is_overdue(self, waited_s: float) -> bool:
        """Return whether a wait has reached the limit."""
        return self.limit_s is not None and waited_s >= self.limit_s


def instances_of(cluster: Cluster, group: str, *, failover: bool = False) -> list[Instance]:
    """Return the running instances of a parallel group, or with ``failover`` also a failover group itself."""
    return [_instance(row) for row in cluster.call(api.group.restart_steps(group, failover))]


def _instance(row: Mapping[str, Any]) -> Instance:
    return with_facts(from_json(Instance, row), row.get("facts", {}))
