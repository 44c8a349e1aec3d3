"""``cluster group``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict
from typing import Any

from cluster_cli import render, secret_options
from cluster_cli.commands import common
from cluster_cli.render import Screen
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import Invocation, split_list

MOVE_WAIT_S = 20.0
ONLINE_WAIT_S = 10.0
"""How long a command waits without ``/wait`` (cluster.exe)."""
PLACED_WAIT_S = 2.0
"""How long /create waits for the new group's first owner."""


EVERY = "*"
"""Stands for all groups, with /online and /offline."""


def run(invocation: Invocation, session: Session) -> Screen:
    """Do what the command says."""
    name = invocation.name or ""
    action = invocation.action
    match action.name:
        case "status":
            return status(session, invocation.name, invocation.argument("node"))
        case "properties" | "privproperties":
            node = invocation.argument("node")
            only = session.call("Group", "status", invocation.name, node) if node else None
            return common.properties(invocation, session, "group", only=only)
        case "templates":
            return _templates()
        case "create":
            return _create(invocation, session, name)
        case "delete":
            session.progress(f"Deleting resource group '{name}'...")
            session.change("Group", "delete", name)
            return common.done("")
        case "rename":
            session.change("Group", "rename", name, action.argument)
            return status(session, action.argument, None)
        case "online" | "offline" if name == EVERY and not action.argument:
            return _all(invocation, session)
        case "moveto" | "online" | "offline":
            where = invocation.argument("from" if action.name == "moveto" else "node")
            return _transition(invocation, session, session.call("Group", "instance", name, where) if where else name)
        case "listowners":
            return _owners(session, name)
        case "setowners":
            session.change("Group", "set_owners", name, list(split_list(action.argument or "")))
            return _owners(session, name)
        case "hold":
            from cluster_cli.commands import upkeep

            return upkeep.hold(invocation, session)
        case "clearfailures":
            session.change("Group", "clear_failures", name)
            return status(session, name, None)
        case "explain":
            from cluster_cli.commands import insight

            return insight.explain(session, name)
    raise Failed(87, f"/{action.name} is not done by 'cluster group'.", "bad-argument")


def status(session: Session, name: str | None, node: str | None) -> Screen:
    """The status table."""
    groups = session.call("Group", "status", name, node)
    for warning in [text for group in groups for text in group.get("warnings", ())][:20]:
        session.remark(warning)
    lines = _lines(groups)
    whom = f"resource group '{groups[0]['name']}'" if name and groups else "all available resource groups"
    where = f" on node '{node}'" if node else ""
    return Screen(text=render.titled(f"Listing status for {whom}{where}:", lines), data=groups)


def _create(invocation: Invocation, session: Session, name: str) -> Screen:
    from cluster_cli import templates

    chosen, node = invocation.find("template"), invocation.argument("node")
    changes: list[Sequence[Any]] = [("Group", "create", name, node)]
    if chosen is not None:
        said = {one.name: one.text for one in chosen.assignments}
        secret = [each.casefold() for each in secret_options.secret_names(invocation)]
        if not all(said.get(each) for each in secret):
            raise Failed(
                87, f"With /template, /secret names values that were given: {', '.join(said)}.", "bad-argument"
            )
        made = templates.find(chosen.argument or "").resources_for(name, said)
        changes += secret_options.marked_by_value(made, [said[each] for each in secret])
    session.progress(f"Creating resource group '{name}'...\n")
    for kind, method in (("properties", "set_properties"), ("privproperties", "set_private")):
        option = invocation.find(kind)
        if option is not None and option.assignments:
            changes.append(("Group", method, name, common.sent(option.assignments), []))
    if chosen is not None:
        session.change_many(changes)
    else:
        for object_, method, *arguments in changes:
            session.change(object_, method, *arguments)

    # The coordinator gives it an owner in the next moment; without a node that is up it stays without one.
    common.outcome(session, "group move", name, PLACED_WAIT_S)
    beside = [each[2] for each in changes[1:] if each[:2] == ("Group", "create")]
    return _table(session, name) if chosen is None else _made(session, name, beside)


def _made(session: Session, name: str, beside: Sequence[str]) -> Screen:
    """The new group with what is in it, what nodes lack for it and for those beside it, and the way on."""
    group = _table(session, name)
    resources = [one for one in session.call("Resource", "status") if one["group"].casefold() == name.casefold()]
    rows = render.RESOURCES.lines((one["name"], one["group"], one["node"], one["state"]) for one in resources)
    found = session.call("Insight", "validate", [name, *beside]) if session.has_insight else []
    session.remark(f'Bring it online with: cluster group "{name}" /online. Check again with: cluster validate "{name}"')
    text = "\n".join([group.text, "", *rows, "", *(each["text"] for each in found)]).rstrip()
    return Screen(text=text, data=[{**group.data[0], "made": resources, "findings": found}])


def _templates() -> Screen:
    """What there is, with the values that each takes."""
    from cluster_cli import templates

    found = list(templates.every())
    lines = []
    for one in found:
        lines += ["", f"{one.name}: {one.description}"]
        for name, value in one.values.items():
            default = (
                "" if value.default is None else f" ({value.default} unless said)" if value.default else " (optional)"
            )
            if value.kind == "secret":
                default = " (made up unless said)"
            lines.append(f"  {name + '=':<12} {value.help}{default}")
    example = "cluster group NAME /create /template:TEMPLATE VALUE=... VALUE=..."
    data = [asdict(one) for one in found]
    return Screen(text="\n".join([f"Listing all templates, to be used so: {example}", *lines]), data=data)


def _owners(session: Session, name: str) -> Screen:
    owners = session.call("Group", "owners", name)
    lines = render.owner_lines("Preferred Owner Nodes", owners)
    return Screen(text=render.titled(f"Listing preferred owners for resource group '{name}':", lines), data=owners)


def _transition(invocation: Invocation, session: Session, name: str) -> Screen:
    action = invocation.action
    to = action.argument or None
    where = f" to node '{to}'" if to else ""
    match action.name:
        case "moveto":
            limit_s = common.limit_of(invocation, MOVE_WAIT_S)
            session.progress(f"Moving resource group '{name}'{where}...\n")
            session.change("Group", "move", name, to)
        case "online":
            limit_s = common.limit_of(invocation, ONLINE_WAIT_S)
            session.progress(f"Bringing resource group '{name}' online{f' on node {to!r}' if to else ''}...\n")
            session.change("Group", "online", name, to)
        case _:
            limit_s = common.limit_of(invocation, ONLINE_WAIT_S)
            session.progress(f"Taking resource group '{name}' offline...\n")
            session.change("Group", "offline", name)

    wanted = "move" if action.name == "moveto" else action.name
    return common.settled(session, f"group {wanted}", name, lambda: _table(session, name), limit_s)


def _all(invocation: Invocation, session: Session) -> Screen:
    """Every group with resources, or with /node every group and instance on that node, in as few steps as possible."""
    method, node = invocation.action.name, invocation.argument("node")
    groups = [group for group in session.call("Group", "status", None, node) if group["resources"]]
    wanted = [
        session.call("Group", "instance", group["name"], node) if node and group["instances"] else group["name"]
        for group in groups
    ]
    limit_s = common.limit_of(invocation, ONLINE_WAIT_S)
    verb = "Bringing" if method == "online" else "Taking"
    many = "" if len(wanted) == 1 else "s"
    session.progress(f"{verb} {len(wanted)} resource group{many} {method}...\n")
    session.change_many([("Group", method, name) for name in wanted])

    if not wanted:
        return status(session, None, node)
    return common.settled(session, f"group {method}", wanted, lambda: status(session, None, node), limit_s)


def _table(session: Session, name: str) -> Screen:
    groups = session.call("Group", "status", name)
    return Screen(text="\n".join(_lines(groups)), data=groups)


def _lines(groups: Iterable[Mapping[str, Any]]) -> list[str]:
    """The table: a row for each group, and below a parallel one a row for each of its instances."""
    rows = [row for group in groups for row in (group, *group["instances"])]
    return render.GROUPS.lines((row["name"], row["node"], row["state"]) for row in rows)
