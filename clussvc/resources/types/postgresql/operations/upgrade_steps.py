"""The steps of a major upgrade and of its rollback. Each does the work of one recorded phase, or else nothing.

- ``convert``: stop the database, and run pg_upgrade on the node of its last primary. The old version may still be
  started anywhere. That begins a new term, and the upgrade is then abandoned.
- ``exchange``: put the new data in place. From here on, only that node can be promoted.
- ``start``: promote it.
- ``finish``: set the replicas' data aside, create statistics, and take a backup.

A rollback begins at ``exchange``, with the kept data in the place of the converted ones.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Aborted, Failed
from clussvc.api.engine.run import Run
from clussvc.model.win32 import Win32
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.replica_set import failure, start_time
from clussvc.plugin.replica_admin.operations.reports import set_outcome
from clussvc.resources.types.postgresql.operations.database import UPGRADE_RECORD, Database, Record, database_of
from clussvc.resources.types.postgresql.operations.jobs import abort_job

STAGED: Final = "upgrade"


def command_for(database: Database) -> str:
    """Return the command without its options."""
    return f"cluster postgresql upgrade {shlex.quote(database.group)}"


def details_of(database: Database, record: Record) -> dict[str, Any]:
    """Return the state of the upgrade for programs."""
    origin, target = record["new" if record["back"] else "old"], _target(record)
    versions = {"from": origin["version"], "to": target["version"]}
    return {"group": database.group, **versions, "phase": record.phase, "kept": record["keep_as"]}


def is_unexchanged(database: Database, record: Record) -> bool:
    """Return whether an upgrade is under way, and is known not to have put the new data in place."""
    if record.phase != "exchange" or record["back"] or record["node"] not in database.names("up"):
        return record.phase == "convert"
    return bool(database.job(record["node"], "upgrade.inspect_data")["version"] == record["old"]["version"])


def rollback_values(run: Run, node: str, label: str) -> dict[str, Any]:
    """Return the values that turn the record into that of a rollback to the data set ``label``."""
    return {"back": True, "node": node, "use": label, "keep_as": f"before-rollback-{start_time(run)}", "rebuilt": []}


def open_record(run: Run) -> tuple[Database, Record]:
    """Return the database and the record of its upgrade."""
    database = database_of(run)
    return database, Record(database, UPGRADE_RECORD)


def _target(record: Record) -> Mapping[str, str]:
    return dict(record["old" if record["back"] else "new"])


def convert_data(run: Run, _: None) -> None:
    """Record a new upgrade, stop the database and run pg_upgrade."""
    database, record = open_record(run)
    if run.state.get("checked"):
        record.replace(run, run.state["checked"], checked=None)
    if record.phase != "convert":
        return
    _require_same_term(database, record)
    groups.stop(run, database)
    _require_same_term(database, record)
    run.progress(f"Running pg_upgrade on {record['node']}...")
    try:
        database.job(record["node"], "upgrade.convert", **record["new"], template=record["template"])
    except Failed as failed:
        raise failure(failed.message, "upgrade-failed") from failed


def _require_same_term(database: Database, record: Record, *, is_stopped: bool = False) -> None:
    if database.term != record["term"] or (is_stopped and database.started_groups):
        raise Aborted(
            Win32.INVALID_FUNCTION, f"{database.group} was started or failed over during the upgrade.", "upgrade-failed"
        )


def abandon_upgrade(run: Run, _: None) -> None:
    """Start the old version again, if no data have been exchanged."""
    database, record = open_record(run)
    if record.phase in ("convert", "exchange"):
        abort_job(run, record["node"], "upgrade.convert")
    if is_unexchanged(database, record):
        node = record["node"]
        if node in database.names("up"):
            database.job(node, "upgrade.clean")
        else:
            remedy = f"Remove it later: {command_for(database)} --rollback"
            run.progress(f"{node} is down and keeps a partial copy. {remedy}")
        groups.start(run, database, node)
        for group in record["readers"]:
            groups.request_start(run, group)
        record.update(run, phase="done", back=True, keep_as="")
        run.progress(abandoned_text(database, record))
        groups.explain_rollback(run, database)


def abandoned_text(database: Database, record: Record) -> str:
    """Describe the state after an abandoned upgrade."""
    return f"The upgrade was abandoned, and {database.group} runs PostgreSQL {record['old']['version']}."


def exchange_data(run: Run, _: None) -> None:
    """Put the data of the target version in place on the new primary's node."""
    database, record = _open_unchanged(run)
    node = record["node"]
    only_candidate = api.resource.force_leader(database.primary, node)
    if record.phase == "convert":
        _require_same_term(database, record, is_stopped=True)
        record.update(run, only_candidate, phase="exchange", in_sync=database.names("in_sync"))
    if record.phase != "exchange":
        return
    groups.stop(run, database)
    try:
        code = _exchange_on(database, record, node, record["use"], is_primary=True)
    except Failed as failed:
        if failed.code == "data-outdated":
            raise Aborted(Win32.INVALID_FUNCTION, failed.message, "upgrade-failed") from failed
        raise
    discard = {"Discard": code} if code else {}  # This node is promoted, and so keeps its unlogged rows.
    run.change(database.change_of({"ProgramFolder": _target(record)["programs"], **discard}))
    if not record["back"] and not database.node(node)["in_sync"]:
        raise failure(f"{node} has fallen out of sync. Bring {database.group} online, and wait for it.")
    # A start by hand before the exchange would have recorded a position that these data lack.
    database.refresh()
    record.update(run, only_candidate, phase="start", replaced_position=database.position)


def _exchange_on(database: Database, record: Record, node: str, use: str, *, is_primary: bool, system: int = 0) -> str:
    arguments = {"version": _target(record)["version"], "use": use, "keep_as": record["keep_as"], "system": system}
    return str(database.job(node, "upgrade.exchange", **arguments, is_primary=is_primary))


def start_primary(run: Run, _: None) -> None:
    """Start the database with its primary alone."""
    database, record = _open_unchanged(run)

    def has_new_data(node: str) -> bool:
        return bool(node == record["node"] and database.position == record.values.get("replaced_position"))

    if record.phase == "start":
        groups.start_primary(run, database, record["node"], has_new_data)
        for group in record["readers"]:
            groups.request_start(run, group, database.primary_node)
        record.update(run, phase="finish", analyzed=record["back"], backed_up=False)


def finish_upgrade(run: Run, _: None) -> None:
    """Restore redundancy, statistics and backups. A failure of one does not hold up the others."""
    groups.await_primary(run, database_of(run))
    database, record = _open_unchanged(run)
    errors = []
    for task in (_upgrade_stanza, _rebuild_replicas, _analyze, _back_up, _rebuild_late_replicas):
        try:
            task(run, database, record)
        except Failed as failed:
            errors.append(f"{failed.message.rstrip('.')}.")
    if errors:
        state = f"{database.group} runs PostgreSQL {_target(record)['version']}, but some later steps have failed."
        raise failure(" ".join([state, *dict.fromkeys(errors)]), "unfinished")
    groups.await_replicas(run, database, record["in_sync"])
    for node in database.names():
        if node in record["made"]:
            database.job(node, "upgrade.restore_origin")
    replicas = [node for node in database.names("role", "in_sync") if node != database.primary_node]
    for group in record["readers"] if replicas else ():
        groups.request_start(run, group, replicas[0])


def close_record(run: Run, _: None) -> None:
    """Record the end, and name the work that remains for the administrator."""
    database, record = open_record(run)
    groups.await_primary(run, database)
    remaining = []
    present = database.job(database.primary_node, "upgrade.inspect_slots")
    if lost := [name for name in record["slots"] if name not in present]:
        remaining.append(f"The replication slots {', '.join(lost)} no longer exist. Create them again.")
    node = record["node"]
    if not record["back"] and node in database.names():
        for script in database.job(node, "upgrade.inspect_scripts"):
            remaining.append(f"pg_upgrade has written {script} on {node}. Review it, and run it on the primary.")
    record.update(run, phase="done")
    details, group = details_of(database, record), database.group
    listing = f"cluster postgresql kept {shlex.quote(group)}"
    set_outcome(
        run,
        details,
        f"{group} runs PostgreSQL {details['to']}, with the primary on {database.primary_node}.",
        f"The data of PostgreSQL {details['from']} are kept as {record['keep_as']}; see: {listing}",
        *remaining,
    )


def _open_unchanged(run: Run) -> tuple[Database, Record]:
    """Fail if an administrator has promoted data of the other version, whose new commits must not be set aside."""
    database, record = open_record(run)
    node = database.primary_node
    may_run_other = record.phase == "convert" or (record["back"] and record.phase == "exchange")
    if node and not may_run_other and "refusal" not in run.state:
        version = database.job(node, "upgrade.inspect_data")["version"]
        if version != _target(record)["version"]:
            _give_way(run, database, record, f"{database.group} was started with PostgreSQL {version} on {node}")
    if "refusal" in run.state:
        raise failure(run.state["refusal"])
    return database, record


def _give_way(run: Run, database: Database, record: Record, problem: str) -> None:
    if record["back"]:
        values = {"phase": "done", "back": False, "keep_as": record["use"]}
        consequence = "the rollback is cancelled. Reinitialise the replicas that have failed."
    else:
        values = {"phase": "start", **rollback_values(run, database.primary_node, record["keep_as"])}
        remedy = f"To let all nodes replicate from it again, run: {command_for(database)} --rollback"
        consequence = f"the upgrade cannot continue. {remedy}."
    record.replace(run, record.values | values, refusal=f"{problem} meanwhile, so {consequence}")


def _rebuild_replicas(run: Run, database: Database, record: Record) -> None:
    database.refresh()
    for node in _unbuilt(database, record):
        if node in database.names("up"):
            _rebuild(run, database, record, node)


def _rebuild_late_replicas(run: Run, database: Database, record: Record) -> None:
    """Wait for the nodes that were down. Only then may the whole group of the replicas start."""
    for node in _unbuilt(database, record):
        groups.await_any(run, database, [node])
        _rebuild(run, database, record, node)
    groups.request_start(run, database.replica_group)


def _unbuilt(database: Database, record: Record) -> list[str]:
    done = (database.primary_node, *record.values.get("rebuilt", ()))
    return [node for node in database.names() if node not in done]


def _rebuild(run: Run, database: Database, record: Record, node: str) -> None:
    groups.await_primary(run, database)
    if node == database.primary_node:
        return
    system = database.job(database.primary_node, "upgrade.inspect_data")["system"]
    instance = run.call(api.group.instance(database.replica_group, node))
    groups.stop(run, database, instance)
    # pg_upgrade has written WAL to the old data on its node, which a primary elsewhere lacks.
    is_usable = record["back"] and node != record["converted_on"]
    _exchange_on(database, record, node, record["use"] if is_usable else "", is_primary=False, system=system)
    groups.request_start(run, instance)
    record.update(run, rebuilt=[*record.values.get("rebuilt", ()), node])


def _analyze(run: Run, database: Database, record: Record) -> None:
    if not record["analyzed"]:
        database.job(database.primary_node, "upgrade.analyze")
        record.update(run, analyzed=True)


def _upgrade_stanza(_run: Run, database: Database, record: Record) -> None:
    if database.properties().get("BackupStanza") and not record["backed_up"]:
        database.job(database.primary_node, "backup.upgrade_stanza")


def _back_up(run: Run, database: Database, record: Record) -> None:
    if database.properties().get("BackupStanza") and not record["backed_up"]:
        database.job(database.primary_node, "backup.take", kind="full")
        record.update(run, backed_up=True)


IRREVERSIBLE_STEPS: Final = (exchange_data, start_primary, finish_upgrade, close_record)
