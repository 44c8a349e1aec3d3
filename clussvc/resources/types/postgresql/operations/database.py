"""A replicated PostgreSQL database as plans, steps and commands see it."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, assigned
from clussvc.operations.cluster import Cluster, Failed
from clussvc.operations.kind import Planner
from clussvc.operations.run import Run
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.jobs import run_job

RESTORE_RECORD: Final = "State.Restore"
UPGRADE_RECORD: Final = "State.Upgrade"
ADOPTION_RECORD: Final = "State.Adoption"

Values = Mapping[str, str | int | Sequence[str] | None]


class Database:
    """The database of one group. The attributes are as of the last ``refresh``."""

    def __init__(self, cluster: Cluster, group: str) -> None:
        self.cluster, self.group = cluster, group
        self.refresh()

    def refresh(self) -> None:
        """Query the current state."""
        parts = self.cluster.call(requests.describe(self.group))
        self.group = parts["group"]
        self.primary: str = parts["primary"]
        self.replica: str = parts["replica"]
        self.replica_group: str = parts["replica_group"]
        self.reader_groups: list[str] = parts["reader_groups"]
        self.started_groups: list[str] = parts["started_groups"]
        """The groups that are meant to be online, in the order in which to start them."""
        self.owner: str = parts["owner"]
        self.term: int = parts["term"]
        self.position: str = parts.get("position", "")
        """The WAL position that a promotion requires. Release 0.3.0 does not report it."""
        self.nodes: Sequence[Mapping[str, Any]] = parts["nodes"]
        """Each has ``name``, ``up``, ``in_sync`` and ``role``: primary, replica, or empty if no server is online."""

    @property
    def groups(self) -> list[str]:
        """All its groups, in the order in which to stop them."""
        return [*self.reader_groups, self.group, self.replica_group]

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

    def change_of(self, values: Values, resource: str = "") -> Change:
        """Return the change that sets private properties, by default of the replica."""
        return set_private(resource or self.replica, values)

    def job(self, node: str, name: str, /, **arguments: Any) -> Any:
        """Run a job on a node, and return its result."""
        return run_job(self.cluster, self.group, node, name, arguments)


class Record:
    """The phase of a restore, an upgrade or an adoption, with what its continuation or its rollback needs."""

    def __init__(self, database: Database, name: str) -> None:
        self._database, self._name = database, name
        self._text = str(database.properties().get(name) or "")
        try:
            self.values: dict[str, Any] = dict(json.loads(self._text or "{}"))
        except (ValueError, TypeError):
            raise failure(f"The property {name} of {database.replica} was changed by hand. Remove it.") from None

    def __getitem__(self, key: str) -> Any:
        return self.values[key]

    @property
    def phase(self) -> str:
        """What comes next; empty if nothing is recorded."""
        return str(self.values.get("phase", ""))

    def update(self, run: Run, *together: Change, **values: Any) -> None:
        """Add values, atomically with other changes."""
        self.replace(run, self.values | values, *together)

    def replace(self, run: Run, values: Mapping[str, Any], *together: Change, **state: Any) -> None:
        """Store these values instead, and add to the run's state. It is refused if the record has changed meanwhile."""
        name, text = self._name, json.dumps(values) if values else ""
        if not text and not self._text:
            return
        new = ([assigned(name, text)], []) if text else ([], [name])
        expected = ([assigned(name, self._text)], []) if self._text else ([], [name])
        run.change_many([*together, api.resource.set_private(self._database.replica, *new, *expected)], **state)
        self._text, self.values = text, dict(values)


def lock_database(cluster: Planner, group: str) -> Database:
    """Lock all groups of a database, and return it."""
    require_release(cluster)
    database = Database(cluster, group)
    for name in (database.group, database.replica_group, *database.reader_groups):
        cluster.lock("group", name)
    return database


def database_of(run: Run) -> Database:
    """Return the database that the plan has named as ``group`` in the state."""
    return Database(run, run.state["group"])


def require_release(cluster: Cluster) -> None:
    """Fail if the answering node lacks the API object PostgreSQL."""
    if cluster.call(api.cluster.version()).get("level_max", 0) < 2:
        message = "The answering node runs an earlier release, which does not support this command."
        raise Failed(50, message, "not-supported")


def refuse_during_upgrade(database: Database) -> None:
    """Fail while a major upgrade is unfinished, because it depends on the data sets."""
    if Record(database, UPGRADE_RECORD).phase not in ("", "done"):
        remedy = "Finish it or roll it back with 'cluster postgresql upgrade'"
        raise failure(f"{database.group} has an unfinished upgrade. {remedy}.", "upgrade-unfinished")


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
    return Failed(1, message, code)


def usage_error(message: str) -> Failed:
    """Return the error for arguments that do not fit together."""
    return Failed(87, message, "bad-argument")
