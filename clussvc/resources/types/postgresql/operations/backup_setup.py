"""The setup of WAL archiving and scheduled backups, which ends with a first backup."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed, Outcome, WaitState
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.engine.waits import wait_for
from clussvc.model.resources.data.restore_tests import RECORD, SCHEDULE, default_restore_tests
from clussvc.plugin.replica_admin.operations import groups, repository
from clussvc.plugin.replica_admin.operations.database import backup_node, usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure, require
from clussvc.plugin.replica_admin.operations.reports import dismissing, set_outcome
from clussvc.plugin.replica_admin.operations.repository import HOOKS, location_of
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.creation import REPLICA_TYPE
from clussvc.resources.types.postgresql.operations.database import Database, database_of, lock_database

SYNC_TIMEOUT_S: Final = 60.0
_SCHEDULES: Final = {
    "full": "BackupFullSchedule",
    "incremental": "BackupIncrementalSchedule",
    "time_zone": "BackupTimeZone",
}


def plan(cluster: Planner, *_: Any, **given: Any) -> Plan:
    """Check the new properties on the primary, and their programs and time zone on every node."""
    database = lock_database(cluster, given["group"])
    present, group = database.properties(), database.group
    changes = _changes(group, present, given)
    repository.require_encryption_choice(present, changes, unencrypted=given["unencrypted"])
    wanted = {**present, **changes}
    server = database.job(backup_node(database), "backup.check_setup", changes=changes)
    cluster.call(api.configuration.suppose([database.change_of(_values_to_store(present, changes))]))
    archives = bool(wanted.get("BackupStanza") or wanted.get("BackupArchiveCommand"))
    restarts = archives and server["archive_mode"] != "on"
    risks = _risks(database, present, wanted, server) if archives else []
    steps: list[Action] = [create_stanza] if wanted.get("BackupStanza") else []
    steps += [store_settings, *([switch_over] if restarts else []), take_backup]
    state = {"group": group, "archives": archives, "restarts": restarts}
    restart = "restart its replicas, switch over once, and " if restarts else ""
    return Plan(
        description=f"backup setup of {group}",
        steps=[(step, None) for step in steps],
        state=state | {"system": server["system"], "began_s": server["now_s"]},
        risks=risks,
        notes=[*risks, f"{group} would {restart}take a backup."],
        details={"group": group, "switchover": restarts, "risks": risks},
    )


def _changes(group: str, present: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties to set. They can hold secrets, so they are not saved in the state."""
    changes = {name: given[key] for key, name in (_SCHEDULES | HOOKS).items() if given[key]}
    if given["keep"] is not None:
        if given["keep"] < 1:
            raise usage_error("--keep must be 1 or more.")
        given = {**given, "options": [*(given["options"] or ()), f"repo1-retention-full={given['keep']}"]}
    names_repository = any(given[name] for name in repository.ARGUMENTS)
    command = given["command"] or present.get("BackupCommand")
    if names_repository and any(given[key] for key in HOOKS):
        raise usage_error("--command and --archive-command cannot be combined with the options of pgBackRest.")
    if given["archive_command"] and not command:
        raise usage_error("--archive-command needs --command.")
    if command and not names_repository:
        return changes | {"BackupStanza": None, "BackupCommand": command}
    return changes | dict.fromkeys(HOOKS.values()) | repository.repository_changes(group, present, given)


def _values_to_store(present: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    values = dict(changes)
    if not {**present, **changes}.get("BackupStanza"):
        values |= dict.fromkeys((SCHEDULE, RECORD))
    elif not present.get("BackupStanza"):
        values |= default_restore_tests(present)
    return {name: value for name, value in values.items() if value is not None or present.get(name)}


def _risks(
    database: Database, present: Mapping[str, Any], wanted: Mapping[str, Any], server: Mapping[str, Any]
) -> list[str]:
    risks = [f"{node['name']} is down, so its access cannot be checked." for node in database.nodes if not node["up"]]
    moves = location_of(present) != location_of(wanted)
    replaces = moves or (present.get("BackupArchiveCommand") or "") != (wanted.get("BackupArchiveCommand") or "")
    if replaces and server["archive_mode"] != "off" and server["archive_command"] not in ("", "true", "/bin/true"):
        risks.append(f"The archive that {database.group} uses now would get no more WAL.")
    if moves and server["has_wal"]:
        for row in database.cluster.call(api.resource.status()):
            if row["type"] == REPLICA_TYPE and location_of(database.properties(row["name"])) == location_of(wanted):
                raise failure(f"{row['name']} archives into that stanza. Choose another --stanza.", "other-database")
        risks.append(
            f"The stanza {wanted['BackupStanza']} has WAL already. It would be damaged if another server still archives"
            " into it, and its backups would expire under this group's retention."
        )
    return risks


def create_stanza(run: Run, _: None) -> None:
    """Create the stanza, and check that every node can use it."""
    database = _with_primary(run)
    changes = _changes(database.group, database.properties(), run.arguments)
    database.job(database.primary_node, "backup.create_stanza", changes=changes)
    _check_nodes(database, changes=changes, system=run.state["system"])


def store_settings(run: Run, _: None) -> None:
    """Set the properties. If archiving is turned on, the replicas restart by themselves."""
    database = database_of(run)
    present = database.properties()
    values = _values_to_store(present, _changes(database.group, present, run.arguments))
    if not run.state.get("stored"):
        replicas = [node["name"] for node in database.nodes if node["role"] == "replica" and node["in_sync"]]
        run.change(database.change_of(values), stored=True, replicas=replicas)


def switch_over(run: Run, _: None) -> None:
    """Get a primary with archive_mode on: a restarted replica if one can be promoted, or else the same server."""
    database = _with_primary(run)
    if not run.state.get("switched"):
        _request_switchover(run, database)
    require(wait_for(run, "group move", [database.group], None))


def _request_switchover(run: Run, database: Database) -> None:
    replicas = [name for name in database.names("up") if name in run.state["replicas"] and name != database.owner]
    for node in replicas:
        database.job(node, "backup.check_archiving")

    def poll() -> Outcome:
        database.refresh()
        return Outcome(WaitState.DONE if set(replicas) <= set(database.names("in_sync")) else WaitState.PENDING)

    run.progress(f"Switching {database.group} over...")
    run.wait(poll, SYNC_TIMEOUT_S)
    for node in replicas:
        with contextlib.suppress(Failed):
            run.change(api.group.move(database.group, node), switched=True)
            return
    run.change(api.resource.restart(database.primary), switched=True)


def take_backup(run: Run, _: None) -> None:
    """Check that the primary archives, take a backup, and check that the other nodes see it."""
    database, state = _with_primary(run), run.state
    primary = database.primary_node
    if state["archives"]:
        database.job(primary, "backup.check_archiving")
        database.job(primary, "backup.archive_now")
    taken = database.job(primary, "backup.take", kind="incr", unless_since_s=state["began_s"])
    if database.properties().get("BackupStanza"):
        _check_nodes(database, changes={}, system=state["system"], backup=taken["label"])
    text = f"Backups of {database.group} are set up, and its primary is on {primary}."
    data = {"group": database.group, "switchover": state["restarts"], "backup": taken}
    set_outcome(run, data, f"{text} {repository.finished_backup(taken)}")


def _with_primary(run: Run) -> Database:
    database = database_of(run)
    groups.await_primary(run, database)
    return database


def _check_nodes(database: Database, **arguments: Any) -> None:
    for node in database.names("up"):
        if node != database.primary_node:
            database.job(node, "backup.check_repository", **arguments)


_REMEDY: Final = "The backup settings are stored, but not verified. Correct that, and repeat the command."
_STEPS: Final = (
    Step(create_stanza, label="prepare the repository"),
    Step(store_settings, point_of_no_return=_REMEDY),
    Step(switch_over),
    Step(take_backup),
)
KINDS: Final = (Kind(requests.setup_backups, plan, _STEPS, dismissing(requests.setup_backups)),)
