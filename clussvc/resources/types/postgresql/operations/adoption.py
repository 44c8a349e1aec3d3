"""The adoption of an existing database as a replicated group, and its rollback."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Aborted, Cluster, Failed
from clussvc.api.engine.kind import Action, Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.model.win32 import Win32
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.creation import create_once, group_exists
from clussvc.plugin.replica_admin.operations.database import usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure, set_private
from clussvc.plugin.replica_admin.operations.reports import Findings, dismissing, set_outcome
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.creation import READER_TYPE, Creation
from clussvc.resources.types.postgresql.operations.database import (
    ADOPTION_RECORD,
    Database,
    Record,
    database_of,
    lock_database,
)
from clussvc.resources.types.postgresql.operations.jobs import run_job
from clussvc.resources.types.postgresql.operations.remedies import how_to_finish

_PROPERTIES: Final = {"folder": "Folder", "port": "Port", "programs": "ProgramFolder"}


def plan_adoption(cluster: Planner, *_: Any, **given: Any) -> Plan:
    """Plan a new adoption or the rest of an unfinished one. The checks are slow, so a start runs them as a step."""
    group = given["group"]
    paths = [given["data"], *filter(None, (given["config"], given["folder"], given["programs"]))]
    if not all(path.startswith("/") for path in paths) or not given["address"]:
        raise usage_error("Give --data and --address, and make all paths absolute.")
    if given["port"] is not None and not 1 <= given["port"] <= 65_535:
        raise usage_error("--port must be from 1 to 65535.")
    description = f"adoption of {given['data']} as {group}"
    if group_exists(cluster, group):
        return _plan_continuation(cluster, description, given)
    Creation(group, given["creation"]).lock(cluster)
    steps = [(step, None) for step in (check_adoption, create_groups, move_data_in, start_adopted)]
    if not cluster.is_preview:
        return Plan(description=description, steps=steps, state={"group": group})
    findings, record, values = _check(cluster, given)
    nodes = ", ".join(node["name"] for node in cluster.call(api.node.status()))
    notes = [
        f"PostgreSQL {record['version']} in {record['data']} on {record['node']} would move to",
        f"{values['Folder']}/data, with the configuration of {record['config']}.",
        f"It would serve at {given['address']}, port {values['Port']}, and run on {nodes}.",
    ]
    details = {"group": group, "node": record["node"], "properties": values}
    return findings.report(Plan(description=description, steps=steps, notes=notes, details=details))


def _plan_continuation(cluster: Planner, description: str, given: Mapping[str, Any]) -> Plan:
    taken = failure(f"The group {given['group']} exists already. Choose another name, or delete it.", "already-exists")
    try:
        database = lock_database(cluster, given["group"])
    except Failed as failed:
        raise taken if failed.code == "bad-argument" else failed from None
    record = Record(database, ADOPTION_RECORD)
    if record.phase not in ("move", "start", "done") or record["given"] != _identity(given):
        raise taken
    if given["node"] and database.node(given["node"])["name"] != record["node"]:
        raise taken
    steps: list[Action] = [] if record.phase == "done" else [move_data_in, start_adopted]
    state = "was interrupted, and would continue" if steps else "is complete"
    return Plan(
        description=description,
        steps=[(step, None) for step in steps],
        state={"group": database.group},
        notes=[f"The adoption of {record['data']} as {given['group']} {state}."],
        details=_details(database, record),
    )


def _identity(given: Mapping[str, Any]) -> list[str]:
    return [given["data"].rstrip("/"), given["address"]]


def _details(database: Database, record: Record) -> dict[str, Any]:
    return {"group": database.group, "node": record["node"], "data": record["data"], "phase": record.phase}


def _check(cluster: Cluster, given: Mapping[str, Any]) -> tuple[Findings, dict[str, Any], dict[str, Any]]:
    """Check all nodes. Return the findings, the first record and the replica's properties."""
    states = {node["name"]: node["state"] for node in cluster.call(api.node.status())}
    up = [name for name, state in states.items() if state != "Down"]
    node = _source_node(cluster, given, up)
    chosen = {name: given[key] for key, name in _PROPERTIES.items() if given[key]}
    arguments = {"group": given["group"], "data": given["data"], "config": given["config"], "given": chosen}
    source = run_job(cluster, "", node, "adoption.check_source", arguments)

    def check_node(name: str) -> Any:
        return run_job(cluster, "", name, "adoption.check_node", {"source": source, "is_source": name == node})

    findings = Findings()
    findings.add(node, source)
    for name, state in states.items():
        if state != "Up":
            findings.add(name, {"problems": [f"the node is {state.lower()}. Start or resume it"]})
        if name in up:
            findings.ask(name, check_node)
    record = {key: source[key] for key in ("data", "config", "version", "locations")}
    record |= {"phase": "move", "node": node, "given": _identity(given), "forced": given["force"]}
    try:
        cluster.call(api.configuration.suppose(_changes(given, record, source["values"])))
    except Failed as refused:
        findings.add(given["group"], {"problems": [refused.message]})
    return findings, record, source["values"]


def _source_node(cluster: Cluster, given: Mapping[str, Any], up: Sequence[str]) -> str:
    data = given["data"]
    asked = [cluster.call(api.node.status(given["node"]))[0]["name"]] if given["node"] else up
    holders = [node for node in asked if run_job(cluster, "", node, "adoption.inspect", {"data": data})]
    if not holders:
        raise failure(f"{data} holds no database on {', '.join(asked)}. Name the directory with PG_VERSION.", "no-data")
    if holders[1:]:
        raise failure(f"{data} holds a database on {', '.join(holders)}. Choose one with --node.", "bad-argument")
    return str(holders[0])


def _changes(given: Mapping[str, Any], record: Mapping[str, Any], values: Mapping[str, Any]) -> list[Change]:
    """Return the creation, with the properties that the check has found."""
    creation = Creation(given["group"], given["creation"])
    detected = {name: value for name, value in values.items() if value}
    changes = [*creation.on(record["node"])]
    changes.append(set_private(creation.replica, detected | {ADOPTION_RECORD: json.dumps(record)}))
    for reader in creation.resources(READER_TYPE):
        changes.append(set_private(reader.argument("name"), {key: values[key] for key in ("Folder", "Port", "User")}))
    return changes


def check_adoption(run: Run, _: None) -> None:
    """Check the data and all nodes."""
    findings, record, values = _check(run, run.arguments)
    findings.require_passed(force=run.arguments["force"])
    run.save(record=record, values=values)


def create_groups(run: Run, _: None) -> None:
    """Create the groups, offline."""
    create_once(run, _changes(run.arguments, run.state["record"], run.state["values"]))


def move_data_in(run: Run, _: None) -> None:
    """Move the data into the replica's directory."""
    database = database_of(run)
    record = Record(database, ADOPTION_RECORD)
    if record.phase != "move":
        return
    for node in database.names():
        database.job(node, "adoption.prepare", locations=record["locations"])
    code = database.job(record["node"], "adoption.move_in", data=record["data"], config=record["config"])
    may_discard = code and (record["forced"] or run.arguments["force"])
    record.update(run, *([database.change_of({"Discard": code})] if may_discard else []), phase="start")


def start_adopted(run: Run, _: None) -> None:
    """Start the primary, and wait until all replicas are in sync."""
    database = database_of(run)
    record = Record(database, ADOPTION_RECORD)
    groups.start_primary(run, database, record["node"])
    groups.request_start(run, database.replica_group)
    groups.await_replicas(run, database, database.names())
    for group in database.reader_groups:
        groups.request_start(run, group)
    record.update(run, phase="done")
    values = database.properties()
    address = values.get("LeaderAddress") or "its own address"
    set_outcome(
        run,
        _details(database, record),
        f"{database.group} is online on {database.primary_node} at {address}, port {values['Port']}.",
        f"In sync: {', '.join(database.names('in_sync'))}.",
        f"The data and their configuration files are now in {values['Folder']}/data.",
    )


def plan_rollback(cluster: Planner, group: str) -> Plan:
    """Check that the original node has all commits, and that the data can return."""
    database = lock_database(cluster, group)
    group, record = database.group, Record(database, ADOPTION_RECORD)
    if not record.phase:
        raise failure(f"{group} was not created by 'cluster postgresql adopt', so there is nothing to roll back.")
    node = record["node"]
    paths = {"data": record["data"], "config": record["config"]}
    database.job(node, "adoption.check_rollback", version=record["version"], **paths)
    is_alone = not set(database.names("in_sync")) - {node}
    has_stopped_here = record.phase == "rollback" and record["term"] == database.term
    if database.primary_node != node and not has_stopped_here and not is_alone:
        raise failure(_not_primary(database, record))
    effect = f"{group} would stop, and its data on {node} would return to {record['data']} with their former settings."
    return Plan(
        description=f"rollback of the adoption of {group}",
        steps=[(stop_adopted, None), (move_data_out, paths)],
        state={"group": group, "term": database.term, "before": groups.snapshot(database), "record": record.values},
        risks=[effect],
        notes=[effect],
        details=_details(database, record),
    )


def _not_primary(database: Database, record: Record) -> str:
    remedy = f"Bring {database.group} online there, and repeat this"
    return f"{record['node']} is not the primary, and may lack commits. {remedy}."


def stop_adopted(run: Run, _: None) -> None:
    """Record the rollback, and stop the database."""
    database = database_of(run)
    Record(database, ADOPTION_RECORD).update(run, phase="rollback", term=run.state["term"])
    groups.stop(run, database)


def restart_adopted(run: Run, _: None) -> None:
    """Start the database again."""
    database = database_of(run)
    groups.start_as_before(run, database, run.state["before"])
    Record(database, ADOPTION_RECORD).replace(run, run.state["record"])


def move_data_out(run: Run, paths: Mapping[str, str]) -> None:
    """Move the data back, unless another primary may have had later commits."""
    database = database_of(run)
    record = Record(database, ADOPTION_RECORD)
    if database.term != record["term"]:
        raise Aborted(Win32.INVALID_FUNCTION, _not_primary(database, record))
    database.job(record["node"], "adoption.move_out", **paths)
    set_outcome(
        run,
        _details(database, record),
        f"The database is in {record['data']} on {record['node']} again, with all commits. Start it as you did before.",
        f"The other nodes keep their replicas in {database.properties()['Folder']}. Delete the stopped groups:",
        *(f"  cluster group delete {shlex.quote(group)}" for group in database.groups),
    )


_STEPS: Final = (
    Step(check_adoption),
    *(Step(step, point_of_no_return=how_to_finish) for step in (create_groups, move_data_in, start_adopted)),
    Step(stop_adopted, restart_adopted, label="stop database"),
    Step(move_data_out, point_of_no_return=how_to_finish),
)
_DISMISS: Final = dismissing(requests.adopt, requests.roll_back_adoption)
KINDS: Final = (
    Kind(requests.adopt, plan_adoption, _STEPS, _DISMISS),
    Kind(requests.roll_back_adoption, plan_rollback, _STEPS, _DISMISS),
)
