"""A replicated PostgreSQL database as plans, steps and commands see it."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.kind import Planner
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.plugin.replica_admin.operations.database import ReplicatedDatabase
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.jobs import run_job

RESTORE_RECORD: Final = "State.Restore"
UPGRADE_RECORD: Final = "State.Upgrade"
ADOPTION_RECORD: Final = "State.Adoption"


class Database(ReplicatedDatabase):
    """The database of one group."""

    def describe(self) -> Mapping[str, Any]:
        """Query the parts of the database, with those that only PostgreSQL has."""
        return self.cluster.call(requests.describe(self.group))

    @property
    def reader_groups(self) -> list[str]:
        """The groups of its read addresses."""
        return list(self.parts["reader_groups"])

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
        except ValueError, TypeError:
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
    database = Database(cluster, group)
    for name in (database.group, database.replica_group, *database.reader_groups):
        cluster.lock("group", name)
    return database


def database_of(run: Run) -> Database:
    """Return the database that the plan has named as ``group`` in the state."""
    return Database(run, run.state["group"])


def refuse_during_upgrade(database: Database) -> None:
    """Fail while a major upgrade is unfinished, because it depends on the data sets."""
    if Record(database, UPGRADE_RECORD).phase not in ("", "done"):
        remedy = "Finish it or roll it back with 'cluster postgresql upgrade'"
        raise failure(f"{database.group} has an unfinished upgrade. {remedy}.", "upgrade-unfinished")
