"""``cluster res``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from clussvc.model.alternatives import read_expression
from clussvc.model.errors import ClusterError
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import Assignment, Invocation, split_list

WAIT_S = 10.0
"""How long online and offline wait without ``/wait`` (cluster.exe)."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Do what the command says."""
    name = invocation.name or ""
    action = invocation.action
    node = invocation.argument("node")
    selected = None if action.name == "create" else _selected(invocation, session)
    if node and action.name in ("online", "offline", "fail"):
        name = session.call("Resource", "instance", name, node)
    argument = action.argument or ""
    match action.name:
        case "status":
            return status(session, invocation.name, node, selected)
        case "properties" | "privproperties":
            return common.properties(invocation, session, "resource", only=selected)
        case "create":
            return _create(invocation, session, name)
        case "delete":
            session.progress(f"Deleting resource '{name}'...")
            session.change("Resource", "delete", name)
            return common.done("")
        case "rename":
            session.change("Resource", "rename", name, argument)
            return _table(session, argument)
        case "moveto":
            session.progress(f"Moving resource '{name}' to group '{argument}'...\n")
            session.change("Resource", "move", name, argument)
            return _table(session, name)
        case "online" | "offline":
            return _transition(invocation, session, name)
        case "fail":
            session.progress(f"Failing resource '{name}'...\n")
            session.change("Resource", "fail", name)
            return _table(session, name)
        case "maintenance":
            return _maintain(session, name, argument or "on")
        case "forceleader":
            return _force_leader(session, name, argument, sure=invocation.has("yes"))
        case "listdependencies":
            return _dependencies(session, name)
        case "adddependency":
            session.progress(f"Making resource '{name}' depend on resource '{argument}'...\n")
            session.change("Resource", "add_dependency", name, argument)
            return _dependencies(session, name)
        case "removedependency":
            session.progress(f"Removing the dependency of resource '{name}' on resource '{argument}'...\n")
            session.change("Resource", "remove_dependency", name, argument)
            return _dependencies(session, name)
        case "setdependency":
            return _set_dependencies(session, name, argument)
        case "listowners":
            return _owners(session, name)
        case "addowner":
            session.change("Resource", "add_owner", name, argument)
            return _owners(session, name)
        case "removeowner":
            session.change("Resource", "remove_owner", name, argument)
            return _owners(session, name)
        case doing if doing.endswith("checkpoints"):
            return _change_checkpoints(session, name, doing, argument)
    raise Failed(87, f"/{action.name} is not done by 'cluster resource'.", "bad-argument")


def _selected(invocation: Invocation, session: Session) -> list[Mapping[str, Any]] | None:
    """The status rows that /group, /type and /node select; None without these. A named resource must match."""
    group, type_, node = map(invocation.argument, ("group", "type", "node"))
    if not (group or type_ or (node and invocation.action.name.endswith("properties"))):
        return None
    wanted = {
        "group": group and common.single(session.call("Group", "status", group))["name"],
        "type": type_ and common.single(session.call("ResourceType", "types", type_))["name"],
    }
    rows: list[Mapping[str, Any]] = session.call("Resource", "status", invocation.name, node)
    for key, value in wanted.items():
        if value and invocation.name and rows and rows[0][key] != value:
            problem = f"Resource '{rows[0]['name']}' has the {key} '{rows[0][key]}', not '{value}'"
            raise Failed(87, f"{problem}. Nothing was done; correct /{key} or leave it out.", "bad-argument")
        rows = [row for row in rows if not value or row[key] == value]
    return rows


def _change_checkpoints(session: Session, name: str, doing: str, paths: str) -> Screen:
    secret = "crypto" in doing
    if doing.startswith(("add", "remove")):
        method = "add_checkpoints" if doing.startswith("add") else "remove_checkpoints"
        session.change("Resource", method, name, list(split_list(paths)), secret)
    return _checkpoints(session, name, secret=secret)


def status(
    session: Session, name: str | None, node: str | None, selected: list[Mapping[str, Any]] | None = None
) -> Screen:
    """The status table, of the rows ``selected`` if they are given."""
    screen = (
        _table(session, name, node) if selected is None else Screen(text="\n".join(_lines(selected)), data=selected)
    )
    for one in (row for shown in screen.data for row in shown["instances"] or (shown,)):
        if one["state"] == "Failed" and one["detail"]:
            session.remark(f"Resource '{one['name']}' failed on {one['node']}: {one['detail']}.")
        if failure := one.get("reload_failure"):
            session.remark(f"Resource '{one['name']}' {failure}.")
        for warning in one.get("warnings", ()):
            session.remark(f"Resource '{one['name']}' on {one['node']} warns: {warning.rstrip('.')}.")
        if one.get("maintenance"):
            session.remark(
                f"Resource '{one['name']}' is in maintenance: while it is online its failures count for nothing."
            )
        if able := one.get("in_step"):
            session.remark(f"In step with '{one['name']}', and able to lead it: {', '.join(able)}.")
        if name and (position := one.get("position")):
            session.remark(f"A node is promoted only if its data reach {_position(position)}.")
        for copy in one.get("copies", ()) if name else ():
            session.remark(f"The copy on {copy['node']} {copy['words'] or 'has the fitness ' + str(copy['fitness'])}.")
    whom = f"resource '{screen.data[0]['name']}'" if name and screen.data else "all available resources"
    where = f" on node '{node}'" if node else ""
    return Screen(text=render.titled(f"Listing status for {whom}{where}:", [screen.text]), data=screen.data)


def _create(invocation: Invocation, session: Session, name: str) -> Screen:
    group, type_ = invocation.argument("group"), invocation.argument("type")
    if not group or not type_:
        missing = "/group:GROUP" if not group else "/type:TYPE"
        raise Failed(87, f"/create needs {missing}: cluster res NAME /create /group:GROUP /type:TYPE.", "bad-argument")
    common_, private = invocation.find("properties"), invocation.find("privproperties")
    session.progress(f"Creating resource '{name}'...\n")
    session.change(
        "Resource",
        "create",
        name,
        type_,
        group,
        invocation.has("separate"),
        common.sent(common_.assignments) if common_ else [],
        common.sent(private.assignments) if private else [],
    )
    return _table(session, name)


def _maintain(session: Session, name: str, wanted: str) -> Screen:
    if wanted.casefold() not in ("on", "off"):
        raise Failed(87, f"/maintenance takes 'on' or 'off', not '{wanted}'.", "bad-argument")
    value = str(int(wanted.casefold() == "on"))
    mode = common.sent([Assignment(name="MaintenanceMode", text=value, parts=(value,))])
    session.change("Resource", "set_properties", name, mode, [])
    return status(session, name, None)


def _force_leader(session: Session, name: str, node: str, *, sure: bool) -> Screen:
    """Say before what it may cost."""
    (one,) = session.call("Resource", "status", name)
    able = one.get("in_step", [])
    awaited = [each for each in one.get("awaited", ()) if each.casefold() != node.casefold()]
    if awaited and not sure:
        raise Failed(
            87,
            f"The quorum was forced, and {', '.join(awaited)} may have commits that {node} lacks. They are discarded if"
            f" {node} is promoted. Start the copies on those nodes if you can. If not, add /yes.",
            "may-lose-commits",
        )
    if able and node.casefold() not in (each.casefold() for each in able) and not sure:
        raise Failed(
            87,
            f"The copy on {node} was not in step: it lacks what was committed since it last was, for good if it leads."
            f"{_loss(one.get('copies', ()), able, node)}"
            f" Recorded as in step: {', '.join(able)}. Use one of these if it has the right data. If not, add /yes.",
            "may-lose-commits",
        )
    stale = any(each["node"].casefold() == node.casefold() and each["fitness"] < 0 for each in one.get("copies", ()))
    if stale and not able and not sure:
        raise Failed(
            87,
            f"The copy on {node} has a negative or missing promotion score, so its data may be stale, and what it lacks"
            " is lost if it is promoted. Bring back a node with current data if you can. If not, add /yes.",
            "may-lose-commits",
        )
    if able and one.get("position") and one["node"] and one["state"] != "Online" and not sure:
        raise Failed(
            87,
            f"The data on {node} would be promoted without a check that they reach the recorded position"
            f" ({_position(one['position'])}). Commits that they lack are then removed from all nodes. If you have"
            " restored a backup there, or accept the loss, add /yes.",
            "may-lose-commits",
        )
    session.change("Resource", "force_leader", name, node)
    return status(session, name, None)


def _position(position: Mapping[str, Any]) -> str:
    high, low = divmod(position["offset"], 1 << 32)
    return f"timeline {position['timeline']}, WAL position {high:X}/{low:X}"


def _loss(copies: Sequence[Mapping[str, Any]], able: Sequence[str], node: str) -> str:
    """How much that is by the last word of the leader, and whether another copy has more."""
    known = sorted((each for each in copies if each["until_ms"]), key=lambda each: -each["fitness"])
    chosen = next((each for each in known if each["node"].casefold() == node.casefold()), None)
    if chosen is None:
        return " How much that is, is not known."
    newest, best = known[0], next(each for each in known if each["node"] not in able)
    return (
        f" That is everything since {render.utc(chosen['until_ms'])} UTC: when the leader told it last,"
        f" {(newest['until_ms'] - chosen['until_ms']) / 1000:.0f} s"
        f" and {newest['fitness'] - chosen['fitness']:,} bytes."
    ) + (f" The copy on {best['node']} has more." if best["fitness"] > chosen["fitness"] else "")


def _transition(invocation: Invocation, session: Session, name: str) -> Screen:
    limit_s = common.limit_of(invocation, WAIT_S)
    wanted = "Online" if invocation.action.name == "online" else "Offline"
    if wanted == "Online":
        session.progress(f"Bringing resource '{name}' online...\n")
        session.change("Resource", "online", name)
    else:
        session.progress(f"Taking resource '{name}' offline...\n")
        session.change("Resource", "offline", name)

    return common.settled(session, f"resource {invocation.action.name}", name, lambda: _table(session, name), limit_s)


def _set_dependencies(session: Session, name: str, expression: str) -> Screen:
    try:
        sets = read_expression(expression)
    except ClusterError as error:
        raise Failed(87, error.message, error.code) from error
    wanted = {common.single(session.call("Resource", "status", one))["name"] for one in set().union(*sets)}
    present = {each["name"] for each in session.call("Resource", "dependencies", name)}
    steps = (("add_dependency", wanted - present), ("remove_dependency", present - wanted))
    changes = [("Resource", method, name, each) for method, some in steps for each in sorted(some)]
    if sets[1:] or _alternatives(session, name):
        changes.append(("Resource", "set_alternatives", name, expression))
    session.change_many(changes)
    return _dependencies(session, name)


def _alternatives(session: Session, name: str) -> str:
    return str(session.call("Resource", "status", name)[0].get("alternatives", ""))


def _dependencies(session: Session, name: str) -> Screen:
    providers = session.call("Resource", "dependencies", name)
    lines = [*_lines(providers), *(["", f"Enough: {either}"] if (either := _alternatives(session, name)) else [])]
    return Screen(text=render.titled(f"Listing dependencies for resource '{name}':", lines), data=providers)


def _owners(session: Session, name: str) -> Screen:
    owners = session.call("Resource", "owners", name)
    lines = render.owner_lines("Possible Owner Nodes", owners)
    return Screen(text=render.titled(f"Listing possible owners for resource '{name}':", lines), data=owners)


def _checkpoints(session: Session, name: str, *, secret: bool) -> Screen:
    found = session.call("Resource", "checkpoints", name, secret)
    lines = render.CHECKPOINTS.lines((each["path"], each["node"] or "-", each["bytes"]) for each in found)
    lines = [*lines, *(f"Warning: {each['problem']}." for each in found if each.get("problem"))]
    kind = "keys" if secret else "files and folders"
    return Screen(text=render.titled(f"Listing {kind} that follow resource '{name}':", lines), data=found)


def _table(session: Session, name: str | None, node: str | None = None) -> Screen:
    resources = session.call("Resource", "status", name, node)
    return Screen(text="\n".join(_lines(resources)), data=resources)


def _lines(resources: Iterable[Mapping[str, Any]]) -> list[str]:
    """The table: a row for each resource, and below one of a parallel group a row for each of its instances."""
    rows = [row for one in resources for row in (one, *one["instances"])]
    return render.RESOURCES.lines((row["name"], row["group"], row["node"], row["state"]) for row in rows)
