"""``cluster resource``: list, create, start, stop and configure resources."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from clussvc import api
from clussvc.api.arguments import Assigned
from clussvc.api.requests import Change
from clussvc.model.errors import ClusterError
from clussvc.model.resources.dependency_expression import parse_expression
from clussvc.model.resources.failures import FAILS_ALONE, root_cause
from cluster_cli import render
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Invocation, split_list
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session

WAIT_S = 10.0
"""How long /online and /offline wait without ``/wait``, as in cluster.exe."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    name = invocation.name or ""
    action = invocation.action
    node = invocation.argument("node")
    selected = None if action.name == "create" else _selected(invocation, session)
    if node and action.name in ("online", "offline", "fail"):
        name = session.call(api.resource.instance(name, node))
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
            session.change(api.resource.delete(name))
            return common.done("")
        case "rename":
            session.change(api.resource.rename(name, argument))
            return _table(session, argument)
        case "moveto":
            session.progress(f"Moving resource '{name}' to group '{argument}'...\n")
            return _move(session, name, argument)
        case "online" | "offline":
            return _transition(invocation, session, name)
        case "enable":
            return _enable(session, name)
        case "disable":
            return _disable(invocation, session, name)
        case "fail":
            session.progress(f"Failing resource '{name}'...\n")
            session.change(api.resource.fail(name))
            return _table(session, name)
        case "maintenance":
            return _set_maintenance(session, name, argument or "on")
        case "forceleader":
            return _force_primary(session, name, argument, confirmed=invocation.has("yes"))
        case "listdependencies":
            return _dependencies(session, name)
        case "adddependency" | "removedependency":
            return _change_dependency(session, name, argument, add=action.name == "adddependency")
        case "setdependency":
            return _set_dependencies(session, name, argument)
        case "restart":
            from cluster_cli.commands.lifecycle.restart import restart

            return common.with_outcome(*restart(invocation, session, name), _table(session, name))
        case "listowners":
            return _owners(session, name)
        case "addowner" | "removeowner":
            return _change_owner(session, name, argument, add=action.name == "addowner")
        case doing if doing.endswith("checkpoints"):
            return _change_checkpoints(session, name, doing, argument)
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster resource'.", "bad-argument")


def _selected(invocation: Invocation, session: Session) -> Sequence[Mapping[str, Any]] | None:
    """Return the status rows that /group, /type and /node select, or None if no filter applies.

    Raises CommandFailed if the named resource has a different group or type.
    """
    group, type_, node = map(invocation.argument, ("group", "type", "node"))
    if not (group or type_ or (node and invocation.action.name.endswith("properties"))):
        return None
    wanted = {
        "group": group and common.single(session.call(api.group.status(group)))["name"],
        "type": type_ and common.single(session.call(api.resource_type.types(type_)))["name"],
    }
    rows = session.call(api.resource.status(invocation.name, node))
    for key, value in wanted.items():
        if value and invocation.name and rows and rows[0].get(key) != value:
            problem = f"Resource '{rows[0]['name']}' has the {key} '{rows[0].get(key)}', not '{value}'"
            raise CommandFailed(87, f"{problem}. Nothing was done; correct /{key} or leave it out.", "bad-argument")
        rows = [row for row in rows if not value or row.get(key) == value]
    return rows


def _enable(session: Session, name: str) -> Screen:
    session.require_level_2_release()
    session.change(api.resource.enable(name))
    screen = _table(session, name)
    if not screen.data[0]["persistent"]:
        session.advise(
            f'It is still offline. Start it with its group: cluster group "{screen.data[0]["group"]}" /online'
        )
    return screen


def _disable(invocation: Invocation, session: Session, name: str) -> Screen:
    session.require_level_2_release()
    session.refuse_unconfirmed_risks()
    limit_s = common.wait_timeout(invocation, WAIT_S)
    session.progress(f"Disabling resource '{name}'...\n")
    session.change(api.resource.disable(name))
    return common.wait_and_show(session, "resource offline", name, lambda: _table(session, name), limit_s)


def _change_dependency(session: Session, name: str, provider: str, *, add: bool) -> Screen:
    _confirm_subnets(
        session, [(api.resource.add_dependency if add else api.resource.remove_dependency)(name, provider)]
    )
    if add:
        session.progress(f"Making resource '{name}' depend on resource '{provider}'...\n")
        session.change(api.resource.add_dependency(name, provider))
    else:
        session.progress(f"Removing the dependency of resource '{name}' on resource '{provider}'...\n")
        session.change(api.resource.remove_dependency(name, provider))
    return _dependencies(session, name)


def _confirm_subnets(session: Session, changes: Sequence[Change]) -> None:
    """Require a confirmation if these dependency changes take nodes away from a multi-subnet group."""
    if changes and not session.whatif:
        session.refuse_unconfirmed_risks()
        session.assess(changes, only="subnet-dependency")


def _change_owner(session: Session, name: str, node: str, *, add: bool) -> Screen:
    if add and node == "*":
        session.change(api.resource.set_all_owners(name))
    elif add and node.casefold() in map(str.casefold, session.call(api.resource.owners(name))):
        session.note(f"Node {node} is already a possible owner of '{name}'.")
    else:
        session.change((api.resource.add_owner if add else api.resource.remove_owner)(name, node))
    return _owners(session, name)


def _change_checkpoints(session: Session, name: str, doing: str, paths: str) -> Screen:
    secret = "crypto" in doing
    if doing.startswith(("add", "remove")):
        change = api.resource.add_checkpoints if doing.startswith("add") else api.resource.remove_checkpoints
        session.change(change(name, list(split_list(paths)), secret))
    return _checkpoints(session, name, secret=secret)


def status(
    session: Session, name: str | None, node: str | None, selected: Sequence[Mapping[str, Any]] | None = None
) -> Screen:
    """Show the status table, limited to the ``selected`` rows if they are given."""
    screen = (
        _table(session, name, node) if selected is None else Screen(text="\n".join(_lines(selected)), data=selected)
    )
    if disabled := [each["name"] for each in screen.data if each.get("disabled")]:
        session.note(f"Disabled: {', '.join(disabled)}.")
    for one in (row for shown in screen.data for row in shown["instances"] or (shown,)):
        if one["state"] == "Failed" and one["detail"]:
            session.note(f"Resource '{one['name']}' failed on {one['node']}: {root_cause(one['detail'])}.")
            if FAILS_ALONE in one["detail"]:
                session.note(f"Resource '{one['name']}' stays failed: {FAILS_ALONE}.")
        if failure := one.get("reload_failure"):
            session.note(f"Resource '{one['name']}' {failure}.")
        for warning in one.get("warnings", ()):
            session.note(f"Resource '{one['name']}' on {one['node']} warns: {warning.rstrip('.')}.")
        if one.get("maintenance"):
            session.note(
                f"Resource '{one['name']}' is in maintenance mode: its failures are ignored while it is online."
            )
        if in_sync := one.get("in_step"):
            session.note(f"In sync with '{one['name']}' and eligible for promotion: {', '.join(in_sync)}.")
        if name and (position := one.get("position")):
            session.note(f"A node is promoted only if its data has reached {_position(position)}.")
        if name and one.get("copies"):
            _note_replicas(session, one["copies"])
    subject = f"resource '{screen.data[0]['name']}'" if name and screen.data else "all available resources"
    where = f" on node '{node}'" if node else ""
    return Screen(text=render.titled(f"Listing status for {subject}{where}:", [screen.text]), data=screen.data)


def _note_replicas(session: Session, replicas: Sequence[Mapping[str, Any]]) -> None:
    """Add a note with each replica's last report. The text of a node that is down is outdated, and is left out."""
    down = {each["name"] for each in session.call(api.node.status()) if each["state"] == "Down"}
    for each in replicas:
        text = each["words"] or f"has the promotion score {each['fitness']}"
        if each["words"] and each["node"] in down:
            text = "does not report, because that node is down"
        session.note(f"The replica on {each['node']} {text}.")


def _create(invocation: Invocation, session: Session, name: str) -> Screen:
    group, type_ = invocation.argument("group"), invocation.argument("type")
    if not group or not type_:
        missing = "/group:GROUP" if not group else "/type:TYPE"
        raise CommandFailed(
            87, f"/create needs {missing}: cluster res NAME /create /group:GROUP /type:TYPE.", "bad-argument"
        )
    common_, private = invocation.find("properties"), invocation.find("privproperties")
    session.progress(f"Creating resource '{name}'...\n")
    session.change(
        api.resource.create(
            name,
            type_,
            group,
            invocation.has("separate"),
            list(common_.assignments) if common_ else [],
            list(private.assignments) if private else [],
        )
    )
    return _table(session, name)


def _move(session: Session, name: str, group: str) -> Screen:
    """Move a resource, and list it with those that its dependencies take along."""
    before = {one["name"]: one["group"] for one in session.call(api.resource.status())}
    session.change(api.resource.move(name, group))
    (named,) = session.call(api.resource.status(name))
    moved = (
        one for one in session.call(api.resource.status()) if before.get(one["name"], one["group"]) != one["group"]
    )
    rows = [named, *(one for one in moved if one["group"] == named["group"] and one["name"] != named["name"])]
    return Screen(text="\n".join(_lines(rows)), data=rows)


def _set_maintenance(session: Session, name: str, wanted: str) -> Screen:
    if wanted.casefold() not in ("on", "off"):
        raise CommandFailed(87, f"/maintenance takes 'on' or 'off', not '{wanted}'.", "bad-argument")
    value = str(int(wanted.casefold() == "on"))
    mode = [Assigned(name="MaintenanceMode", text=value, parts=(value,))]
    session.change(api.resource.set_properties(name, mode, []))
    return status(session, name, None)


def _force_primary(session: Session, name: str, node: str, *, confirmed: bool) -> Screen:
    """Force a promotion. If commits may be lost, refuse with an explanation unless ``confirmed`` (/yes) is set."""
    (one,) = session.call(api.resource.status(name))
    in_sync = one.get("in_step", [])
    awaited = [each for each in one.get("awaited", ()) if each.casefold() != node.casefold()]
    if awaited and not confirmed:
        raise CommandFailed(
            87,
            f"Quorum was forced, and {', '.join(awaited)} may have commits that {node} lacks. They are discarded if "
            f"{node} is promoted. Start the replicas on those nodes if you can. If not, add /yes.",
            "may-lose-commits",
        )
    if in_sync and node.casefold() not in (each.casefold() for each in in_sync) and not confirmed:
        raise CommandFailed(
            87,
            f"The replica on {node} was out of sync: promoting it permanently loses the commits made since it was "
            f"last in sync.{_describe_loss(one.get('copies', ()), in_sync, node)} Recorded as in sync: "
            f"{', '.join(in_sync)}. Use one of these if it has the right data. If not, add /yes.",
            "may-lose-commits",
        )
    if one.get("read_quorum") and one["state"] != "Online" and not confirmed:
        raise CommandFailed(
            87,
            f"Commits did not wait for every replica, so {node} may lack some, which are then lost. Start the replicas"
            f" on {one['read_quorum']} of {', '.join(in_sync)} if you can. If not, add /yes.",
            "may-lose-commits",
        )
    stale = any(each["node"].casefold() == node.casefold() and each["fitness"] < 0 for each in one.get("copies", ()))
    if stale and not in_sync and not confirmed:
        raise CommandFailed(
            87,
            f"The replica on {node} has a negative or missing promotion score, so its data may be stale, and "
            "promoting it loses whatever is missing. Bring back a node with current data if you can. If not, add "
            "/yes.",
            "may-lose-commits",
        )
    if in_sync and one.get("position") and one["node"] and one["state"] != "Online" and not confirmed:
        raise CommandFailed(
            87,
            f"The data on {node} would be promoted without a check that it has reached the recorded position "
            f"({_position(one['position'])}). Missing commits are then removed from all nodes. If you have restored a "
            "backup there, or accept the loss, add /yes.",
            "may-lose-commits",
        )
    session.change(api.resource.force_leader(name, node))
    screen = status(session, name, None)
    if not session.whatif and screen.data[0]["state"] != "Online":
        session.note(f"The replica on {node} was chosen, and is promoted as soon as '{one['name']}' starts there.")
    return screen


def _position(position: Mapping[str, Any]) -> str:
    high, low = divmod(position["offset"], 1 << 32)
    return f"timeline {position['timeline']}, WAL position {high:X}/{low:X}"


def _describe_loss(replicas: Sequence[Mapping[str, Any]], in_sync: Sequence[str], node: str) -> str:
    """Describe the data loss according to the primary's last report, and name a replica that has more data."""
    known = sorted((each for each in replicas if each["until_ms"]), key=lambda each: -each["fitness"])
    chosen = next((each for each in known if each["node"].casefold() == node.casefold()), None)
    if chosen is None:
        return " The amount is unknown."
    newest, best = known[0], next(each for each in known if each["node"] not in in_sync)
    return (
        f" That is everything since {render.utc(chosen['until_ms'])} UTC: at the primary's last report, "
        f"{(newest['until_ms'] - chosen['until_ms']) / 1000:.0f} s and {newest['fitness'] - chosen['fitness']:,} "
        "bytes."
    ) + (f" The replica on {best['node']} has more." if best["fitness"] > chosen["fitness"] else "")


def _transition(invocation: Invocation, session: Session, name: str) -> Screen:
    limit_s = common.wait_timeout(invocation, WAIT_S)
    wanted = "Online" if invocation.action.name == "online" else "Offline"
    if wanted == "Online":
        session.progress(f"Bringing resource '{name}' online...\n")
        session.change(api.resource.online(name))
    else:
        session.progress(f"Taking resource '{name}' offline...\n")
        session.change(api.resource.offline(name))

    return common.wait_and_show(
        session, f"resource {invocation.action.name}", name, lambda: _table(session, name), limit_s
    )


def _set_dependencies(session: Session, name: str, expression: str) -> Screen:
    try:
        sets = parse_expression(expression)
    except ClusterError as error:
        raise CommandFailed(87, error.message, error.code) from error
    wanted = {common.single(session.call(api.resource.status(one)))["name"] for one in set().union(*sets)}
    present = {each["name"] for each in session.call(api.resource.dependencies(name))}
    steps = ((api.resource.add_dependency, wanted - present), (api.resource.remove_dependency, present - wanted))
    changes = [change(name, each) for change, some in steps for each in sorted(some)]
    if sets[1:] or _alternatives(session, name):
        changes.append(api.resource.set_alternatives(name, expression))
    _confirm_subnets(session, changes)
    session.change_many(changes)
    return _dependencies(session, name)


def _alternatives(session: Session, name: str) -> str:
    return str(session.call(api.resource.status(name))[0].get("alternatives", ""))


def _dependencies(session: Session, name: str) -> Screen:
    providers = session.call(api.resource.dependencies(name))
    lines = [
        *_lines(providers),
        *(["", f"Dependency expression: {either}"] if (either := _alternatives(session, name)) else []),
    ]
    return Screen(text=render.titled(f"Listing dependencies for resource '{name}':", lines), data=providers)


def _owners(session: Session, name: str) -> Screen:
    owners = session.call(api.resource.owners(name))
    lines = render.owner_lines("Possible Owner Nodes", owners)
    return Screen(text=render.titled(f"Listing possible owners for resource '{name}':", lines), data=owners)


def _checkpoints(session: Session, name: str, *, secret: bool) -> Screen:
    found = session.call(api.resource.checkpoints(name, secret))
    lines = render.CHECKPOINTS.lines((each["path"], each["node"] or "-", each["bytes"]) for each in found)
    lines = [*lines, *(f"Warning: {each['problem']}." for each in found if each.get("problem"))]
    kind = "keys" if secret else "files and directories"
    return Screen(text=render.titled(f"Listing the checkpointed {kind} of resource '{name}':", lines), data=found)


def _table(session: Session, name: str | None, node: str | None = None) -> Screen:
    resources = session.call(api.resource.status(name, node))
    return Screen(text="\n".join(_lines(resources)), data=resources)


def _lines(resources: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the table: a row for each resource, followed by a row for each instance in a parallel group."""
    rows = [row for one in resources for row in (one, *one["instances"])]
    return render.RESOURCES.lines((row["name"], row["group"], row["node"], row["state"]) for row in rows)
