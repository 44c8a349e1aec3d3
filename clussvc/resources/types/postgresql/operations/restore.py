"""Point-in-time recovery, in place or into a new group. The database runs until the target has been reached."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.creation import create_once, group_exists
from clussvc.plugin.replica_admin.operations.database import choose_node, recorded_in_sync, usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.reports import announced, dismissing
from clussvc.plugin.replica_admin.operations.repository import location_of, other_repository
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations import data_exchange
from clussvc.resources.types.postgresql.operations.creation import Creation
from clussvc.resources.types.postgresql.operations.data_exchange import (
    IRREVERSIBLE_STEPS,
    STAGED,
    DataSets,
    stop_database,
)
from clussvc.resources.types.postgresql.operations.database import (
    Database,
    database_of,
    lock_database,
    refuse_during_upgrade,
)
from clussvc.resources.types.postgresql.operations.jobs import abort_job, run_job
from clussvc.resources.types.postgresql.operations.paused_work import without_schedulers
from clussvc.resources.types.postgresql.operations.recovery_target import lost_commits, target_of

_NOT_INHERITED: Final = re.compile(r"\s*(archive_|restore_command|recovery_|max_logical_replication_workers)", re.I)
"""With these settings, a copy would write into the archive of the original or take changes that are meant for it."""


def plan(cluster: Planner, *_: Any, **given: Any) -> Plan:
    """Check the target against the repository, and choose the node."""
    target = target_of(given)
    if given["into"]:
        return _Restore(Database(cluster, given["group"]), target, given).plan_copy(cluster)
    if given["creation"]:
        raise usage_error("A creation needs the name of the new group.")
    return _Restore(lock_for_exchange(cluster, given["group"]), target, given).plan_in_place()


def lock_for_exchange(cluster: Planner, group: str) -> Database:
    """Lock a database whose data are to be replaced."""
    database = lock_database(cluster, group)
    if database.properties().get("Standby"):
        raise failure(f"{database.group} is a standby cluster. Promote it first, or use --into.", "standby-cluster")
    refuse_during_upgrade(database)
    return database


class _Restore:
    """A restore from the repository of ``database``, or from the one that the arguments name."""

    def __init__(self, database: Database, target: dict[str, Any], given: Mapping[str, Any]) -> None:
        self._database, self._target, self._given = database, target, given
        self._source, self._values = other_repository(database.group, given), database.properties()
        self._request = {"target": target, "source": location_of(self._source or self._values)}
        if not self._source and not self._values.get("BackupStanza"):
            remedy = "Name one with --repository, or restore by hand with your own tool"
            raise failure(f"{database.group} has no pgBackRest repository. {remedy}.", "no-backups")

    def plan_in_place(self) -> Plan:
        """Plan to replace the data of the database."""
        database, sets = self._database, DataSets(self._database)
        if continuation := sets.plan_continuation(self._request):
            return continuation
        node = choose_node(database, self._given["node"], lambda name: STAGED in sets.states[name]["sets"])
        recovery = self._check_target(node)
        self._require_same_database(sets, recovery)
        effects = [self._summary(database.group, recovery)]
        is_used = sets.has_data or bool(recorded_in_sync(database))
        if is_used:
            lost = "its present contents" if self._source else lost_commits(self._target)
            effects += [
                f"This discards {lost}, and disconnects all clients.",
                "The present data are kept for --undo.",
                "Until a replica is built again, there is no failover, and strict durability blocks commits.",
                *sets.warnings(),
            ]
        is_latest = self._target["kind"] == "latest" and not self._source
        # For other targets than the latest, archiving again lets a later restore reach the end of the old timeline.
        steps: list[Action] = [archive_wal, stage_backup, archive_wal, stop_database]
        steps += [replay_last_commits] if is_latest else []
        state = sets.state() | self._state(node) | {"is_latest": is_latest, "was_running": bool(database.primary_node)}
        description = f"restore of {database.group}"
        return announced(description, [*steps, *IRREVERSIBLE_STEPS], state, effects, recovery, is_risky=is_used)

    def plan_copy(self, cluster: Planner) -> Plan:
        """Plan to restore into a new group, or into the one that an earlier attempt has left."""
        source, name = self._database, self._given["into"]
        if group_exists(cluster, name):
            sets = DataSets(lock_database(cluster, name))
            continuation = sets.plan_continuation(self._request)
            if continuation and sets.database.group != source.group:
                return continuation
            _require_unused(sets)
            node, state = choose_node(sets.database, self._given["node"]), sets.state() | {"created": True}
        else:
            node = choose_node(source, self._given["node"])
            self._check_creation(cluster, name, node)
            state = {"group": name, "has_data": False, "up": [], "earlier_groups": []}
        recovery = self._check_target(node)
        same_version = source.job(node, "restore.inspect")["version"] in ("", recovery["version"])
        return announced(
            f"restore of {source.group} into {name}",
            [prepare_copy, archive_wal, stage_backup, stop_database, *IRREVERSIBLE_STEPS],
            state | self._state(node) | {"is_latest": False, "same_version": same_version},
            [self._summary(name, recovery), "Nothing is discarded."],
            recovery,
            is_risky=False,
        )

    def _state(self, node: str) -> dict[str, Any]:
        archives = not self._source and not self._values.get("Standby")
        origin = self._database.group
        return {"origin": origin, "node": node, "use": STAGED, "request": self._request, "archives": archives}

    def _check_creation(self, cluster: Planner, name: str, node: str) -> None:
        if not self._given["creation"]:
            raise usage_error("--into needs --address and --port for the new group.")
        creation = Creation(name, self._given["creation"])
        creation.lock(cluster)
        for other in self._database.names("up"):
            self._database.job(other, "restore.check_directory", directory=creation.value("Folder"))
        cluster.call(api.configuration.suppose(creation.on(node)))

    def _check_target(self, node: str) -> dict[str, Any]:
        database = self._database
        recovery = database.job(node, "restore.check_target", target=self._target, source=self._source)
        if database.primary_node and not (self._source or self._target["timeline"]):
            own = database.job(database.primary_node, "restore.inspect")
            if own["system"] == recovery["system"] and own["timeline"] < recovery["timeline"]:
                raise failure(
                    f"The archive has timeline {recovery['timeline']} from another server, while {database.group} is on"
                    f" timeline {own['timeline']}. Keep that server from archiving, and give --timeline"
                    f" {own['timeline']}.",
                    "bad-target",
                )
        return {**recovery, "node": node}

    def _summary(self, group: str, recovery: Mapping[str, Any]) -> str:
        backup, node, timeline = recovery["backup"], recovery["node"], recovery["timeline"]
        if self._target["kind"] in ("name", "xid") and not self._target["backup"]:
            backup += " or an earlier one"
        return f"Plan: restore {group} on {node} from the backup {backup}, along timeline {timeline}."

    def _require_same_database(self, sets: DataSets, recovery: Mapping[str, Any]) -> None:
        group, systems = self._database.group, {state["system"] for state in sets.states.values()} - {""}
        archives = self._values.get("BackupStanza") or self._values.get("BackupArchiveCommand")
        settings = self._values.get("Settings") or ()
        if self._source and (archives or any(re.match(r"\s*archive_(command|library)", line) for line in settings)):
            remedy = "Leave out --repository, use --into, or turn archiving off first"
            raise failure(f"{group} has an archive of its own. {remedy}.", "other-database")
        if not self._source and systems and recovery["system"] not in systems:
            other = f"another database than {group} (PostgreSQL {recovery['version']}, system {recovery['system']})"
            raise failure(f"The backup {recovery['backup']} is of {other}. Restore it with --into.", "other-database")


def _require_unused(sets: DataSets) -> None:
    """Refuse a group that is more than the empty result of an earlier attempt."""
    database = sets.database
    values = database.properties()
    configured = any(values.get(name) for name in ("BackupStanza", "BackupCommand", "BackupArchiveCommand", "Standby"))
    if configured or recorded_in_sync(database) or sets.has_data:
        raise failure(f"The group {database.group} already has a database. Give --into a new name.", "data-exists")


def prepare_copy(run: Run, _: None) -> None:
    """Create the empty groups, with the settings, access rules and certificates of the original."""
    state = run.state
    if not state.get("created"):
        create_once(run, Creation(state["group"], run.arguments["creation"]).on(state["node"]))
    copy = database_of(run)
    groups.stop(run, copy)
    theirs, own = Database(run, state["origin"]).properties(), copy.properties()
    names = ("Settings", "Access", "User", *(["ProgramFolder"] if state["same_version"] else []))
    values = {name: own.get(name) or theirs.get(name) or None for name in names}
    inherited = (line for line in values["Settings"] or () if not _NOT_INHERITED.match(line))
    values["Settings"] = [*map(without_schedulers, inherited)] or None
    if theirs.get("TlsCertificate") and not own.get("TlsCertificate"):
        values |= {name: theirs.get(name) or None for name in ("TlsCertificate", "TlsKey", "TlsAuthority")}
        values["TlsServerName"] = theirs.get("TlsServerName") or theirs.get("LeaderAddress", "")
    run.change(copy.change_of({name: value for name, value in values.items() if value or own.get(name)}))


def report_empty_copy(run: Run, _: None) -> None:
    """Name the groups that stay for another attempt."""
    if run.state.get("created"):
        copy = database_of(run)
        run.progress(
            f"The empty groups {copy.group} and {copy.replica_group} remain. Repeat the command, or delete them."
        )


def archive_wal(run: Run, _: None) -> None:
    """Bring the archive up to date. A failure stops only a restore to the latest commit."""
    origin = Database(run, run.state["origin"])
    if not run.state["archives"] or not origin.primary_node:
        run.skip("No primary is archiving.")
        return
    try:
        origin.job(origin.primary_node, "backup.archive_now")
    except Failed as failed:
        problem = f"{origin.group} cannot archive its WAL, so the archive lacks the newest commits."
        if run.state["is_latest"]:
            remedy = "Repair the archive, or stop the group to restore without them."
            raise failure(f"{problem} {remedy}", "archive-failed") from failed
        run.progress(problem)
        run.save(archives=False)


def stage_backup(run: Run, _: None) -> None:
    """Restore and recover beside the present data."""
    state = run.state
    source = other_repository(state["origin"], run.arguments)
    is_copy = bool(source or run.arguments["into"])
    arguments = {"target": state["request"]["target"], "source": source, "is_copy": is_copy}
    run.save(result=run_job(run, state["group"], state["node"], "restore.stage", arguments, other=state["origin"]))
    if is_copy:
        run.progress(
            f"{state['group']} is not backed up until you run 'cluster postgresql setup-backups'. Its subscriptions are"
            " paused until you add max_logical_replication_workers to its Settings, and the jobs of pg_cron until you"
            " add it to shared_preload_libraries there."
        )


def replay_last_commits(run: Run, _: None) -> None:
    """Add the commits that the database has archived while it stopped."""
    database, state = database_of(run), run.state
    # After a power cut, a primary may have run without being online at either of these moments.
    if state["before"]["primary"] or (state["was_running"] and database.group in state["before"]["started"]):
        database.job(database.owner, "restore.check_archived")
    stage_backup(run, None)


def abort_staging(run: Run, _: None) -> None:
    """End the job that restores."""
    abort_job(run, run.state["node"], "restore.stage")


def discard_staged(run: Run, _: None) -> None:
    """Delete the restored data after a cancellation. After a failure, they let a repeated restore continue."""
    abort_staging(run, None)
    database, node = database_of(run), run.state["node"]
    if run.current().cancelled_by and node in database.names("up"):
        with contextlib.suppress(Failed):  # 'cluster postgresql kept' then lists them.
            database.job(node, "restore.discard", label=STAGED)


DISMISS: Final = dismissing(requests.restore, requests.undo_restore)
_STEPS: Final = (
    Step(prepare_copy, report_empty_copy),
    Step(archive_wal),
    Step(stage_backup, discard_staged, label="restore beside the present data"),
    Step(replay_last_commits, abort_staging),
    *data_exchange.STEPS,
)
KINDS: Final = (Kind(requests.restore, plan, _STEPS, DISMISS),)
