"""The plans and checks of a major upgrade and of its rollback."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.database import usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure, start_time
from clussvc.plugin.replica_admin.operations.reports import Findings, dismissing, set_outcome
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.database import (
    UPGRADE_RECORD,
    Database,
    Record,
    database_of,
    lock_database,
)
from clussvc.resources.types.postgresql.operations.remedies import how_to_finish
from clussvc.resources.types.postgresql.operations.update import check_replicas
from clussvc.resources.types.postgresql.operations.upgrade_steps import (
    IRREVERSIBLE_STEPS,
    STAGED,
    abandon_upgrade,
    abandoned_text,
    command_for,
    convert_data,
    details_of,
    is_unexchanged,
    open_record,
    rollback_values,
)


def plan_upgrade(cluster: Planner, group: str, version: int, programs: str = "", force: bool = False) -> Plan:
    """Plan a new upgrade or the rest of an unfinished one. The checks are slow, so a start runs them as a step."""
    if not 10 <= version <= 999:
        raise usage_error(f"{version} is not a major version of PostgreSQL. Give a number such as 18.")
    database, record = _lock(cluster, group)
    description = f"upgrade of {database.group} to PostgreSQL {version}"
    new = {"version": str(version), "programs": programs}
    steps: list[Action] = [check_upgrade, convert_data, *IRREVERSIBLE_STEPS]
    if record.phase not in ("", "done"):
        if (
            record["back"]
            or new["version"] != record["new"]["version"]
            or programs not in ("", record["new"]["programs"])
        ):
            options = "--rollback" if record["back"] else f"--to {record['new']['version']}"
            raise failure(f"An earlier command is unfinished. Complete it with: {command_for(database)} {options}")
        is_outdated = record.phase == "convert" and record["term"] != database.term
        steps = [restart_old_version, *steps] if is_outdated else steps[1:]
        note = f"The interrupted upgrade would continue with the step '{record.phase}'."
        return _plan(description, database, steps, [note], details_of(database, record), new=record["new"])
    check_replicas(database, Findings())
    present = database.job(database.primary_node, "restore.inspect")["version"]
    details = {"group": database.group, "from": present, "to": new["version"]}
    if present == new["version"]:
        return _plan(description, database, [], [f"{database.group} already runs PostgreSQL {version}."], details)
    if version < int(present):
        problem = f"{database.group} runs PostgreSQL {present}, and pg_upgrade cannot downgrade it."
        raise failure(f"{problem} To undo an upgrade, use --rollback.", "bad-argument")
    notes = [
        f"{database.group} would be upgraded from PostgreSQL {present} to {version} on {database.primary_node}.",
        "It would be down while pg_upgrade copies it, and could not fail over until a replica is rebuilt.",
    ]
    plan = _plan(description, database, steps, notes, details, new=new)
    return _check_nodes(database, new)[0].report(plan) if cluster.is_preview else plan


def _lock(cluster: Planner, group: str) -> tuple[Database, Record]:
    database = lock_database(cluster, group)
    if database.properties().get("Standby"):
        raise failure(f"{database.group} is a standby cluster, which must have its source's version. Promote it first.")
    return database, Record(database, UPGRADE_RECORD)


def _plan(
    description: str,
    database: Database,
    steps: Sequence[Action],
    notes: Sequence[str],
    details: Mapping[str, Any],
    **state: Any,
) -> Plan:
    state["group"] = database.group
    planned = [(step, None) for step in steps]
    return Plan(description=description, steps=planned, state=state, notes=notes, details=details)


def _check_nodes(database: Database, new: Mapping[str, str]) -> tuple[Findings, dict[str, Any]]:
    """Return the findings of all nodes, and the facts of the primary."""
    findings = Findings()
    running, primary = check_replicas(database, findings), database.primary_node
    facts = database.job(primary, "upgrade.inspect_primary")
    for node in running:
        findings.ask(node, lambda on: database.job(on, "upgrade.check", **new, primary=facts, is_primary=on == primary))
    return findings, facts


def restart_old_version(run: Run, _: None) -> None:
    """Abandon a conversion that later commits have outdated, and wait for the replicas."""
    abandon_upgrade(run, None)
    groups.await_replicas(run, database_of(run), ())


def check_upgrade(run: Run, _: None) -> None:
    """Check all nodes while the database runs, and prepare the record."""
    database, new = database_of(run), run.state["new"]
    run.progress("Checking the nodes...")
    findings, facts = _check_nodes(database, new)
    findings.require_passed(force=run.arguments["force"])
    node, values = database.primary_node, database.properties()
    if values.get("BackupStanza"):
        database.job(node, "backup.archive_now")
    made = [name for name in database.names("role") if database.job(name, "upgrade.inspect_data")["made"]]
    checked = {
        "phase": "convert",
        "back": False,
        "node": node,
        "converted_on": node,
        "term": database.term,
        "old": {"version": facts["version"], "programs": str(values.get("ProgramFolder") or "")},
        "new": new,
        "template": facts["catalog"]["template"],
        "slots": list(facts["slots"]),
        "made": made,
        "readers": [group for group in database.reader_groups if group in database.started_groups],
        "use": STAGED,
        "keep_as": f"before-upgrade-{start_time(run)}",
        "since": start_time(run, "%Y-%m-%d %H:%M:%S UTC"),
    }
    run.save(checked=checked)


def plan_rollback(cluster: Planner, group: str, node: str | None = None) -> Plan:
    """Plan the return to the old version, from whatever phase the upgrade or an earlier rollback has reached."""
    database, record = _lock(cluster, group)
    if not record.phase:
        raise failure(f"{database.group} has not been upgraded, so there is nothing to roll back.")
    node = database.node(node)["name"] if node else record["node"]
    description, details = f"rollback of the upgrade of {database.group}", details_of(database, record)
    if record["back"] and record.phase == "done":
        return _plan(description, database, [remove_conversion], [_already_rolled_back(database)], details)
    if record["back"] and (node == record["node"] or record.phase != "exchange"):
        return _plan(description, database, IRREVERSIBLE_STEPS, ["The interrupted rollback would continue."], details)
    if is_unexchanged(database, record):
        note = "The upgrade would be abandoned. No commit would be lost."
        return _plan(description, database, [give_up_upgrade], [note], details)
    label = record["use" if record["back"] else "keep_as"]
    findings = _check_rollback(database, record, str(node), label)
    if not cluster.is_preview:
        findings.require_passed(force=True)
    old, new = record["old"]["version"], record["new"]["version"]
    note = f"{database.group} would stop, and return to PostgreSQL {old} with the data {label} on {node}."
    steps: list[Action] = [stop_new_version, turn_back, *IRREVERSIBLE_STEPS]
    plan = _plan(description, database, steps, [note], {}, node=node, label=label, before=groups.snapshot(database))
    return findings.report(replace(plan, details={"group": database.group, "from": new, "to": old}))


def _check_rollback(database: Database, record: Record, node: str, label: str) -> Findings:
    findings = Findings()
    if node not in database.names("up"):
        findings.add(node, {"problems": ["the node is down. Start it, or name another one with --node"]})
    if node not in record["in_sync"]:
        findings.add(node, {"risks": ["its replica was out of sync before the upgrade, and may lack earlier commits"]})
    arguments = {**record["old"], "label": label}
    for name in database.names("up"):
        findings.ask(name, lambda on: database.job(on, "upgrade.check_rollback", **arguments, is_primary=on == node))
    loss = f"a rollback loses all commits since {record['since']}"
    remains = f"They remain only in the kept data of version {record['new']['version']}"
    findings.add(database.group, {"risks": [f"{loss}. {remains}"]})
    return findings


def _already_rolled_back(database: Database) -> str:
    return f"The last upgrade of {database.group} has already been rolled back."


def remove_conversion(run: Run, _: None) -> None:
    """Remove what an abandoned upgrade has left on a node that was down."""
    database, record = open_record(run)
    database.job(record["converted_on"], "upgrade.clean")
    set_outcome(run, details_of(database, record), _already_rolled_back(database))


def give_up_upgrade(run: Run, _: None) -> None:
    """Abandon an upgrade that has not exchanged any data."""
    abandon_upgrade(run, None)
    database, record = open_record(run)
    if record.phase != "done":
        raise failure(f"{record['node']} is down, or has the data of the new version.")
    set_outcome(run, details_of(database, record), abandoned_text(database, record))


def stop_new_version(run: Run, _: None) -> None:
    """Stop the database for a rollback."""
    groups.stop(run, database_of(run))


def restart_new_version(run: Run, _: None) -> None:
    """Start what was running. While an upgrade is unfinished, replicas with the old data must stay stopped."""
    database, before = database_of(run), run.state["before"]
    if before["primary"] and database.replica_group not in before["started"]:
        groups.start_primary(run, database, before["primary"])
        before["primary"] = ""
    groups.start_as_before(run, database, before)


def turn_back(run: Run, _: None) -> None:
    """Record the rollback, and make its node the only candidate for promotion."""
    database, record = open_record(run)
    node = run.state["node"]
    groups.stop(run, database)
    only_candidate = api.resource.force_leader(database.primary, node)
    record.update(run, only_candidate, phase="exchange", **rollback_values(run, node, run.state["label"]))


_STEPS: Final = (
    Step(restart_old_version),
    Step(check_upgrade),
    Step(convert_data, abandon_upgrade),
    Step(remove_conversion),
    Step(stop_new_version, restart_new_version),
    *(Step(step, point_of_no_return=how_to_finish) for step in (give_up_upgrade, turn_back, *IRREVERSIBLE_STEPS)),
)
_DISMISS: Final = dismissing(requests.upgrade, requests.roll_back_upgrade)
KINDS: Final = (
    Kind(requests.upgrade, plan_upgrade, _STEPS, _DISMISS),
    Kind(requests.roll_back_upgrade, plan_rollback, _STEPS, _DISMISS),
)
