"""A replicated PostgreSQL database as the commands see it: its parts, its properties, and jobs on its nodes."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.arguments import Assigned
from clussvc.api.requests import Change
from cluster_cli.session import STATUS_PENDING, CommandFailed, Session

POLL_INTERVAL_S: Final = 0.1
POLL_INTERVAL_MAX_S: Final = 1.0
UNREACHABLE_TIMEOUT_S: Final = 15.0
STATUS_FAILED: Final = 1
_STATUS_NOT_SUPPORTED: Final = 50


class Database:
    """The database of one group. The attributes are as of the last ``refresh``."""

    def __init__(self, session: Session, group: str) -> None:
        require_release(session)
        self.session, self.group = session, group
        self.refresh()

    def refresh(self) -> None:
        """Query the current state."""
        found = self.session.call(api.postgresql.describe(self.group))
        self.group = found["group"]
        self.primary: str = found["primary"]
        self.replica: str = found["replica"]
        self.replica_group: str = found["replica_group"]
        self.reader_groups: list[str] = found["reader_groups"]
        self.started_groups: list[str] = found["started_groups"]
        """The groups that are meant to be online, in the order in which to start them."""
        self.owner: str = found["owner"]
        self.term: int = found["term"]
        self.level: int = found["level"]
        self.nodes: Sequence[Mapping[str, Any]] = found["nodes"]
        """Each has ``name``, ``up``, ``in_sync`` and ``role``: primary, replica, or empty if no server is online."""

    @property
    def primary_node(self) -> str:
        """The node on which the primary resource is online, or an empty string."""
        return next((each["name"] for each in self.nodes if each["role"] == "primary"), "")

    def node(self, name: str) -> Mapping[str, Any]:
        """Return the entry of ``nodes`` for a name as the user typed it."""
        for each in self.nodes:
            if each["name"].casefold() == name.casefold():
                return each
        known = ", ".join(each["name"] for each in self.nodes)
        raise failure(f"{self.group} has no replica on {name}. Use one of: {known}.", "bad-argument")

    def properties(self, resource: str = "") -> dict[str, Any]:
        """Return the private properties of a resource, by default of the replica. Secrets are masked."""
        rows = self.session.call(api.resource.private(resource or self.replica))
        return {each["name"]: each["value"] for each in rows}

    def set(self, values: Mapping[str, str | int | Sequence[str] | None], resource: str = "") -> None:
        """Set private properties of a resource, by default of the replica. None removes one."""
        self.session.change(self.change_of(values, resource))

    def change_of(self, values: Mapping[str, str | int | Sequence[str] | None], resource: str = "") -> Change:
        """Return the change that ``set`` makes, for use in a batch."""
        assigned = [
            Assigned(name=name, text=str(value), parts=(str(value),))
            if isinstance(value, str | int)
            else Assigned(name=name, text=",".join(f'"{each}"' for each in value), parts=tuple(value))
            for name, value in values.items()
            if value is not None
        ]
        removed = [name for name, value in values.items() if value is None]
        return api.resource.set_private(resource or self.replica, assigned, removed)

    def change_group(self, operation: str, group: str, *arguments: str) -> None:
        """Bring a group ``online`` or ``offline``, and wait for that however long it takes."""
        self.session.change(api.group.online(group, *arguments) if operation == "online" else api.group.offline(group))
        self.await_group(operation, group)

    def await_group(self, operation: str, group: str, *, optional: bool = False) -> bool:
        """Wait for an operation, and return whether it is done. If ``optional``, --timeout and --no-wait apply."""
        limit_s = self.session.timeout_s if optional else None
        self.session.watch(f"group {operation}", group)
        self.session.busy(f"Waiting for {group} to be {operation}...")
        answer = self.session.client.wait_for(f"group {operation}", group, limit_s=limit_s)
        if answer["progress"] == "failed" and answer["final"]:
            raise failure(f"{group} did not {'come' if operation == 'online' else 'go'} {operation}: {answer['why']}")
        if answer["progress"] != "done" and limit_s:
            raise CommandFailed(STATUS_PENDING, f"{group} is not {operation} yet: {answer['why']}", "pending")
        return bool(answer["progress"] == "done")

    def job(self, node: str, name: str, /, **arguments: Any) -> Any:
        """Run a job on a node, and return its result."""
        return run_job(self.session, self.group, node, name, arguments)


def failure(message: str, code: str = "failed") -> CommandFailed:
    """Return the error that ends a command."""
    return CommandFailed(STATUS_FAILED, message, code)


def require_release(session: Session) -> None:
    """Fail if the answering node lacks the API object PostgreSQL."""
    if not session.has_impact:
        message = "The answering node runs an earlier release, which does not support this command."
        raise CommandFailed(_STATUS_NOT_SUPPORTED, message, "not-supported")


def run_job(
    session: Session, group: str, node: str, name: str, arguments: Mapping[str, Any], *, other: str = ""
) -> Any:
    """Run a job and show its progress; see ``PostgreSQL.start_job``. It also runs with --dry-run."""
    job_id, shown, pause_s = os.urandom(12).hex(), "", POLL_INTERVAL_S
    state = session.call(api.postgresql.start_job(group, node, job_id, name, json.dumps(arguments), other))
    answered_s = time.monotonic()
    while "progress" in state:
        if state["progress"] != shown:
            shown = state["progress"]
            session.busy(f"{node}: {shown}...")
        time.sleep(pause_s)
        pause_s = min(pause_s * 1.1, POLL_INTERVAL_MAX_S)
        try:
            state, answered_s = session.call(api.postgresql.job(node, job_id)), time.monotonic()
        except CommandRefused as refused:
            if refused.report.code != "node-unreachable" or time.monotonic() - answered_s > UNREACHABLE_TIMEOUT_S:
                raise
    if "error" in state:
        raise failure(f"{node}: {state['error']}", state["code"])
    return state["result"]
