"""The plans of a point-in-time recovery, in place or into a new group, and of its undo."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from clussvc.plugin.operations import Kind, Plan, Planner, api
from clussvc.plugin.replica_admin.operations.creation import group_exists
from clussvc.plugin.replica_admin.operations.database import choose_node, recorded_in_sync, usage_error
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.plugin.replica_admin.operations.reports import announced, dismissing
from clussvc.plugin.replica_admin.operations.repository import other_repository, time_text, utc_time
from clussvc.resources.types.mariadb import requests
from clussvc.resources.types.mariadb.operations import restore_steps as steps
from clussvc.resources.types.mariadb.operations.adoption import Creation
from clussvc.resources.types.mariadb.operations.database import Database
from clussvc.resources.types.mariadb.operations.restore_steps import STATE, RestoreState


def target_of(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the target as the jobs take it. Raises Failed."""
    if sum(bool(given[kind]) for kind in ("time", "gtid", "latest")) != 1:
        raise usage_error("Give exactly one of --time, --gtid, --latest and --undo.")
    if given["latest"] and given["exclusive"]:
        raise usage_error("--exclusive applies only to --time and --gtid.")
    target = {"timeline": given["timeline"] or 0, "backup": given["backup"] or ""}
    if given["time"]:
        time_s = int(datetime.fromisoformat(utc_time(given["time"])).timestamp())
        target["time_s"] = time_s - 1 if given["exclusive"] else time_s
    if given["gtid"]:
        if not re.fullmatch(r"(0|[1-9][0-9]{0,9})(-[1-9][0-9]{0,19}){2}", given["gtid"]):
            raise usage_error(f"--gtid is {given['gtid']!r}. Write one GTID, such as 0-70001-42.")
        target |= {"gtid": given["gtid"], "exclusive": given["exclusive"]}
    return target


def plan_restore(cluster: Planner, *_: Any, **given: Any) -> Plan:
    """Check the target against the repository, and choose the node."""
    target = target_of(given)
    database = Database(cluster, given["group"])
    source = other_repository(database.group, given)
    if not source:
        database.require_backups()
    node = choose_node(database, given["node"])
    state = RestoreState(origin=database.group, group=database.group, node=node, target=target, archives=not source)
    if given["into"]:
        return _plan_copy(cluster, database, state, given)
    if given["creation"]:
        raise usage_error("A creation needs the name of the new group.")
    database.lock(cluster)
    if source and database.properties().get("BackupStanza"):
        remedy = "Leave out --repository, use --into, or turn archiving off first"
        raise failure(f"{database.group} has an archive of its own. {remedy}.", "other-database")
    has_data = any(data["has_data"] for data in _inspect_nodes(database).values())
    is_used = has_data or bool(recorded_in_sync(database))
    recovery = _check_target(database, state, source)
    effects = [_summary(state, recovery)]
    if is_used:
        effects += _effects(database, "its present contents" if source else _lost_commits(target))
    state = replace(state, has_data=has_data, is_latest=given["latest"] and not source)
    description = f"restore of {database.group}"
    return announced(description, steps.IN_PLACE, STATE.encode(state), effects, recovery, is_risky=is_used)


def _plan_copy(cluster: Planner, origin: Database, state: RestoreState, given: Mapping[str, Any]) -> Plan:
    name = given["into"]
    if group_exists(cluster, name):
        raise failure(f"The group {name} exists already. Give --into a new name.", "data-exists")
    if not given["creation"]:
        raise usage_error("--into needs --address and --port for the new group.")
    creation = Creation(name, given["creation"])
    for group in (name, creation.names["replicas"]):
        cluster.lock("group", group)
    cluster.call(api.configuration.suppose(creation.changes))
    for node in origin.names("up"):
        origin.job(node, "restore.check_copy", changes=creation.values)
    state = replace(state, group=name, folder=creation.values["Folder"])
    recovery = _check_target(origin, state, other_repository(origin.group, given))
    effects = [_summary(state, recovery), "Nothing is discarded."]
    description = f"restore of {origin.group} into {name}"
    return announced(description, steps.INTO_COPY, STATE.encode(state), effects, recovery, is_risky=False)


def plan_undo(cluster: Planner, group: str, label: str | None = None, node: str | None = None) -> Plan:
    """Choose the kept data, and the node whose set has the most commits."""
    database = Database(cluster, group)
    database.lock(cluster)
    group = database.group
    nodes = _inspect_nodes(database)
    labels = [name for data in nodes.values() for name in data["ranks"] if name.startswith("before-restore-")]
    label = label or max(labels, default="")
    ranks = {name: data["ranks"][label] for name, data in nodes.items() if label in data["ranks"]}
    chosen = choose_node(database, node, lambda name: ranks.get(name, -1))
    if chosen not in ranks:
        problem = f"{group} has no kept data {label or 'from a restore'} on {node or 'a running node'}"
        raise failure(f"{problem}. See 'cluster mariadb kept', and choose others with --label.", "no-data")
    if not ranks[chosen] and not node:
        remedy = f"Start a node that was in sync, or accept the loss with --node {chosen}"
        raise failure(f"{label} on {chosen} may lack commits. {remedy}.", "data-outdated")
    state = RestoreState(
        origin=group,
        group=group,
        node=chosen,
        use=label,
        has_data=any(data["has_data"] for data in nodes.values()),
        archives=bool(database.properties().get("BackupStanza")),
        result={"label": label},
    )
    effects = [f"Plan: revert {group} to the kept data {label} on {chosen}."]
    effects += _effects(database, "all commits since then")
    description = f"return of {group} to the kept data {label}"
    details = {"label": label, "node": chosen}
    return announced(description, steps.EXCHANGE, STATE.encode(state), effects, details, is_risky=True)


def _inspect_nodes(database: Database) -> dict[str, Any]:
    return {name: database.job(name, "restore.inspect") for name in database.names("up")}


def _check_target(origin: Database, state: RestoreState, source: Mapping[str, Any]) -> dict[str, Any]:
    is_growing = state.archives and bool(origin.primary_node)
    arguments = {"target": state.target, "source": source, "folder": state.folder, "is_growing": is_growing}
    recovery = {**origin.job(state.node, "restore.check_target", **arguments), "node": state.node}
    if recovery.pop("lacks_gtid", False):
        origin.job(origin.primary_node, "restore.check_logged", gtid=state.target["gtid"])
    return recovery


def _summary(state: RestoreState, recovery: Mapping[str, Any]) -> str:
    start = f"the backup {recovery['backup']}, along timeline {recovery['timeline']}"
    return f"Plan: restore {state.group} on {state.node} from {start}."


def _lost_commits(target: Mapping[str, Any]) -> str:
    if "time_s" in target:
        return f"all commits from {time_text(target['time_s'] + 1)} on"
    if "gtid" in target:
        return f"all commits from {target['gtid']} on" if target["exclusive"] else f"all commits after {target['gtid']}"
    return "all commits that are not in the archive of that timeline"


def _effects(database: Database, lost: str) -> list[str]:
    down = [node["name"] for node in database.nodes if not node["up"]]
    blocking = ", and commits wait" if database.durability().strict else ""
    return [
        f"This discards {lost}, and disconnects all clients. The present data are kept.",
        f"Until a replica is in sync again, there is no failover{blocking}.",
        *(f"{name} is down. If its data differ when it returns, it keeps them and is cloned." for name in down),
    ]


_DISMISS: Final = dismissing(requests.restore, requests.undo_restore)
KINDS: Final = (
    Kind(requests.restore, plan_restore, (*steps.STAGING_STEPS, *steps.EXCHANGE_STEPS), _DISMISS),
    Kind(requests.undo_restore, plan_undo, steps.EXCHANGE_STEPS, _DISMISS),
)
