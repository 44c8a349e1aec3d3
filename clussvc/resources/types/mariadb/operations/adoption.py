"""The adoption of an existing server as a replicated group, and its rollback."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.plugin.operations import (
    Aborted,
    Change,
    Cluster,
    Failed,
    Kind,
    Outcome,
    Plan,
    Planner,
    Run,
    Step,
    WaitState,
    api,
    assigned,
    run_job,
    waits,
)
from clussvc.resources.types.mariadb import requests
from clussvc.resources.types.mariadb.values import PRIMARY_TYPE, REPLICA_TYPE

READER_TYPE: Final = "MariaDB Reader"
BAD_ARGUMENT: Final = 87
INSTANCES_GONE_S: Final = 300


class Creation:
    """The changes that create the groups, without those that start something."""

    def __init__(self, group: str, changes: Sequence[Sequence[Any]]) -> None:
        given = [Change(object_, method, tuple(args), kwargs) for object_, method, args, kwargs in changes]
        self.changes = [change for change in given if not change.is_a(api.group.online, api.resource.online)]
        groups = [change.argument("name") for change in given if change.is_a(api.group.create)]
        resources = [change for change in given if change.is_a(api.resource.create)]
        replicas = [change for change in resources if change.argument("type") == REPLICA_TYPE]
        if len(replicas) != 1 or group not in groups or replicas[0].argument("group") not in groups:
            problem = f"The creation must be changes that create the group {group!r}, and a {REPLICA_TYPE} in another."
            raise Failed(BAD_ARGUMENT, problem, "bad-argument")
        (replica,) = replicas
        self.names = {"group": group, "replica": replica.argument("name"), "replicas": replica.argument("group")}
        for reader in (change for change in resources if change.argument("type") == READER_TYPE):
            if reader.argument("group") in groups:
                self.names |= {"reader": reader.argument("name"), "readers": reader.argument("group")}
        private = {assignment["name"]: assignment["text"] for assignment in replica.argument("private") or ()}
        self.values = {name: private[name] for name in ("Folder", "Port", "ProgramFolder") if name in private}


def _groups_of(names: Mapping[str, Any]) -> list[str]:
    """Return the groups of the database, in the order in which they stop."""
    return [names[key] for key in ("readers", "group", "replicas") if key in names]


def _folders(cluster: Cluster, type_name: str) -> list[tuple[Mapping[str, Any], str]]:
    """Return the resources of a type, each with its Folder."""
    folders: list[tuple[Mapping[str, Any], str]] = []
    for resource in cluster.call(api.resource.status()):
        if resource["type"] == type_name:
            rows = cluster.call(api.resource.private(resource["name"]))
            folders += [(resource, str(row["value"])) for row in rows if row["name"] == "Folder"]
    return folders


def plan_adoption(cluster: Planner, group: str, node: str, data: str, creation: list[Change], config: str = "") -> Plan:
    """Plan an adoption. A preview also runs its checks."""
    if not data.startswith("/") or not (config or "/").startswith("/"):
        raise Failed(BAD_ARGUMENT, "Give --data and --config as absolute paths.", "bad-argument")
    created = Creation(group, creation)
    for name in _groups_of(created.names):
        cluster.lock("group", name)
    cluster.call(api.configuration.suppose(created.changes))
    node = cluster.call(api.node.status(node))[0]["name"]
    notes, warnings = [], []
    if cluster.is_preview:
        source = _check(cluster, created, node, data, config)
        warnings = source["warnings"]
        notes = [f"The data would move from {data} on {node} to {source['target']}."]
        notes.append(f"Its Settings would be: {', '.join(source['values']['Settings'])}.")
        notes.append("With three or more nodes, commits would wait until the first replica is cloned.")
    return Plan(
        description=f"adoption of {data} on {node} as {group}",
        steps=[(step, None) for step in (check_adoption, create_groups, move_data_in, start_primary, start_replicas)],
        state={**created.names, "node": node, "data": data},
        notes=notes,
        warnings=warnings,
    )


def _check(cluster: Cluster, created: Creation, node: str, data: str, config: str) -> dict[str, Any]:
    """Check the data and all nodes, and return what was found about the server. Raises Failed with all problems."""
    source = run_job(cluster, REPLICA_TYPE, "check_source", node=node, data=data, config=config, given=created.values)
    problems = [f"{node}: {problem}." for problem in source["problems"]]
    for replica, folder in _folders(cluster, REPLICA_TYPE):
        if f"{folder}/".startswith(data.rstrip("/") + "/"):
            problems.append(f"{data} contains the Folder of {replica['name']}. Give that resource another one first.")
    for other in cluster.call(api.node.status()):
        name = other["name"]
        if other["state"] != "Up":
            problems.append(f"{name} is {other['state'].lower()}. Start or resume it.")
            continue
        arguments = {"values": source["values"], "size": 0 if name == node else source["size"]}
        has_port = name == node and source["running"]
        for problem in run_job(cluster, REPLICA_TYPE, "check_node", node=name, has_port=has_port, **arguments):
            problems.append(f"{name}: {problem}.")
    if problems:
        raise Failed(1, "\n".join(["The server cannot be adopted.", *problems]), "not-ready")
    return dict(source)


def check_adoption(run: Run, _: None) -> None:
    """Check the data and all nodes."""
    given, node = run.arguments, run.state["node"]
    source = _check(run, Creation(given["group"], given["creation"]), node, given["data"], given["config"])
    if source["running"]:
        raise Failed(1, f"A server is running on {given['data']}. Stop and disable it, and repeat this.", "not-ready")
    run.save(values=source["values"], target=source["target"], tables=source.get("tables", []))


def create_groups(run: Run, _: None) -> None:
    """Create the groups, offline and with the server's settings."""
    state = run.state
    if not state.get("created"):
        values = [assigned(name, value) for name, value in state["values"].items() if value]
        changes = Creation(state["group"], run.arguments["creation"]).changes
        if "reader" in state and "User" in state["values"]:
            changes.append(api.resource.set_private(state["reader"], [assigned("User", state["values"]["User"])], []))
        run.change_many([*changes, api.resource.set_private(state["replica"], values, [])], created=True)


def delete_groups(run: Run, _: None) -> None:
    """Delete the groups, which are offline."""
    if not run.state.get("created"):
        return
    for group in _groups_of(run.state):
        if any(row["name"] == group for row in run.call(api.group.status())):
            _delete_group(run, group)


def _delete_group(run: Run, group: str) -> None:
    names = [row["name"] for row in run.call(api.resource.status()) if row["group"] == group]
    while names:
        needless = [name for name in names if not run.call(api.resource.dependents(name))]
        run.change_many([api.resource.delete(name) for name in needless or names])
        names = [name for name in names if name not in (needless or names)]

    def poll() -> Outcome:
        has_instances = run.call(api.group.status(group))[0]["instances"]
        return Outcome(WaitState.PENDING if has_instances else WaitState.DONE, f"{group} still has instances.")

    waits.require(run.wait(poll, INSTANCES_GONE_S), "Check their nodes, and delete the group.", "instances-left")
    run.change(api.group.delete(group))


def move_data_in(run: Run, _: None) -> None:
    """Move the data into the replica's directory."""
    state = run.state
    run_job(run, state["replica"], "move_in", node=state["node"], data=state["data"])


def move_data_out(run: Run, _: None) -> None:
    """Move the data back to where they came from."""
    state = run.state
    advice = run_job(run, state["replica"], "move_out", node=state["node"])
    if advice:
        run.save(advice=advice)


def start_primary(run: Run, _: None) -> None:
    """Start the server, and promote it once the other replicas have reported that they have no data."""
    state = run.state
    run.progress(f"Starting {state['group']} on {state['node']}...")
    instance = run.call(api.group.instance(state["replicas"], state["node"]))
    _start(run, api.group.online(state["replicas"]), instance)
    _start(run, api.group.online(state["group"], state["node"]), state["group"])


def _start(run: Run, change: Change, group: str) -> None:
    run.change(change)
    outcome = waits.wait_for(run, "group online", [group], None)
    waits.require(outcome, "See the server's log with 'cluster resource logs'.", "not-online")


def stop_groups(run: Run, _: None) -> None:
    """Stop the primary, and then the servers."""
    for group in _groups_of(run.state):
        run.change(api.group.offline(group))
        waits.require(waits.wait_for(run, "group offline", [group], None), "", "not-offline")


def abandon_start(run: Run, _: None) -> None:
    """Stop the groups, and set the clones aside, which would stand in the way of another attempt."""
    stop_groups(run, None)
    state = run.state
    label = f"failed-adoption-{run.current().started_ms // 1_000}"
    for node in run.call(api.node.status()):
        if node["name"] != state["node"] and node["state"] == "Up":
            with contextlib.suppress(Failed):
                run_job(run, state["replica"], "restore.keep", node=node["name"], label=label, rank=0)


def start_replicas(run: Run, _: None) -> None:
    """Wait until the other nodes have cloned the primary."""
    state = run.state
    run.progress("Cloning the other replicas...")
    _start(run, api.group.online(state["replicas"]), state["replicas"])
    if "readers" in state:
        run.change(api.group.online(state["readers"]))
    summary = f"{state['group']} is online on {state['node']}. Its data are now in {state['target']}."
    summary = "\n".join([summary, *state.get("tables", ())])
    run.set_result(summary=summary, group=state["group"], node=state["node"], data=state["target"])


def plan_rollback(cluster: Planner, group: str) -> Plan:
    """Check that the primary is on the node from which the data came, and that they can return."""
    group = cluster.call(api.group.status(group))[0]["name"]
    cluster.lock("group", group)
    primary = _primary_of(cluster, group)
    replica = next(row["value"] for row in cluster.call(api.resource.private(primary["name"])) if row["name"] == "Of")
    (row,) = cluster.call(api.resource.status(str(replica)))
    cluster.lock("group", row["group"])
    node = primary["node"]
    data = primary["state"] == "Online" and run_job(cluster, row["name"], "check_origin", node=node)
    if not data:
        problem = f"{group} is not online on the node on which it was adopted. Move it there, and repeat this."
        raise Failed(1, problem, "not-online")
    names = {"group": group, "replica": row["name"], "replicas": row["group"]}
    effect = f"{group} would be deleted, and its data on {node} would return to {data}."
    readers = _read_group(cluster, row["name"])
    if readers:
        cluster.lock("group", readers)
        names["readers"] = readers
        effect += f" {readers} would be deleted too."
    return Plan(
        description=f"rollback of the adoption of {group}",
        steps=[(step, None) for step in (stop_adopted, return_data, forget_adopted)],
        state={**names, "node": node, "data": data},
        risks=[effect],
    )


def _read_group(cluster: Cluster, replica: str) -> str:
    """Return the group of the database's read address, or ""."""
    own = [folder for row, folder in _folders(cluster, REPLICA_TYPE) if row["name"] == replica]
    return next((row["group"] for row, folder in _folders(cluster, READER_TYPE) if folder in own), "")


def _primary_of(cluster: Cluster, group: str) -> Mapping[str, Any]:
    for row in cluster.call(api.resource.status()):
        if row["group"] == group and row["type"] == PRIMARY_TYPE:
            return row
    raise Failed(BAD_ARGUMENT, f"{group} has no {PRIMARY_TYPE}. Name the group of the database.", "bad-argument")


def stop_adopted(run: Run, _: None) -> None:
    """Stop the database, and check that no other node has become the primary meanwhile."""
    stop_groups(run, None)
    state = run.state
    if _primary_of(run, state["group"])["node"] != state["node"]:
        raise Aborted(1, f"{state['group']} has left {state['node']}. Move it there, and repeat this.")


def restart_adopted(run: Run, _: None) -> None:
    """Start the database again."""
    run.change_many([api.group.online(group) for group in reversed(_groups_of(run.state))])


def return_data(run: Run, _: None) -> None:
    """Move the data back."""
    move_data_out(run, None)
    run.save(created=True)


def forget_adopted(run: Run, _: None) -> None:
    """Delete the groups."""
    delete_groups(run, None)
    state = run.state
    summary = (
        f"The database is in {state['data']} on {state['node']} again, with all commits. Start it as you did before."
        " The other nodes keep their copies."
    )
    if "advice" in state:
        summary += f" {state['advice']}"
    run.set_result(summary=summary, node=state["node"], data=state["data"])


_ADOPTION: Final = (
    Step(check_adoption),
    Step(create_groups, delete_groups),
    Step(move_data_in, move_data_out, on_node=True),
    Step(start_primary, abandon_start, on_node=True),
    Step(start_replicas, point_of_no_return="The database is online. 'cluster status' shows what its replicas lack."),
)
_ROLLBACK: Final = (
    Step(stop_adopted, restart_adopted, label="stop database"),
    Step(return_data, point_of_no_return="Move the data back by hand, and delete the groups."),
    Step(forget_adopted, label="delete groups"),
)
KINDS: Final = (
    Kind(requests.adopt, plan_adoption, _ADOPTION),
    Kind(requests.roll_back_adoption, plan_rollback, _ROLLBACK),
)
