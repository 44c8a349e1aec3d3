"""A replicated service as plans, steps and commands see it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from clussvc import api
from clussvc.api.engine.cluster import Cluster, Failed, Outcome, WaitState
from clussvc.api.engine.jobs import run_job
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, assigned
from clussvc.model.resources.data.durability import Durability, with_default_strict
from clussvc.model.win32 import Win32
from clussvc.plugin.replica_admin import requests

Values = Mapping[str, str | int | Sequence[str] | None]


class ReplicaSet:
    """The service of one group. The attributes are as of the last ``refresh``."""

    def __init__(self, cluster: Cluster, group: str) -> None:
        self.cluster, self.group = cluster, group
        self.refresh()

    def describe(self) -> Mapping[str, Any]:
        """Send the query for ``refresh``."""
        return self.cluster.call(requests.describe(self.group))

    def refresh(self) -> None:
        """Query the current state."""
        self.parts = parts = self.describe()
        self.group = parts["group"]
        self.primary: str = parts["primary"]
        self.replica: str = parts["replica"]
        self.replica_group: str = parts["replica_group"]
        self.started_groups: list[str] = parts["started_groups"]
        """The groups that are meant to be online, in the order in which to start them."""
        self.owner: str = parts["owner"]
        self.term: int = parts["term"]
        self.nodes: Sequence[Mapping[str, Any]] = parts["nodes"]
        """Each has ``name``, ``up``, ``in_sync`` and ``role``: primary, replica, or empty if no server is online."""

    @property
    def primary_node(self) -> str:
        """The node on which the primary resource is online, or an empty string."""
        return next((node["name"] for node in self.nodes if node["role"] == "primary"), "")

    def names(self, *conditions: str) -> list[str]:
        """Return the names of the nodes for which these keys, such as ``up``, are all true."""
        return [node["name"] for node in self.nodes if all(node[key] for key in conditions)]

    def node(self, name: str) -> Mapping[str, Any]:
        """Return the entry of ``nodes`` for a name as the user typed it."""
        for node in self.nodes:
            if node["name"].casefold() == name.casefold():
                return node
        raise failure(f"{self.group} has no replica on {name}. Use one of: {', '.join(self.names())}.", "bad-argument")

    def properties(self, resource: str = "") -> dict[str, Any]:
        """Return the private properties of a resource, by default of the replica. Secrets are masked."""
        rows = self.cluster.call(api.resource.private(resource or self.replica))
        return {row["name"]: row["value"] for row in rows}

    def durability(self, values: Mapping[str, Any] | None = None) -> Durability:
        """Return the mode that applies with these properties of the primary, by default the present ones."""
        values = self.properties(self.primary) if values is None else values
        return Durability.of(with_default_strict(values, self.parts.get("data_nodes", 0)))

    def change_of(self, values: Values, resource: str = "") -> Change:
        """Return the change that sets private properties, by default of the replica."""
        return set_private(resource or self.replica, values)

    def data_job(self, node: str, name: str, **arguments: object) -> Any:
        """Run one of :mod:`..jobs` on a node, and return its result."""
        return run_job(self.cluster, self.replica, f"replica:{name}", node=node, **arguments)


def set_private(resource: str, values: Values) -> Change:
    """Return the change that sets private properties of a resource. None removes one."""
    assignments = [
        assigned(name, value)
        if isinstance(value, str | int)
        else Assigned(name=name, text=",".join(f'"{entry}"' for entry in value), parts=tuple(value))
        for name, value in values.items()
        if value is not None
    ]
    return api.resource.set_private(resource, assignments, [name for name, value in values.items() if value is None])


def start_time(run: Run, pattern: str = "%Y%m%d-%H%M%S") -> str:
    """Return when the operation began, in UTC. By default, it is formatted for the label of a data set."""
    return datetime.fromtimestamp(run.current().started_ms / 1_000, UTC).strftime(pattern)


def failure(message: str, code: str = "failed") -> Failed:
    """Return the error that ends a plan or a step."""
    return Failed(Win32.INVALID_FUNCTION, message, code)


def require(outcome: Outcome) -> None:
    """Fail unless a wait is done."""
    if outcome.state is not WaitState.DONE:
        raise failure(outcome.reason)
