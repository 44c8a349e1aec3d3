"""``cluster postgresql adopt``: turns an existing database into a replicated group."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.arguments import assigned
from clussvc.api.requests import Change
from cluster_cli.commands.declaration import argument, change, flag, option
from cluster_cli.commands.kinds import (
    GROUP,
    NODE,
    NodePath,
    Number,
    Word,
)
from cluster_cli.postgresql import procedure
from cluster_cli.postgresql.database import Database, failure, require_release, run_job
from cluster_cli.postgresql.procedure import Findings, Record
from cluster_cli.render import Screen, printable
from cluster_cli.session import Session, UsageError

RECORD: Final = "State.Adoption"
TEMPLATE: Final = "postgresql-ha"
_DIRECTORY: Final = NodePath("directory")
_PROPERTIES: Final = {"folder": "Folder", "port": "Port", "programs": "ProgramFolder"}


@change("postgresql adopt")
@argument("group", GROUP)
@option("--data", _DIRECTORY, "The data directory of the existing database.")
@option("--address", Word("address"), "The floating IP address with its prefix length.")
@option("--node", NODE, "The node with the data, if several have a database in that directory.")
@option("--read", Word("address"), "A second address, for read-only clients.")
@option("--config", NodePath("file"), "Its postgresql.conf, if that is in an unusual place.")
@option("--folder", _DIRECTORY, "The new directory on every node.")
@option("--port", Number("port", 1, 65_535), "The TCP port, if it is to change.")
@option("--programs", _DIRECTORY, "The directory of PostgreSQL's programs on every node.")
@flag("--rollback", "Stop the group, and move the data back to where they came from.")
def adopt(session: Session, group: str, rollback: bool, **options: Any) -> Screen:
    """Turn an existing database into a replicated group.

    All nodes are checked first; with --dry-run, that also works while the database runs. The data are moved, not
    copied. If the command is interrupted, repeat it.
    """
    require_release(session)
    if rollback:
        return _roll_back(Database(session, group))
    if not options["data"] or not options["address"]:
        raise UsageError("Give --data and --address.")
    exists = any(each["name"].casefold() == group.casefold() for each in session.call(api.group.status()))
    if not exists and (report := _create(session, group, options)):
        return report
    taken = failure(f"The group {group} exists already. Choose another name, or delete it.", "already-exists")
    try:
        database = Database(session, group)
    except CommandRefused as refused:
        raise taken if refused.report.code == "bad-argument" else refused from None
    record = Record(database, RECORD)
    if record.phase not in ("move", "start", "done") or record["given"] != _identity(options):
        raise taken
    if options["node"] and database.node(options["node"])["name"] != record["node"]:
        raise taken
    if record.phase == "done" or session.whatif:
        state = "is complete" if record.phase == "done" else "was interrupted, and would continue"
        return _screen(database, record, f"The adoption of {record['data']} as {group} {state}.")
    _carry_out(database, record)
    values = database.properties()
    return _screen(
        database,
        record,
        f"{group} is online on {database.primary_node} at {values.get('LeaderAddress') or 'its own address'},"
        f" port {values['Port']}.",
        f"In sync: {', '.join(each['name'] for each in database.nodes if each['in_sync'])}.",
        f"The data and their configuration files are now in {values['Folder']}/data.",
    )


def _identity(options: Mapping[str, Any]) -> list[str]:
    return [options["data"].rstrip("/"), options["address"]]


def _screen(database: Database, record: Record, *lines: str) -> Screen:
    data = {"group": database.group, "node": record["node"], "data": record["data"], "phase": record.phase}
    return Screen(text=printable("\n".join(lines)), data=data)


def _create(session: Session, group: str, options: Mapping[str, Any]) -> Screen | None:
    """Check all nodes and create the groups, offline. Return the report if the command ends with the check."""
    nodes = {each["name"]: each["state"] for each in session.call(api.node.status())}
    up = [name for name, state in nodes.items() if state != "Down"]
    node = _source_node(session, options, up)
    given = {name: options[key] for key, name in _PROPERTIES.items() if options[key]}
    arguments = {"group": group, "data": options["data"], "config": options["config"] or "", "given": given}
    source = run_job(session, "", node, "adoption.check_source", arguments)
    findings = Findings()
    findings.add(node, source)
    for name, state in nodes.items():
        if state != "Up":
            findings.add(name, {"problems": [f"the node is {state.lower()}. Start or resume it"]})
        if name in up:
            findings.ask(
                name,
                lambda on: run_job(session, "", on, "adoption.check_node", {"source": source, "is_source": on == node}),
            )
    record = {key: source[key] for key in ("data", "config", "version", "locations")}
    record |= {"phase": "move", "node": node, "given": _identity(options), "forced": session.force}
    changes = _template_changes(group, node, options, source["values"] | {RECORD: json.dumps(record)})
    try:
        session.call(api.configuration.suppose(changes))
    except CommandRefused as refused:
        findings.add(group, {"problems": [refused.report.message]})
    session.client.notes.clear()
    plan = [
        f"PostgreSQL {source['version']} in {source['data']} on {node} would move to",
        f"{source['values']['Folder']}/data, with the configuration of {source['config']}.",
        f"It would serve at {options['address']}, port {source['values']['Port']}, and run on {', '.join(nodes)}.",
    ]
    report = findings.verdict(session, plan, {"group": group, "node": node, "properties": source["values"]})
    if report is None:
        procedure.change_quietly(session, changes)
    return report


def _source_node(session: Session, options: Mapping[str, Any], up: Sequence[str]) -> str:
    data = options["data"]
    asked = [session.call(api.node.status(options["node"]))[0]["name"]] if options["node"] else up
    found = [node for node in asked if run_job(session, "", node, "adoption.inspect", {"data": data})]
    if not found:
        raise failure(f"{data} holds no database on {', '.join(asked)}. Name the directory with PG_VERSION.", "no-data")
    if found[1:]:
        raise failure(f"{data} holds a database on {', '.join(found)}. Choose one with --node.", "bad-argument")
    return str(found[0])


def _template_changes(group: str, node: str, options: Mapping[str, Any], values: Mapping[str, Any]) -> list[Change]:
    from cluster_cli import templates

    given = {"address": options["address"], "read": options["read"] or "", "new": "0"}
    given |= {"folder": values["Folder"], "port": str(values["Port"])}
    more = {"PostgreSQL Copy": ("User", "WalFolder", "ProgramFolder", RECORD), "PostgreSQL Reader": ("User",)}
    changes: list[Change] = [api.group.create(group, node)]
    for request in templates.find(TEMPLATE).resources_for(group, given):
        if request.is_a(api.resource.create):
            own = {
                name: assigned(name, values[name])
                for name in more.get(request.argument("type"), ())
                if values.get(name)
            }
            private = {each.name: each for each in request.argument("private")} | own
            changes.append(request.replacing("private", [*private.values()]))
        elif not request.is_a(api.group.online):
            changes.append(request)
    return changes


def _carry_out(database: Database, record: Record) -> None:
    node, nodes = record["node"], [each["name"] for each in database.nodes]
    if record.phase == "move":
        for name in nodes:
            procedure.run_when_free(database, name, "adoption.prepare", locations=record["locations"])
        code = procedure.run_when_free(database, node, "adoption.move_in", data=record["data"], config=record["config"])
        if code and (record["forced"] or database.session.force):
            procedure.set_property(database, "Discard", code)
        record.update(phase="start")
    procedure.start_primary(database, node)
    procedure.request_start(database, database.replica_group)
    procedure.await_replicas(database, nodes)
    for group in database.reader_groups:
        procedure.request_start(database, group)
    record.update(phase="done")


def _roll_back(database: Database) -> Screen:
    session, group, record = database.session, database.group, Record(database, RECORD)
    if not record.phase:
        raise failure(f"{group} was not created by 'cluster postgresql adopt', so there is nothing to roll back.")
    node, paths = record["node"], {"data": record["data"], "config": record["config"]}
    database.job(node, "adoption.check_rollback", version=record["version"], **paths)
    alone = not any(each["in_sync"] for each in database.nodes if each["name"] != node)
    stopped_here = record.phase == "rollback" and record["term"] == database.term
    elsewhere = failure(
        f"{node} is not the primary, and may lack commits. Bring {group} online there, and repeat this."
    )
    if database.primary_node != node and not stopped_here and not alone:
        raise elsewhere
    plan = f"{group} would stop, and its data on {node} would return to {record['data']} with their former settings."
    session.require_force(plan)
    if session.whatif:
        return _screen(database, record, plan)
    record.update(phase="rollback", term=database.term)
    procedure.stop(database)
    if database.term != record["term"]:
        raise elsewhere
    procedure.run_when_free(database, node, "adoption.move_out", **paths)
    groups = (*database.reader_groups, group, database.replica_group)
    return _screen(
        database,
        record,
        f"The database is in {record['data']} on {node} again, with all commits. Start it as you did before.",
        f"The other nodes keep their replicas in {database.properties()['Folder']}. Delete the stopped groups:",
        *(f"  cluster group delete {shlex.quote(each)}" for each in groups),
    )
