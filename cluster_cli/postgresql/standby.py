"""``cluster postgresql follow`` and ``promote``: standby clusters."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.arguments import Assigned
from cluster_cli import commands
from cluster_cli.commands.declaration import argument, change, flag, option
from cluster_cli.commands.kinds import (
    FILE,
    GROUP,
    SETTING,
    TEXT,
    Number,
    Word,
)
from cluster_cli.commands.secret_values import Values, read_secret
from cluster_cli.postgresql.database import Database, failure, require_release, run_job
from cluster_cli.render import Screen
from cluster_cli.session import Session, UsageError

RECONNECT_TIMEOUT_S: Final = 20.0
"""How long the nodes may take to stream again after the source has restarted or switched over."""
WAIT_IN_JOB_S: Final = 20.0
RESTART_GRACE_S: Final = 2.0
"""A source that has shut down gets this long to show that it was only restarting or switching over."""


@change("postgresql follow")
@argument("group", GROUP)
@option("--address", Word("address/prefix"), "The floating address of the new database.", required=True)
@option("--source", TEXT, "The external primary: 'host=HOST,HOST port=PORT user=USER'.")
@option("--password-file", FILE, "A file with the password of that user, or - for standard input.")
@option("--slot", Word("name"), "Use the slot NAME_node on the source for each node.")
@option("--stanza", Word("name"), "Read this pgBackRest stanza of the source.")
@option("--repository", Word("path"), "The path of the source's pgBackRest repository.")
@option("--option", SETTING, "A pgBackRest option for that repository. Can be repeated.", "options", many=True)
@option("--secret-file", Word("name=file"), "A secret pgBackRest option. Can be repeated.", "secrets", many=True)
@option("--folder", Word("path"), "The directory on every node; by default /var/lib/postgresql/GROUP.", "directory")
@option("--port", Number("port", 1, 65_535), "The TCP port of the new database.")
@option("--programs", Word("path"), "The directory of the PostgreSQL programs, if they are not the distribution's.")
def follow(
    session: Session, group: str, address: str, directory: str | None, port: int | None, **source: Any
) -> Screen:
    """Create a standby cluster that follows an external primary or its archive.

    It serves read-only clients until 'cluster postgresql promote'.
    """
    port = port or 5432
    require_release(session)
    if any(each["name"].casefold() == group.casefold() for each in session.call(api.group.status())):
        remedy = "Choose another name, or see 'cluster postgresql status' if it is the standby cluster."
        raise failure(f"The group {group} exists already. {remedy}", "bad-argument")
    values, directory = _source_values(**source), directory or f"/var/lib/postgresql/{group}"
    _check_nodes(session, {**values, "Folder": directory, "Port": port})
    if session.whatif:
        return Screen(text=f"Every node that is up can follow the source into {directory}.", data={"group": group})
    template = {"address": address, "folder": directory, "port": str(port), "new": "0"}
    commands.group_creation.from_template(session, group, None, Values(), "postgresql-ha", template)
    database = Database(session, group)
    database.set(values)
    session.change(api.group.online(group))
    session.clear_notes()
    for name in (database.replica_group, group):
        if not database.await_group("online", name, optional=True):
            return Screen(text=f"{group} is copying its source.", data={"group": group})
    return Screen(text=f"{group} is a standby cluster, and serves read-only clients.", data={"group": group})


def _source_values(
    *, source: str | None, stanza: str | None, options: Sequence[Assigned], secrets: Sequence[str], **given: Any
) -> dict[str, Any]:
    if not source and not stanza:
        raise UsageError("Give --source, or --stanza with --repository, or both.")
    if bool(stanza) != bool(given["repository"] or options):
        raise UsageError("--stanza and --repository belong together.")
    path = [f"repo1-path={given['repository']}"] if given["repository"] else []
    files = (each.partition("=") for each in secrets)
    values = {
        "Source": source,
        "SourcePassword": given["password_file"] and read_secret("SourcePassword", given["password_file"]),
        "SourceSlot": given["slot"],
        "SourceStanza": stanza,
        "SourceOptions": [*path, *(f"{each.name}={each.text}" for each in options)],
        "SourceSecrets": [f"{name}={read_secret(name, file)}" for name, _, file in files],
        "ProgramFolder": given["programs"],
    }
    return {"Standby": 1, "Readable": 1, **{name: value for name, value in values.items() if value}}


def _check_nodes(session: Session, values: Mapping[str, Any]) -> None:
    problems: dict[str, list[str]] = {}
    for node in session.call(api.node.status()):
        if node["state"] != "Down":
            session.busy(f"Checking {node['name']}...")
            for problem in run_job(session, "", node["name"], "standby.check_source", {"given": values}):
                problems.setdefault(problem, []).append(node["name"])
    if problems:
        found = " ".join(f"{', '.join(nodes)}: {problem.rstrip('.')}." for problem, nodes in problems.items())
        raise failure(f"{found} Nothing was created.", "check-failed")


@change("postgresql promote")
@argument("group", GROUP)
@flag("--when-source-stops", "Wait until the source has been shut down, and promote at once.", "waits")
def promote(session: Session, group: str, waits: bool) -> Screen:
    """Make a standby cluster an independent database that accepts writes.

    This needs --force unless --when-source-stops sees the source shut down cleanly, and all of its WAL arrives.
    """
    database = Database(session, group)
    properties = database.properties()
    if not properties.get("Standby"):
        remedy = "To change its primary, use 'cluster group move'. If it is offline, use 'cluster group start'."
        raise failure(f"{database.group} is not a standby cluster. {remedy}", "bad-argument")
    if waits and not properties.get("Source"):
        raise UsageError("--when-source-stops needs a standby cluster that streams from its source.")
    nodes = sorted((each["name"] for each in database.nodes if each["role"]), key=lambda name: name != database.owner)
    if not nodes:
        raise failure(f"No replica of {database.group} is online. See 'cluster postgresql status'.", "no-data")
    if waits and session.whatif:
        state = _await_streaming(database, nodes)
        return Screen(text=f"{database.group} would be promoted as soon as its source shuts down.", data=state)
    state = _await_shutdown(database, nodes) if waits else _newest(database, nodes)
    risk = _risk(state, watched=waits)
    if session.whatif:
        return Screen(text=f"{risk} With --force, {state['node']} would be promoted.", data=state)
    if risk:
        session.require_force(risk)
    database.change_group("offline", database.group)
    values = {"Standby": 0, **dict.fromkeys(name for name in properties if name.startswith("Source"))}
    # One atomic change, so that an interruption cannot leave the promotion to a node with less WAL.
    session.change_many([database.change_of(values), api.group.online(database.group, state["node"])])
    database.await_group("online", database.group)
    session.clear_notes()
    session.advise("Keep the source stopped. Set up backups with 'cluster postgresql setup-backups'.")
    outcome = f"continues from {state['end']}" if risk else "has every commit of the source"
    return Screen(text=f"{database.group} accepts writes on {state['node']}, and {outcome}.", data=state)


def _newest(database: Database, nodes: Sequence[str]) -> dict[str, Any]:
    """Return the state of the first node that has the most WAL."""
    states = [database.job(node, "standby.inspect") for node in nodes]
    best = max(states, key=lambda each: each["position"])
    return {**best, "source_running": any(each["source_running"] for each in states)}


def _await_streaming(database: Database, nodes: Sequence[str]) -> dict[str, Any]:
    """Return the state of a node that streams from the source."""
    deadline_s = time.monotonic() + RECONNECT_TIMEOUT_S
    while time.monotonic() < deadline_s:
        for node in nodes:
            if (state := database.job(node, "standby.inspect"))["streaming"]:
                return dict(state)
    raise failure(
        f"No node of {database.group} streams from the source, so commits may be missing. Repair the connection while"
        " the source runs, or leave out --when-source-stops to see where the received WAL ends.",
        "not-streaming",
    )


def _await_shutdown(database: Database, nodes: Sequence[str]) -> dict[str, Any]:
    """Watch a stream until the source has stopped, and return the state of the node with the most WAL.

    A shutdown record that arrived earlier proves nothing, because the source may have run again since then.
    """
    state = _await_streaming(database, nodes)
    database.session.progress("Waiting for the source to shut down. Stop it now.")
    while True:
        while state["streaming"]:
            state = database.job(state["node"], "standby.inspect", wait_s=WAIT_IN_JOB_S)
        time.sleep(RESTART_GRACE_S)
        newest = _newest(database, nodes)
        if not state["source_running"] and not newest["source_running"]:
            return newest
        state = _await_streaming(database, nodes)


def _risk(state: Mapping[str, Any], *, watched: bool) -> str:
    """Return what a promotion could lose. ``watched`` means that the command has seen the stream end."""
    if state["source_running"]:
        return "The source is still running, so there would be two primaries whose data diverge. Stop it first."
    if state["complete"] and (state["source_unreachable"] or not watched):
        return (
            f"All WAL up to a clean shutdown of the source arrived {state['silent_s']} s ago. If the source has run"
            " since then, its later commits would be lost. Make sure that it has stayed stopped."
        )
    if state["complete"]:
        return ""
    commit = f", with a last commit at {state['last_commit']}" if state["last_commit"] else ""
    return (
        f"The WAL received from the source ends without a clean shutdown, at {state['end']}{commit}. Later commits"
        " would be lost. Make sure that the source is stopped and stays stopped."
    )
