"""What long operations share: the findings of a check, a record of their progress, and waits without a limit."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.arguments import assigned
from clussvc.api.requests import Change
from cluster_cli import polling, render
from cluster_cli.commands import common
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_PENDING, CommandFailed, Session, WaitState

BUSY_POLL_INTERVAL_S: Final = 2.0
REPEAT: Final = "Repeat the command to continue."
_FIX: Final = "Fix that and repeat the command, or go back with --rollback."
_LABELS: Final = {"problems": "Problem", "risks": "Warning", "notes": "Note"}


class Findings:
    """The result of a check. Problems rule out the operation, risks need --force, and notes only inform."""

    def __init__(self) -> None:
        self._found: dict[str, dict[str, list[str]]] = {kind: {} for kind in _LABELS}

    def add(self, node: str, found: Mapping[str, Any]) -> None:
        """Add the lists ``problems``, ``risks`` and ``notes`` of a node."""
        for kind, known in self._found.items():
            for text in found.get(kind, ()):
                known[text] = sorted({node, *known.get(text, ())})

    def ask(self, node: str, check: Callable[[str], Mapping[str, Any]]) -> None:
        """Add the findings of a job. Its failure is one more problem."""
        try:
            self.add(node, check(node))
        except CommandFailed as failed:
            self.add(node, {"problems": [failed.report.message.removeprefix(f"{node}: ")]})

    def sentences(self, kind: str) -> list[str]:
        """Return the findings of one kind, each with its nodes."""
        return [f"{', '.join(nodes)}: {text.rstrip('.')}." for text, nodes in self._found[kind].items()]

    def verdict(self, session: Session, plan: Sequence[str], data: Mapping[str, Any]) -> Screen | None:
        """Return the report if the command ends with the check, or None if the operation may begin."""
        found = {kind: self.sentences(kind) for kind in _LABELS}
        if not found["problems"] and not session.whatif:
            if found["risks"]:
                session.require_force(" ".join(found["risks"]))
            for sentence in found["risks"] + found["notes"]:
                session.note(render.printable(sentence))
            return None
        lines = [f"{label}: {each}" for kind, label in _LABELS.items() for each in found[kind]]
        result = "passed, but the warnings need --force" if found["risks"] else "passed"
        if found["problems"]:
            result = "failed"
        text = "\n".join([*plan, "", *lines, f"The check {result}. Nothing was changed."])
        return Screen(text=render.printable(text), data={**data, **found}, status=int(bool(found["problems"])))


class Record:
    """The progress of an operation. It is a property of the replica, so it survives the loss of any node."""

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
        """The step that comes next; empty if no operation is recorded."""
        return str(self.values.get("phase", ""))

    def update(self, *together: Change, **values: Any) -> None:
        """Store values, atomically with other changes. It is refused if another command has changed the record."""
        text = json.dumps(self.values | values)
        expected = ([assigned(self._name, self._text)], []) if self._text else ([], [self._name])
        change = api.resource.set_private(self._database.replica, [assigned(self._name, text)], [], *expected)
        change_quietly(self._database.session, [*together, change])
        self._text, self.values = text, self.values | values


def change_quietly(session: Session, changes: Sequence[Change]) -> None:
    """Make changes atomically, without the service's notes, which later steps of the operation would outdate."""
    session.change_many(changes)
    session.client.notes.clear()


def set_property(database: Database, name: str, value: str) -> None:
    """Set a property of the replica."""
    change_quietly(database.session, [api.resource.set_private(database.replica, [assigned(name, value)], [])])


def run_when_free(database: Database, node: str, name: str, /, **arguments: Any) -> Any:
    """Run an exclusive job, after waiting for one that an interrupted command has left running."""
    while True:
        try:
            return database.job(node, name, **arguments)
        except CommandFailed as failed:
            if failed.report.code != "job-running":
                raise
            database.session.busy(f"{failed.report.message.partition('. ')[0]}...")
        time.sleep(BUSY_POLL_INTERVAL_S)


def stop(database: Database, *groups: str) -> None:
    """Take these groups offline, or by default the readers, the primary and the replicas, in that order."""
    for group in groups or (*database.reader_groups, database.group, database.replica_group):
        database.session.busy(f"Stopping {group}...")
        change_quietly(database.session, [api.group.offline(group)])
        _require(*common.wait_for_outcome(database.session, "group offline", group, None))
    database.refresh()


def request_start(database: Database, group: str, node: str | None = None) -> None:
    """Bring a group online without waiting for it, even if it has failed."""
    change_quietly(database.session, [api.group.clear_failures(group)])
    change_quietly(database.session, [api.group.online(group, node)])


def instance_on(database: Database, node: str) -> str:
    """Return the name of the instance of the replicas' group on a node."""
    return str(database.session.call(api.group.instance(database.replica_group, node)))


def start_primary(database: Database, node: str) -> None:
    """Start the replica on a node and promote it, unless there is a primary."""
    database.refresh()
    if database.primary_node:
        return
    for group, target in ((instance_on(database, node), None), (database.group, node)):
        database.session.busy(f"Starting {group}...")
        request_start(database, group, target)
        await_online(database, group, node)


def await_online(database: Database, group: str, node: str, remedy: str = _FIX) -> None:
    """Wait until a group is online on a node, however long that takes. Fail if the node goes down."""
    session = database.session

    def poll() -> tuple[WaitState, str]:
        state = polling.make_poll(session, "group online", group)()
        database.refresh()
        return state if database.node(node)["up"] else (WaitState.FAILED, f"{node} is down.")

    _require(*common.poll_for_outcome(session, poll, None), remedy)


def await_replicas(database: Database, in_sync: Collection[str]) -> None:
    """Wait until all replicas run, and those on the given nodes are in sync. --timeout and --no-wait limit this."""
    session = database.session

    def poll() -> tuple[WaitState, str]:
        database.refresh()
        state, reason = polling.make_poll(session, "group online", database.replica_group)()
        if down := [each["name"] for each in database.nodes if not each["up"]]:
            return WaitState.FAILED, f"{', '.join(down)} is down."
        if state is WaitState.FAILED:
            return state, reason
        wanted = {each["name"] for each in database.nodes if each["name"] in in_sync and not each.get("excluded")}
        late = [
            one["name"] for one in database.nodes if not one["role"] or (one["name"] in wanted and not one["in_sync"])
        ]
        reason = f"{database.group} is online, but the replicas on {', '.join(late)} are not ready yet."
        return WaitState.PENDING if late else WaitState.DONE, reason

    database.session.busy("Waiting for the replicas...")
    _require(*common.poll_for_outcome(session, poll, database.session.timeout_s))


def _require(state: WaitState, reason: str, remedy: str = _FIX) -> None:
    if state is WaitState.PENDING:
        raise CommandFailed(STATUS_PENDING, f"{reason} {REPEAT}", "pending")
    if state is WaitState.FAILED:
        raise failure(f"{reason} {remedy}")
