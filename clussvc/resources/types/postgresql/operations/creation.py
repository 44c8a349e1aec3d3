"""The argument ``creation``: the changes that create the groups of a new database, usually from a template."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.kind import Planner
from clussvc.api.requests import Change
from clussvc.model.aliases import resolve_alias
from clussvc.plugin.replica_admin.operations.database import usage_error

REPLICA_TYPE: Final = "PostgreSQL Copy"
READER_TYPE: Final = "PostgreSQL Reader"


class Creation:
    """These changes, without those that start something."""

    def __init__(self, group: str, changes: Sequence[Sequence[Any]] | None) -> None:
        given = [Change(object_, method, tuple(args), kwargs) for object_, method, args, kwargs in changes or ()]
        unknown = [change for change in given if api.find(change.object, change.method) is None]
        self.changes = [change for change in given if not change.is_a(api.group.online, api.resource.online)]
        self.groups = [change.argument("name") for change in given if change.is_a(api.group.create)]
        replicas = self.resources(REPLICA_TYPE)
        if unknown or group not in self.groups or len(replicas) != 1:
            raise usage_error(f"The creation must be changes that create the group {group!r} and one replica resource.")
        self._group, self._replica = group, replicas[0]
        self.replica: str = self._replica.argument("name")

    def resources(self, type_name: str) -> list[Change]:
        """Return the changes that create resources of a type."""
        creating = (change for change in self.changes if change.is_a(api.resource.create))
        return [change for change in creating if resolve_alias(str(change.argument("type"))) == type_name]

    def value(self, name: str) -> str:
        """Return a private property of the replica, which must be given."""
        for assignment in self._replica.argument("private") or ():
            if isinstance(assignment, Mapping) and assignment.get("name") == name:
                return str(assignment.get("text"))
        raise usage_error(f"The creation must give the replica resource the property {name}.")

    def lock(self, cluster: Planner) -> None:
        """Lock the future groups."""
        for name in (self._group, *self.groups):
            cluster.lock("group", str(name))

    def on(self, node: str) -> list[Change]:
        """Return the changes, with the primary's group created on a node."""
        own = api.group.create(self._group, node)
        is_own = [change.is_a(api.group.create) and change.argument("name") == self._group for change in self.changes]
        return [own if replaced else change for change, replaced in zip(self.changes, is_own, strict=True)]
