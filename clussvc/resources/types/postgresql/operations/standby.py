"""The creation and the promotion of a standby cluster."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Aborted, Cluster, Failed
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change
from clussvc.model.service_log.lines import format_age
from clussvc.plugin.replica_admin.operations import groups
from clussvc.plugin.replica_admin.operations.creation import create_once, group_exists
from clussvc.plugin.replica_admin.operations.database import recorded_in_sync, usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure, set_private
from clussvc.plugin.replica_admin.operations.reports import Findings, require_force, set_outcome
from clussvc.plugin.replica_admin.operations.repository import require_pairs
from clussvc.resources.types.postgresql import requests
from clussvc.resources.types.postgresql.operations.creation import Creation
from clussvc.resources.types.postgresql.operations.database import Database, database_of, lock_database
from clussvc.resources.types.postgresql.operations.jobs import run_job
from clussvc.resources.types.postgresql.values import lacks_sslmode

RECONNECT_TIMEOUT_S: Final = 20.0
"""How long the nodes may take to stream again after the source has restarted or switched over."""
WAIT_IN_JOB_S: Final = 20.0
RESTART_GRACE_S: Final = 2.0
"""A source that has shut down gets this long to show that it was only restarting or switching over."""
WATCHED_S: Final = 60
"""For how long an observed shutdown counts. After a longer interruption, the source may have run again."""


def plan_follow(cluster: Planner, *_: Any, **given: Any) -> Plan:
    """Check that every node that is up can follow the source."""
    group = given["group"]
    creation = Creation(group, given["creation"])
    creation.lock(cluster)
    if group_exists(cluster, group):
        remedy = "Choose another name, or see 'cluster postgresql status' if it is the standby cluster."
        raise failure(f"The group {group} exists already. {remedy}", "bad-argument")
    directory, port = creation.value("Folder"), creation.value("Port")
    if not port.isdecimal():
        raise usage_error("The property Port of the replica must be a number.")
    _check_nodes(cluster, _source_values(given) | {"Folder": directory, "Port": int(port)})
    cluster.call(api.configuration.suppose(_changes(given)))
    return Plan(
        description=f"creation of the standby cluster {group}",
        steps=[(create_standby, None)],
        state={"group": group},
        notes=[f"Every node that is up can follow the source into {directory}."],
        details={"group": group},
    )


def _source_values(given: Mapping[str, Any]) -> dict[str, Any]:
    if not given["source"] and not given["stanza"]:
        raise usage_error("Give --source, or --stanza with --repository, or both.")
    if bool(given["stanza"]) != bool(given["repository"] or given["options"]):
        raise usage_error("--stanza and --repository belong together.")
    require_pairs(given)
    path = [f"repo1-path={given['repository']}"] if given["repository"] else []
    source = given["source"] or ""
    values = {
        "Source": f"{source} sslmode=require" if lacks_sslmode(source) else source,
        "SourcePassword": given["password"],
        "SourceSlot": given["slot"],
        "SourceStanza": given["stanza"],
        "SourceOptions": [*path, *(given["options"] or ())],
        "SourceSecrets": given["secrets"],
        "ProgramFolder": given["programs"],
    }
    return {"Standby": 1, "Readable": 1, **{name: value for name, value in values.items() if value}}


def _check_nodes(cluster: Cluster, values: Mapping[str, Any]) -> None:
    findings = Findings()
    for node in cluster.call(api.node.status()):
        if node["state"] != "Down":
            problems = run_job(cluster, "", node["name"], "standby.check_source", {"given": values})
            findings.add(node["name"], {"problems": problems})
    if problems := findings.sentences("problems"):
        raise failure(f"{' '.join(problems)} Nothing was created.", "check-failed")


def _changes(given: Mapping[str, Any]) -> list[Change]:
    creation = Creation(given["group"], given["creation"])
    return [*creation.changes, set_private(creation.replica, _source_values(given))]


def create_standby(run: Run, _: None) -> None:
    """Create the groups and start them. The replicas then copy the source by themselves."""
    create_once(run, _changes(run.arguments))
    database = database_of(run)
    run.change_many([api.group.online(database.replica_group), api.group.online(database.group)])
    set_outcome(run, {"group": database.group}, f"{database.group} is copying its source.")


def plan_promotion(cluster: Planner, group: str, when_source_stops: bool = False, force: bool = False) -> Plan:
    """Check that there is a standby to promote. Only a preview waits for the nodes to replay their WAL."""
    database = lock_database(cluster, group)
    group, properties = database.group, database.properties()
    if not properties.get("Standby"):
        remedy = "To change its primary, use 'cluster group move'. If it is offline, use 'cluster group start'."
        raise failure(f"{group} is not a standby cluster. {remedy}", "bad-argument")
    if when_source_stops and not properties.get("Source"):
        raise usage_error("--when-source-stops needs a standby cluster that streams from its source.")
    _online_nodes(database)
    wal, risks, note = {}, [], ""
    if cluster.is_preview and when_source_stops:
        wal = _await_streaming(database)
        note = f"{group} would be promoted as soon as its source shuts down."
    elif cluster.is_preview:
        wal = _newest(database)
        risks = _risks(database, wal, is_watched=False)
        note = " ".join([*risks, f"With --force, {wal['node']} would be promoted."])
    return Plan(
        description=f"promotion of the standby cluster {group}",
        steps=[(await_shutdown, None), (promote_newest, None)],
        state={"group": group, "was_started": group in database.started_groups},
        risks=risks,
        notes=[note],
        details=wal,
    )


def await_shutdown(run: Run, _: None) -> None:
    """With ``when_source_stops``, watch a stream until the source has stopped.

    A shutdown record that arrived earlier proves nothing, because the source may have run again since then.
    """
    if not run.arguments["when_source_stops"]:
        run.skip("The promotion does not wait for the source.")
        return
    if "watched" in run.state:
        return
    database = database_of(run)
    wal = _await_streaming(database)
    if wal.get("unverifiable") and not run.arguments["force"]:
        raise failure(f"{_unverifiable(wal)} Keep the source running until then.", "program-not-found")
    run.progress("Waiting for the source to shut down. Stop it now.")
    while True:
        while wal["streaming"]:
            wal = database.job(wal["node"], "standby.inspect", wait_s=WAIT_IN_JOB_S)
        run.sleep(RESTART_GRACE_S)
        newest = _newest(database)
        if not wal["source_running"] and not newest["source_running"]:
            run.save(watched=newest["position"])
            return
        wal = _await_streaming(database)


def serve_as_standby(run: Run, _: None) -> None:
    """Serve read-only clients again."""
    if run.state.get("stopped") and run.state["was_started"]:
        run.change(api.group.online(run.state["group"]))


def promote_newest(run: Run, _: None) -> None:
    """Make the node with the most WAL the primary of an independent database."""
    database = database_of(run)
    if "wal" not in run.state:
        try:
            _end_standby(run, database)
        except Failed as failed:
            raise Aborted(failed.status, failed.message, failed.code) from failed
    wal = run.state["wal"]
    _skip_absent_nodes(run, database, wal["node"])
    groups.await_primary(run, database)
    outcome = f"continues from {wal['end']}" if run.state["risks"] else "has every commit of the source"
    advice = "Keep the source stopped. Set up backups with 'cluster postgresql setup-backups'."
    set_outcome(run, wal, f"{database.group} accepts writes on {wal['node']}, and {outcome}.", advice)


def _skip_absent_nodes(run: Run, database: Database, node: str) -> None:
    """Keep the first promotion from waiting for the data of replicas that are not online."""
    if not _absent_nodes(database) or recorded_in_sync(database):
        return
    try:
        run.change(api.resource.force_leader(database.primary, node))
    except Failed:
        if not recorded_in_sync(database):  # Otherwise the promotion has begun meanwhile.
            raise


def _end_standby(run: Run, database: Database) -> None:
    wal = _newest(database)
    is_watched = run.state.get("watched") == wal["position"] and wal["silent_s"] <= WATCHED_S
    risks = _risks(database, wal, is_watched=is_watched)
    require_force(risks, force=run.arguments["force"])
    run.save(stopped=True)
    groups.stop(run, database, database.group)
    values = {"Standby": 0, **dict.fromkeys(name for name in database.properties() if name.startswith("Source"))}
    # One atomic change, so that an interruption cannot leave the promotion to a node with less WAL.
    run.change_many([database.change_of(values), api.group.online(database.group, wal["node"])], wal=wal, risks=risks)


def _online_nodes(database: Database) -> list[str]:
    database.refresh()
    nodes = sorted(database.names("role"), key=lambda name: name != database.owner)
    if not nodes:
        raise failure(f"No replica of {database.group} is online. See 'cluster postgresql status'.", "no-data")
    return nodes


def _absent_nodes(database: Database) -> list[str]:
    database.refresh()
    return [name for name in database.names() if name not in database.names("role")]


def _newest(database: Database) -> dict[str, Any]:
    """Return the state of the first node that has the most WAL, and if possible can read it."""
    states = [database.job(node, "standby.inspect") for node in _online_nodes(database)]
    best = max(states, key=lambda state: (state["position"], not state.get("unverifiable")))
    return {**best, "source_running": any(state["source_running"] for state in states)}


def _await_streaming(database: Database) -> dict[str, Any]:
    """Return the state of a node that streams from the source."""
    cluster = database.cluster
    deadline_s = cluster.now_s() + RECONNECT_TIMEOUT_S
    while cluster.now_s() < deadline_s:
        for node in _online_nodes(database):
            state: dict[str, Any] = database.job(node, "standby.inspect")
            if state["streaming"]:
                return state
        cluster.sleep(0.1)
    raise failure(
        f"No node of {database.group} streams from the source, so commits may be missing. Repair the connection while"
        " the source runs, or leave out --when-source-stops to see where the received WAL ends.",
        "not-streaming",
    )


def _unverifiable(wal: Mapping[str, Any]) -> str:
    return f"{wal['node']} cannot verify a clean shutdown of the source: {wal['unverifiable']}."


def _risks(database: Database, wal: Mapping[str, Any], *, is_watched: bool) -> list[str]:
    """Return what a promotion could lose. ``is_watched`` means that the operation has seen the stream end."""
    if wal["source_running"]:
        return ["The source is still running, so there would be two primaries whose data diverge. Stop it first."]
    if wal["complete"] and (wal["source_unreachable"] or not is_watched):
        return [
            f"All WAL up to a clean shutdown of the source arrived {format_age(1_000 * wal['silent_s'])} ago."
            " If the source has run"
            " since then, its later commits would be lost. Make sure that it has stayed stopped."
        ]
    if wal["complete"]:
        return []
    commit = f", with a last commit at {wal['last_commit']}" if wal["last_commit"] else ""
    how = "" if wal.get("unverifiable") else " without a clean shutdown,"
    return [
        f"The WAL received from the source ends{how} at {wal['end']}{commit}. Later commits would be lost. Make sure"
        " that the source is stopped and stays stopped.",
        *([_unverifiable(wal)] if wal.get("unverifiable") else []),
        *(f"The replica on {node} is not online, and may have more WAL." for node in _absent_nodes(database)),
    ]


_REMEDY: Final = "Fix that, and bring the group online with 'cluster group start'."
KINDS: Final = (
    Kind(requests.follow, plan_follow, [Step(create_standby, point_of_no_return=_REMEDY)]),
    Kind(
        requests.promote,
        plan_promotion,
        [
            Step(await_shutdown, serve_as_standby, label="wait for the source to shut down"),
            Step(promote_newest, point_of_no_return=_REMEDY, label="promote the most advanced node"),
        ],
    ),
)
