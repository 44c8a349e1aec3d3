"""A replicated MariaDB database as plans, steps and commands see it."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.jobs import await_job, job_id_of
from clussvc.api.requests import Plain, Query
from clussvc.plugin.operations import Cluster, Failed, Planner, Run
from clussvc.plugin.replica_admin.operations.database import ReplicatedDatabase, usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.resources.types.mariadb.values import PRIMARY_TYPE

READER_TYPE: Final = "MariaDB Reader"


class Database(ReplicatedDatabase):
    """The database of one group. ``show`` gets the progress of jobs."""

    def __init__(self, cluster: Cluster, group: str, show: Callable[[str], None] = lambda _: None) -> None:
        super().__init__(cluster, group)
        self._show = show
        if cluster.call(api.resource.status(self.primary))[0]["type"] != PRIMARY_TYPE:
            raise usage_error(f"{self.group} has no {PRIMARY_TYPE}. Name the group of a MariaDB database.")

    @property
    def reader_groups(self) -> list[str]:
        """The groups of its read addresses."""
        readers = [row for row in self.cluster.call(api.resource.status()) if row["type"] == READER_TYPE]
        folder = self.properties(self.replica)["Folder"]
        return [row["group"] for row in readers if self.properties(row["name"]).get("Folder") == folder]

    def lock(self, cluster: Planner) -> None:
        """Lock all its groups."""
        for name in (self.group, self.replica_group, *self.reader_groups):
            cluster.lock("group", name)

    def require_backups(self) -> None:
        """Fail unless backups are set up."""
        if not self.properties().get("BackupStanza"):
            raise failure(f"{self.group} has no backups configured. Run 'cluster mariadb setup-backups'.", "no-backups")

    def job(self, node: str, name: str, /, **arguments: Any) -> Any:
        """Run a job on a node, and return its result."""

        def requests(job_id: str) -> tuple[Query[Plain], Query[Plain]]:
            start = api.resource.start_job(self.replica, node, job_id, name, json.dumps(arguments))
            return start, api.resource.job(node, job_id)

        return await_job(self.cluster, node, name, requests, show=self._show)


def abort_job(run: Run, node: str, name: str) -> None:
    """Kill the job of the step that is being undone."""
    with contextlib.suppress(Failed):
        run.call(api.resource.job(node, job_id_of(run, node, name), stop=True))
