"""/prop, /priv and /secretfile of all objects."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from clussvc import api
from clussvc.api.support.owners import Owner
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.cluster_exe.spec import Invocation, Option
from cluster_cli.output import render

if TYPE_CHECKING:
    from clussvc.plugin.commands.secret_values import Values


def values_of(line: Invocation) -> Values:
    """Return the assignments of /prop and /priv, and the names of /secret."""
    from clussvc.plugin.commands import secret_values

    common, private = (
        option.assignments if (option := line.find(name)) else () for name in ("properties", "privproperties")
    )
    return secret_values.Values(common, private, [*filter(None, split_list(line.argument("secret") or ""))])


def run(session: Session, line: Invocation) -> Screen:
    """Show or change common or private properties."""
    option, values = line.action, values_of(line)
    private, node = option.name == "privproperties", line.argument("node")
    owner = Owner.of(line.object, line.name)
    if line.object == "netinterface":
        owner = Owner(line.object, (node, line.argument("network")))
    if values.secret and None in owner.names:
        raise UsageError(f"/secret and /secretfile need the name of one {line.object}.")
    if option.assignments or option.names or values.secret:
        reset = ((), option.names) if private else (option.names, ())
        return commands.properties.store(session, owner, values, *reset)
    rows = session.call(owner.properties(private=True)) if private else commands.properties.common_rows(session, owner)
    selection = _selection(session, line)
    if selection is not None:
        rows = [row for row in rows if row["object"] in selection]
    name = session.call(api.cluster.version())["cluster"] if line.object == "cluster" else line.subject
    if line.object == "resourcetype" and name and not private:
        name = rows[0]["object"]
    noun, subject = "private properties" if private else "properties", f"all {screen.KIND_NAMES[line.object]}s"
    if line.object == "netinterface":
        noun, subject = "properties", commands.network.describe_selection(node, line.argument("network"))
    title = f"Listing {noun} for '{name}':" if name else f"Listing {noun} for {subject}:"
    return Screen(text=render.titled(title, render.property_lines(line.object, rows, name)), data=rows)


def _selection(session: Session, line: Invocation) -> set[str] | None:
    """Return the names of the objects that /group, /type and /node select, or None if nothing is filtered."""
    group, type_, node = map(line.argument, ("group", "type", "node"))
    if line.object == "resource" and (group or type_ or node):
        return {row["name"] for row in commands.resource.selected(session, line.name, group, type_, node)}
    if line.object == "group" and node:
        return {row["name"] for row in session.call(api.group.status(line.name, node))}
    return None


def with_files_read(line: Invocation) -> Invocation:
    """Return the line as if the values of /secretfile had been typed, and marked with /secret."""
    from clussvc.plugin.commands import secret_values

    sources = split_list(line.argument("secretfile") or "")
    if line.has("quorumresource") and sources:
        name = sources[0].partition("=")[0].casefold()
        if sources[1:] or name not in ("path", "credential") or line.has(name):
            raise UsageError(
                "With /quorum, /secretfile:path=FILE takes the place of /path, and /secretfile:credential=FILE that of "
                "/credential."
            )
        return _with_option(line, Option(name=name, argument=secret_values.read_files(sources)[0].text))
    option = line.find("template") or line.find("privproperties") or Option(name="privproperties")
    if sources and option.names:
        raise UsageError("/secretfile cannot be combined with /usedefault.")
    read = secret_values.read_files(sources, (one.name for one in option.assignments))
    if option.name == "template":
        read = [replace(one, name=one.name.casefold()) for one in read]
    line = _with_option(line, replace(option, assignments=(*option.assignments, *read)))
    names = [*values_of(line).secret, *(one.name for one in read)]
    return _with_option(line, Option(name="secret", argument=",".join(names)))


def _with_option(line: Invocation, option: Option) -> Invocation:
    others = (other for other in line.options if other.name not in (option.name, "secretfile"))
    return replace(line, options=(*others, option))
