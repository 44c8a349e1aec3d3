"""The steps of a restore and of its undo. The database runs until the target has been reached beside it."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from clussvc.api.engine.jobs import UNREACHABLE
from clussvc.api.engine.kind import Action
from clussvc.api.engine.typed_state import StateStore
from clussvc.plugin.operations import Aborted, Failed, Run, Step, api
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.creation import create_once
from clussvc.plugin.replica_admin.operations.database import recorded_in_sync
from clussvc.plugin.replica_admin.operations.replica_set import failure, set_private, start_time
from clussvc.plugin.replica_admin.operations.reports import set_outcome
from clussvc.plugin.replica_admin.operations.repository import other_repository, time_text
from clussvc.resources.types.mariadb.operations.adoption import Creation
from clussvc.resources.types.mariadb.operations.database import Database, abort_job

_NOT_INHERITED: Final = ("event_scheduler", "extra_port", "_log_file", "server_audit_file_path")
"""With settings that end so, a copy would run the original's jobs, or use its ports and files."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreState:
    """The saved state. Field names are part of the stored format."""

    origin: str
    group: str
    node: str
    archives: bool
    """Whether the restore uses the origin's own archive."""
    target: Mapping[str, Any] = field(default_factory=dict)
    is_latest: bool = False
    has_data: bool = False
    folder: str = ""
    """The directory of a new group."""
    use: str = ""
    """The label of the kept data to return to."""
    partner: str = ""
    """Unused. It is part of the records of release 0.5.0."""
    started: tuple[str, ...] | None = None
    primary: str = ""
    """With ``started``: what ran before the database was stopped."""
    ranks: Mapping[str, int] | None = None
    """2 for the node of the last primary, and 1 for the others that were in sync."""
    result: Mapping[str, Any] = field(default_factory=dict)


STATE: Final = StateStore(RestoreState)


def archive_logs(run: Run, _: None) -> None:
    """Bring the archive up to date."""
    origin = Database(run, STATE.load(run).origin)
    if not STATE.load(run).archives or not origin.primary_node:
        run.skip("No primary is archiving.")
    _archive(run, origin, origin.primary_node, demoted=False)


def _archive(run: Run, database: Database, node: str, *, demoted: bool) -> None:
    """Archive on a node. A failure stops only a restore to the latest commit."""
    state = STATE.load(run)
    if not state.archives or not node:
        return
    try:
        database.job(node, "backup.archive_now", demoted=demoted)
    except Failed as failed:
        problem = f"The archive of {database.group} lacks the newest commits. {failed.message}"
        if state.is_latest:
            raise failure(f"{problem} To restore without them, stop the group first.", "archive-failed") from failed
        run.progress(problem)


def stage_backup(run: Run, _: None) -> None:
    """Restore and recover beside the present data."""
    _stage(run, resume=False)


def _stage(run: Run, *, resume: bool) -> None:
    state = STATE.load(run)
    source = other_repository(state.origin, run.arguments)
    arguments = {"target": state.target, "source": source, "folder": state.folder, "resume": resume}
    result = Database(run, state.origin).job(state.node, "restore.stage", **arguments)
    STATE.save(run, replace(state, result=result))


def discard_staged(run: Run, _: None) -> None:
    """End the recovery, and delete its data. If the node is down, its next restore does."""
    state = STATE.load(run)
    abort_job(run, state.node, "restore.stage")
    origin = Database(run, state.origin)
    if state.node in origin.names("up"):
        with contextlib.suppress(Failed):
            origin.job(state.node, "restore.discard_staged", folder=state.folder)


def create_copy(run: Run, _: None) -> None:
    """Create the groups, offline and with the settings of the original."""
    state = STATE.load(run)
    creation = Creation(state.group, run.arguments["creation"])
    theirs = Database(run, state.origin).properties()
    values = {name: theirs.get(name) for name in ("User", "ProgramFolder")}
    values["Settings"] = [line for line in theirs.get("Settings") or () if _is_inherited(line)]
    inherited = set_private(creation.names["replica"], {name: value for name, value in values.items() if value})
    create_once(run, [*creation.changes, inherited])


def _is_inherited(setting: str) -> bool:
    return not setting.partition("=")[0].strip().lower().replace("-", "_").endswith(_NOT_INHERITED)


def stop_database(run: Run, _: None) -> None:
    """Stop the primary, archive its last commits while its server still runs, and stop the servers."""
    state = STATE.load(run)
    database = Database(run, state.group)
    readers = database.reader_groups
    if state.started is None:
        wanted = [name for name in readers if run.call(api.group.health(name))["desired"] == "Online"]
        state = replace(state, started=(*database.started_groups, *wanted), primary=database.primary_node)
        STATE.save(run, state)
    groups.stop(run, database, *readers, database.group)
    if state.primary and database.replica_group in database.started_groups:
        _archive(run, database, database.owner, demoted=True)
        if state.is_latest:
            _stage(run, resume=True)
    groups.stop(run, database, database.replica_group)


def restart_unchanged(run: Run, _: None) -> None:
    """Start what ran before."""
    state = STATE.load(run)
    if state.started is not None:
        groups.start_as_before(run, Database(run, state.group), {"started": state.started, "primary": state.primary})


def _kept_label(run: Run) -> str:
    return f"before-{'undo' if STATE.load(run).use else 'restore'}-{start_time(run)}"


def install_data(run: Run, _: None) -> None:
    """Keep the data of the new primary's node, and put the chosen ones in their place."""
    state = STATE.load(run)
    database = Database(run, state.group)
    groups.stop(run, database)  # An administrator may have started it during an interruption.
    ranks = state.ranks
    if ranks is None:
        if state.node not in database.names("up") and not state.folder:
            raise Aborted(1, f"{state.node} is down. Repeat the command.", UNREACHABLE)
        ranks = {name: 2 if name == database.owner else 1 for name in recorded_in_sync(database)}
        STATE.save(run, replace(state, ranks=ranks))
    database.job(state.node, "restore.install", use=state.use, label=_kept_label(run), rank=ranks.get(state.node, 0))
    if state.folder:
        _force_node(run, database, state)


def _force_node(run: Run, database: Database, state: RestoreState) -> None:
    """Skip the comparison of replicas, which would prefer newer data, or wait for a node that is down."""
    if state.ranks or state.has_data or not all(node["up"] for node in database.nodes):
        run.change(api.resource.force_leader(database.primary, state.node))


def commit_exchange(run: Run, _: None) -> None:
    """Make the node the only candidate for promotion, keep the data of the others, and end the archive's timeline."""
    state = STATE.load(run)
    database = Database(run, state.group)
    groups.stop(run, database)
    ranks = state.ranks or {}
    _force_node(run, database, state)
    for node in database.names("up"):
        if node != state.node:
            _attempt(run, database, node, "restore.keep", label=_kept_label(run), rank=ranks.get(node, 0))
    if state.archives:
        _attempt(run, database, state.node, "backup.abandon_timeline")


def _attempt(run: Run, database: Database, node: str, job: str, **arguments: Any) -> None:
    """Run a job whose failure must not keep the database down. A replica with other data keeps them by itself."""
    try:
        database.job(node, job, **arguments)
    except Failed as failed:
        run.progress(failed.message)


def start_database(run: Run, _: None) -> None:
    """Start the database with the new data."""
    state = STATE.load(run)
    database = Database(run, state.group)
    groups.start(run, database, state.node)
    for group in database.reader_groups:
        if group in (state.started or ()):
            run.change(api.group.online(group))
    is_archived = bool(database.properties().get("BackupStanza"))
    if is_archived:
        _attempt(run, database, database.primary_node, "backup.archive_now", demoted=False)
    result = state.result
    kept = _kept_label(run) if state.has_data else None
    point = f"the kept data {state.use}" if state.use else f"the GTID {result['gtid']} of timeline {result['timeline']}"
    lines = [f"{state.group} was restored to {point}, and is online on {database.primary_node}."]
    if result.get("last_commit_s"):
        lines.append(f"Its last recovered commit is from {time_text(result['last_commit_s'])}.")
    if result.get("prepared"):
        lines.append("It has prepared XA transactions. List them with XA RECOVER, and commit them or roll them back.")
    if database.durability().strict and len(database.names("in_sync")) < 2:
        lines.append("Commits wait until a replica has been cloned.")
    if kept:
        lines.append(f"The previous data are kept as {kept}, until 'cluster mariadb discard' deletes them.")
    if not is_archived:
        lines.append("It is not backed up until you run 'cluster mariadb setup-backups'.")
    set_outcome(run, {**result, "group": state.group, "node": database.primary_node, "kept": kept}, *lines)


_REMEDY: Final = "Repeat the command, or return to the kept data with 'cluster mariadb restore GROUP --undo'."
_COPY_REMEDY: Final = "Delete the new groups and their directory, and repeat the command."


def _remedy(_: str, arguments: Mapping[str, Any]) -> str:
    return _COPY_REMEDY if arguments.get("into") else _REMEDY


STAGING_STEPS: Final = (
    Step(archive_logs),
    Step(stage_backup, discard_staged, label="restore beside the present data"),
    Step(create_copy, point_of_no_return=_remedy),
)
EXCHANGE_STEPS: Final = (
    Step(stop_database, restart_unchanged),
    Step(install_data, point_of_no_return=_remedy),
    Step(commit_exchange, label="switch to the restored data"),
    Step(start_database),
)
EXCHANGE: Final = tuple(step.do for step in EXCHANGE_STEPS)
IN_PLACE: Final[tuple[Action, ...]] = (archive_logs, stage_backup, *EXCHANGE)
INTO_COPY: Final = (archive_logs, stage_backup, create_copy, install_data, start_database)
