"""The setup of archiving and scheduled backups, which ends with a first backup. Nothing restarts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.resources.data.restore_tests import default_restore_tests
from clussvc.plugin.operations import Kind, Plan, Planner, Run, Step, api
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.database import backup_node
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.reports import dismissing, set_outcome
from clussvc.plugin.replica_admin.operations.repository import (
    finished_backup,
    location_of,
    repository_changes,
    require_encryption_choice,
)
from clussvc.resources.types.mariadb import requests
from clussvc.resources.types.mariadb.operations.database import Database
from clussvc.resources.types.mariadb.values import REPLICA_TYPE

_SCHEDULES: Final = {
    "full": "BackupFullSchedule",
    "incremental": "BackupIncrementalSchedule",
    "time_zone": "BackupTimeZone",
}


def plan(cluster: Planner, *_: Any, **given: Any) -> Plan:
    """Check the new properties on the primary, and their programs and time zone on every node."""
    database = Database(cluster, given["group"])
    database.lock(cluster)
    changes = _changes(database, given)
    require_encryption_choice(database.properties(), changes, unencrypted=given["unencrypted"])
    server = database.job(backup_node(database), "backup.check_setup", changes=changes)
    cluster.call(api.configuration.suppose([database.change_of(changes)]))
    risks = _risks(database, changes, is_used=server["is_used"])
    return Plan(
        description=f"backup setup of {database.group}",
        steps=[(step.do, None) for step in _STEPS],
        state={"group": database.group, "began_s": server["now_s"]},
        risks=risks,
        notes=[*risks, f"{database.group} would take a backup."],
        details={"group": database.group, "switchover": False, "risks": risks},
    )


def _changes(database: Database, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the properties to set. They can hold secrets, so they are not saved in the state."""
    options = list(given["options"] or ())
    if given["keep"] is not None:
        options.append(f"repo1-retention-full={given['keep']}")
    schedules = {name: given[key] for key, name in _SCHEDULES.items() if given[key]}
    given = {**given, "options": options}
    return schedules | repository_changes(database.group, database.properties(), given, "aes-256-gcm")


def _risks(database: Database, changes: Mapping[str, Any], *, is_used: bool) -> list[str]:
    risks = [f"{node['name']} is down, so its access cannot be checked." for node in database.nodes if not node["up"]]
    present = database.properties()
    if location_of(present) == location_of(changes):
        return risks
    for row in database.cluster.call(api.resource.status()):
        if row["type"] == REPLICA_TYPE and location_of(database.properties(row["name"])) == location_of(changes):
            raise failure(f"{row['name']} archives into that stanza. Choose another --stanza.", "other-database")
    if present.get("BackupStanza"):
        risks.append(f"The archive that {database.group} uses now would get no more binary logs.")
    if is_used:
        risks.append(
            f"The stanza {changes['BackupStanza']} has an archive already. A restore would be misled if another server"
            " still archives into it, and its backups would expire under this group's retention."
        )
    return risks


def create_stanza(run: Run, _: None) -> None:
    """Create the stanza, and check that every node can use it."""
    database = _with_primary(run)
    changes = _changes(database, run.arguments)
    database.job(database.primary_node, "backup.create_stanza", changes=changes)
    _check_nodes(database, changes, "")


def store_settings(run: Run, _: None) -> None:
    """Set the properties."""
    database = Database(run, run.state["group"])
    changes = _changes(database, run.arguments)
    present = database.properties()
    if not present.get("BackupStanza"):
        changes |= default_restore_tests(present)
    run.change(database.change_of(changes))


def take_backup(run: Run, _: None) -> None:
    """Take a backup, and check that the other nodes see it."""
    database = _with_primary(run)
    taken = database.job(database.primary_node, "backup.take", kind="incr", unless_since_s=run.state["began_s"])
    _check_nodes(database, {}, taken["label"])
    data = {"group": database.group, "switchover": False, "backup": taken}
    set_outcome(run, data, f"Backups of {database.group} are set up. {finished_backup(taken)}")


def _with_primary(run: Run) -> Database:
    database = Database(run, run.state["group"])
    groups.await_primary(run, database)
    return database


def _check_nodes(database: Database, changes: Mapping[str, Any], label: str) -> None:
    for node in database.names("up"):
        if node != database.primary_node:
            database.job(node, "backup.check_repository", changes=changes, label=label)


_REMEDY: Final = "The backup settings are stored, but not verified. Correct that, and repeat the command."
_STEPS: Final = (
    Step(create_stanza, label="prepare the repository"),
    Step(store_settings, point_of_no_return=_REMEDY),
    Step(take_backup),
)
KINDS: Final = (Kind(requests.setup_backups, plan, _STEPS, dismissing(requests.setup_backups)),)
