"""A replicated database with backups, as the plans, steps and commands of any engine see it."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from typing import Any

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.model.win32 import Win32
from clussvc.plugin.replica_admin.operations.replica_set import ReplicaSet, failure


class ReplicatedDatabase(ReplicaSet, ABC):
    """The database of one group."""

    @property
    @abstractmethod
    def reader_groups(self) -> list[str]:
        """The groups of its read addresses."""

    @property
    def position(self) -> str:
        """The position that a promotion requires; empty if the engine or the release reports none."""
        return str(self.parts.get("position", ""))

    @property
    def groups(self) -> list[str]:
        """All its groups, in the order in which to stop them."""
        return [*self.reader_groups, self.group, self.replica_group]

    @abstractmethod
    def job(self, node: str, name: str, /, **arguments: Any) -> Any:
        """Run a job on a node, and return its result."""


def usage_error(message: str) -> Failed:
    """Return the error for arguments that do not fit together."""
    return Failed(Win32.INVALID_PARAMETER, message, "bad-argument")


def recorded_in_sync(database: ReplicatedDatabase) -> list[str]:
    """Return the recorded synchronous set, which is empty only if there has never been a primary."""
    return list(database.cluster.call(api.resource.status(database.primary))[0].get("in_step") or ())


def is_eligible(node: Mapping[str, Any]) -> bool:
    """Return whether a node is up, and may be the primary or in sync."""
    return bool(node["up"] and (node.get("spare") or not node["excluded"]))


def choose_node(database: ReplicatedDatabase, wanted: str | None, rank: Callable[[str], Any] = lambda _: 0) -> str:
    """Return the node of the new primary: the wanted one, or else by rank, and then preferably the present one."""
    nodes = [database.node(wanted)] if wanted else database.nodes
    able = [node["name"] for node in nodes if is_eligible(node)]
    if not able:
        problem = f"The primary of {database.group} cannot run on {', '.join(node['name'] for node in nodes)}"
        raise failure(f"{problem}. Use a node that is up and may be promoted.", "bad-argument")
    return str(max(able, key=lambda name: (rank(name), name == database.owner)))


def backup_node(database: ReplicatedDatabase) -> str:
    """Return the node that takes backups."""
    if database.properties().get("Standby"):
        problem = "is a standby cluster, which archives and backs up nothing"
        raise failure(f"{database.group} {problem}. Promote it first.", "standby-cluster")
    if not database.primary_node:
        raise failure(f"{database.group} has no primary. Start the group first.", "no-primary")
    return database.primary_node
