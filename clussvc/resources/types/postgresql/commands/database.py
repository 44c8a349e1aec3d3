"""A replicated PostgreSQL database for the commands that make a single change or run a single job."""

from __future__ import annotations

from typing import Any, Final

from clussvc.resources.types.postgresql.operations import database, jobs
from clussvc.resources.types.postgresql.operations.database import failure as failure
from cluster_cli.session import STATUS_PENDING, CommandFailed, Session

POLL_INTERVAL_S: Final = 0.1


class Database(database.Database):
    """The database of one group."""

    def __init__(self, session: Session, group: str) -> None:
        self.session = session
        database.require_release(session.cluster)
        super().__init__(session.cluster, group)

    def job(self, node: str, name: str, /, **arguments: Any) -> Any:
        """Run a job on a node, also with --dry-run, and return its result."""
        return jobs.run_job(self.cluster, self.group, node, name, arguments, show=self.session.busy)

    def set(self, values: database.Values, resource: str = "") -> None:
        """Set private properties of a resource, by default of the replica. None removes one."""
        self.session.change(self.change_of(values, resource))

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
