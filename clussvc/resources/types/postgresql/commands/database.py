"""A replicated PostgreSQL database for the commands that make a single change or run a single job."""

from __future__ import annotations

from typing import Any

from clussvc.plugin.commands.session import STATUS_PENDING, CommandFailed
from clussvc.plugin.replica_admin.commands.replicas import Replicas
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.resources.types.postgresql.operations import database, jobs


class Database(Replicas, database.Database):
    """The database of one group."""

    def job(self, node: str, name: str, /, **arguments: Any) -> Any:
        """Run a job on a node, also with --dry-run, and return its result."""
        return jobs.run_job(self.cluster, self.group, node, name, arguments, show=self.session.busy)

    def await_online(self, group: str) -> bool:
        """Wait for a group as --timeout and --no-wait allow, and return whether it is online."""
        session = self.session
        session.watch("group online", group)
        session.busy(f"Waiting for {group} to be online...")
        answer = session.client.wait_for("group online", group, limit_s=session.timeout_s)
        if answer["progress"] == "failed" and answer["final"]:
            raise failure(f"{group} did not come online: {answer['why']}")
        if answer["progress"] != "done" and session.timeout_s:
            raise CommandFailed(STATUS_PENDING, f"{group} is not online yet: {answer['why']}", "pending")
        return bool(answer["progress"] == "done")
