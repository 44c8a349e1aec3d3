"""``cluster group``: list, create, move, start and stop resource groups."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict
from typing import Any

from clussvc import api
from clussvc.api.requests import Change
from cluster_cli import render, secret_options
from cluster_cli.commands import common, moving
from cluster_cli.grammar.syntax import Invocation, split_list
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session, WaitState

MOVE_WAIT_S = 20.0
ONLINE_WAIT_S = 10.0
"""How long a command waits without ``/wait``, as in cluster.exe."""
PLACED_WAIT_S = 2.0
"""How long /create waits for the new group's first owner."""


ALL_GROUPS = "*"
"""Stands for all groups with /online and /offline."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Run the command."""
    name = invocation.name or ""
    action = invocation.action
    match action.name:
        case "status":
            return status(session, invocation.name, invocation.argument("node"))
        case "properties" | "privproperties":
            node = invocation.argument("node")
            only = session.call(api.group.status(invocation.name, node)) if node else None
            return common.properties(invocation, session, "group", only=only)
        case "templates":
            return _templates()
        case "create":
            return _create(invocation, session, name)
        case "delete" if invocation.has("withresources"):
            from cluster_cli.commands.lifecycle.deletion import delete_with_resources

            return delete_with_resources(session, name)
        case "delete":
            session.progress(f"Deleting resource group '{name}'...")
            session.change(api.group.delete(name))
            return common.done("")
        case "rename":
            session.change(api.group.rename(name, action.argument or ""))
            return status(session, action.argument, None)
        case "online" | "offline" if name == ALL_GROUPS and not (action.name == "online" and action.argument):
            return _all(invocation, session)
        case "offline" if action.argument:
            return _transition(invocation, session, _group_on(session, name, _only_node(invocation) or ""))
        case "moveto" | "online" | "offline":
            where = invocation.argument("from" if action.name == "moveto" else "node")
            return _transition(invocation, session, session.call(api.group.instance(name, where)) if where else name)
        case "restart":
            from cluster_cli.commands.lifecycle.restart import restart

            return common.with_outcome(*restart(invocation, session, name), _table(session, name))
        case "adddependency" | "removedependency" | "listdependencies":
            from cluster_cli.commands.placement import group_dependencies

            return group_dependencies.run(invocation, session, name)
        case "listowners":
            return _owners(session, name)
        case "setowners":
            session.change(api.group.set_owners(name, list(split_list(action.argument or ""))))
            return _owners(session, name)
        case "hold":
            from cluster_cli.commands import maintenance

            return maintenance.hold(invocation, session)
        case "clearfailures":
            session.change(api.group.clear_failures(name))
            return status(session, name, None)
        case "explain":
            from cluster_cli.commands import insight

            return insight.explain(session, name)
    raise CommandFailed(87, f"/{action.name} is not supported by 'cluster group'.", "bad-argument")


def status(session: Session, name: str | None, node: str | None) -> Screen:
    """Show the status table."""
    groups = session.call(api.group.status(name, node))
    for warning in [text for group in groups for text in group.get("warnings", ())][:20]:
        session.note(warning)
    for each in [each for group in groups for each in group.get("problems", ()) if each["health"] == "failed"][:20]:
        session.note(f"{each['summary']}: {each['cause']}.")
    lines = _lines(groups)
    subject = f"resource group '{groups[0]['name']}'" if name and groups else "all available resource groups"
    where = f" on node '{node}'" if node else ""
    return Screen(text=render.titled(f"Listing status for {subject}{where}:", lines), data=groups)


def _create(invocation: Invocation, session: Session, name: str) -> Screen:
    from cluster_cli import templates
    from cluster_cli.commands.mirror.creation import in_place_of_disk

    chosen, node = invocation.find("template"), invocation.argument("node")
    changes: list[Change] = [api.group.create(name, node)]
    if chosen is not None:
        values = {one.name: one.text for one in chosen.assignments}
        secret = [each.casefold() for each in secret_options.secret_names(invocation)]
        if not all(values.get(each) for each in secret):
            raise CommandFailed(
                87, f"With /template, /secret must name values that were given: {', '.join(values)}.", "bad-argument"
            )
        template = templates.find(chosen.argument or "")
        resources = template.resources_for(name, values, level=session.call(api.cluster.version()).get("level", 0))
        if any(each.shared for each in template.groups):
            template.check_shared_groups(name, values, [each["name"] for each in session.call(api.group.status())])
        _require_level_for_subnets(session, resources)
        if "log" not in values:
            resources = [_for_level(session, each) for each in resources]
        resources = in_place_of_disk(session, resources, values)
        changes += secret_options.marked_by_value(resources, [values[each] for each in secret])
    session.progress(f"Creating resource group '{name}'...\n")
    for kind, setter in (("properties", api.group.set_properties), ("privproperties", api.group.set_private)):
        option = invocation.find(kind)
        if option is not None and option.assignments:
            changes.append(setter(name, list(option.assignments), []))
    if chosen is not None:
        session.change_many(changes)
    else:
        for change in changes:
            session.change(change)

    # The coordinator assigns an owner shortly. If no node is up, the group stays without one.
    common.wait_for_outcome(session, "group move", name, PLACED_WAIT_S)
    other_groups = [each.argument("name") for each in changes[1:] if each.is_a(api.group.create)]
    return _table(session, name) if chosen is None else _created_screen(session, name, other_groups)


def _require_level_for_subnets(session: Session, changes: Sequence[Change]) -> None:
    """Refuse several addresses, or none, while the cluster may have nodes that cannot run such a group."""
    from clussvc.model.resources.resource_type import NODE_ADDRESS

    several = any(each.is_a(api.resource.set_alternatives) for each in changes)
    none = any(each.is_a(api.resource.create) and each.argument("type") == NODE_ADDRESS for each in changes)
    if (several or none) and session.call(api.cluster.version()).get("level", 0) < 2:
        problem = f"A group with {'several addresses' if several else 'no address'} needs functional level 2."
        raise CommandFailed(87, f"{problem} Give one address, or first run 'cluster /upgrade'.", "bad-argument")


def _for_level(session: Session, change: Change) -> Change:
    """Leave out the default LogFile of a PostgreSQL server while the cluster may have nodes that do not know it."""
    if not change.is_a(api.resource.create) or not change.argument("type").startswith("PostgreSQL"):
        return change
    if session.call(api.cluster.version()).get("level", 0) >= 2:
        return change
    return change.replacing("private", [each for each in change.argument("private") if each.name != "LogFile"])


def _created_screen(session: Session, name: str, other_groups: Sequence[str]) -> Screen:
    """Show a group created from a template: its resources, the validation findings, and the next step."""
    group = _table(session, name)
    resources = [one for one in session.call(api.resource.status()) if one["group"].casefold() == name.casefold()]
    rows = render.RESOURCES.lines((one["name"], one["group"], one["node"], one["state"]) for one in resources)
    found = session.call(api.insight.validate([name, *other_groups])) if session.has_insight else []
    start, check = f'cluster group "{name}" /online', f'cluster validate "{name}"'
    if any(each["level"] == "fail" for each in found):
        session.advise(f"Fix the problems above, and check again with: {check}. Then bring it online with: {start}")
    else:
        session.advise(f"Bring it online with: {start}. Check again with: {check}")
    text = "\n".join([group.text, "", *rows, "", *(each["text"] for each in found)]).rstrip()
    return Screen(text=text, data=[{**group.data[0], "made": resources, "findings": found}])


def _templates() -> Screen:
    """List the templates with the values that each takes."""
    from cluster_cli import templates

    found = list(templates.all_templates())
    lines = []
    for one in found:
        if one.replaced_by:
            lines += ["", f"{one.name}: Replaced by {one.replaced_by}, which takes the same values."]
            continue
        lines += ["", f"{one.name}: {one.description}"]
        for name, value in one.values.items():
            default = (
                "" if value.default is None else f" (default: {value.default})" if value.default else " (optional)"
            )
            if value.kind == "secret":
                default = " (default: generated)"
            lines.append(f"  {name + '=':<12} {value.help}{default}")
    example = "cluster group NAME /create /template:TEMPLATE VALUE=... VALUE=..."
    data = [asdict(one) for one in found]
    return Screen(text="\n".join([f"Listing all templates. Usage: {example}", *lines]), data=data)


def _owners(session: Session, name: str) -> Screen:
    owners = session.call(api.group.owners(name))
    lines = render.owner_lines("Preferred Owner Nodes", owners)
    return Screen(text=render.titled(f"Listing preferred owners for resource group '{name}':", lines), data=owners)


def _only_node(invocation: Invocation) -> str | None:
    """Return the node to which ``/offline:NODE`` or ``/node:NODE`` limits the command."""
    named, node = invocation.action.argument, invocation.argument("node")
    if named and node and named.casefold() != node.casefold():
        raise CommandFailed(87, f"/offline:{named} and /node:{node} name different nodes; give one.", "bad-argument")
    return named or node


def _group_on(session: Session, name: str, node: str) -> str:
    """Return the name of the group, or of its instance, on the node. Raises CommandFailed if it is elsewhere."""
    group = common.single(session.call(api.group.status(name)))
    if group["instances"]:
        return str(session.call(api.group.instance(name, node)))
    if not session.call(api.group.status(name, node)):
        problem = f"Group '{group['name']}' is on {group['node']}, not on {node}; nothing was done"
        raise CommandFailed(5015, f"{problem}. Use /offline without a node to stop it there.", "not-owner")
    return name


def _transition(invocation: Invocation, session: Session, name: str) -> Screen:
    action = invocation.action
    to = action.argument or None
    source = None
    where = f" to node '{to}'" if to else ""
    match action.name:
        case "moveto":
            limit_s = common.wait_timeout(invocation, MOVE_WAIT_S)
            session.progress(f"Moving resource group '{name}'{where}...\n")
            if to is None and invocation.has("wait"):
                source = common.single(session.call(api.group.status(name)))["node"]
            session.change(api.group.move(name, to or moving.ready_target(session, name)))
        case "online":
            limit_s = common.wait_timeout(invocation, ONLINE_WAIT_S)
            session.progress(f"Bringing resource group '{name}' online{f' on node {to!r}' if to else ''}...\n")
            session.change(api.group.online(name, to))
        case _:
            limit_s = common.wait_timeout(invocation, ONLINE_WAIT_S)
            session.progress(f"Taking resource group '{name}' offline...\n")
            session.change(api.group.offline(name))

    if invocation.has("wait") and (action.name == "moveto" or (action.name == "online" and to)):
        return _wait_until_online(session, name, limit_s, target=to, source=source)
    wanted = "move" if action.name == "moveto" else action.name
    return common.wait_and_show(session, f"group {wanted}", name, lambda: _table(session, name), limit_s)


def _wait_until_online(
    session: Session, name: str, limit_s: float | None, *, target: str | None, source: str | None
) -> Screen:
    """Wait for a start or a move. It has failed if the group ends on another node than ``target``, or on ``source``."""
    progress, reason = moving.wait_until_online(session, [name], limit_s)
    screen = _table(session, name)
    if progress is WaitState.DONE and not screen.data[0]["instances"]:
        node = common.single(session.call(api.node.status(target)))["name"] if target else None
        reason = moving.misplaced(screen.data[0], target=node, source=source)
        progress = WaitState.FAILED if reason else progress
    return common.with_outcome(progress, reason, screen)


def _all(invocation: Invocation, session: Session) -> Screen:
    """Start or stop all non-empty groups, or with /node those on that node, in as few log entries as possible."""
    method, node = invocation.action.name, _only_node(invocation)
    groups = [group for group in session.call(api.group.status(None, node)) if group["resources"]]
    wanted = [
        session.call(api.group.instance(group["name"], node)) if node and group["instances"] else group["name"]
        for group in groups
    ]
    limit_s = common.wait_timeout(invocation, ONLINE_WAIT_S)
    verb = "Bringing" if method == "online" else "Taking"
    many = "" if len(wanted) == 1 else "s"
    session.progress(f"{verb} {len(wanted)} resource group{many} {method}...\n")
    session.change_many([(api.group.online if method == "online" else api.group.offline)(name) for name in wanted])

    if not wanted:
        return status(session, None, node)
    return common.wait_and_show(session, f"group {method}", wanted, lambda: status(session, None, node), limit_s)


def _table(session: Session, name: str) -> Screen:
    groups = session.call(api.group.status(name))
    return Screen(text="\n".join(_lines(groups)), data=groups)


def _lines(groups: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return the table: a row for each group, followed by a row for each instance of a parallel group."""
    rows = [row for group in groups for row in (group, *group["instances"])]
    return render.GROUPS.lines((row["name"], row["node"], row["state"]) for row in rows)
