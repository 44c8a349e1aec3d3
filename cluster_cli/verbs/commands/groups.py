"""``cluster group ...``"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

import click

from clussvc.api.arguments import Assigned
from clussvc.model.user_input import units
from cluster_cli.grammar.syntax import Option
from cluster_cli.render import Screen, printable
from cluster_cli.verbs import listing, properties, terminal
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import (
    GROUP,
    NODE,
    SETTING,
    TEMPLATE,
    TEXT,
    Subject,
    argument,
    explain_options,
    flag,
    option,
)

group: Final = Subject("group", "Create, start, stop, move and configure groups.")

_NAME: Final = argument("group", GROUP)


@group.query("list")
@listing.PATTERN
@listing.ALL
@option("--node", NODE, "Only the groups on this node.")
def list_(call: Call, pattern: str | None, all_: bool, node: str | None) -> Screen:
    """List groups.

    The built-in Cluster Group is left out while it is empty, unless a PATTERN matches it.
    """
    listed = listing.listed(call, "group", pattern, node=node).data
    found = [each for each in listed if pattern or each["name"] != "Cluster Group" or each["resources"]]
    return Screen(text=call.table("group", found), data=found)


@group.query("show")
@_NAME
def show(call: Call, group: str) -> Screen:
    """Show a group with its resources and problems."""
    from cluster_cli.verbs.commands import status

    return status.of_group(call, group)


group.add_command(show, "status")


@group.change("create")
@_NAME
@argument("settings", SETTING, required=False, many=True)
@option("--template", TEMPLATE, "Also create the resources of a whole service; see 'cluster template list'.")
@option("--node", NODE, "The group's first owner.")
@properties.SECRET_FILE
def create(
    call: Call,
    group: str,
    settings: Sequence[Assigned],
    template: str | None,
    node: str | None,
    secret_files: Sequence[str],
) -> Screen:
    """Create a group, which stays offline.

    NAME=VALUE sets a property of the group or a value of the template.
    """
    properties.refuse_repetitions(settings)
    values = [each for each in settings if template and not properties.is_common_name("group", each.name)]
    own = properties.converted([each for each in settings if each not in values], units.COMMON)
    folded = tuple(replace(each, name=each.name.casefold(), parts=(each.text,)) for each in values)
    screen = call.run(
        "group",
        group,
        create=True,
        template=Option(name="", argument=template, assignments=folded) if template else None,
        node=node,
        properties=Option(name="", assignments=own) if own else None,
        secretfile=joined(secret_files) or None,
    )
    if not template or call.dry_run:
        return screen
    (made,) = screen.data
    findings = [printable(each["text"]) for each in made["findings"]]
    return replace(screen, text="\n".join([call.table("resource", made["made"]), "", *findings]).rstrip())


@group.change("delete")
@_NAME
def delete(call: Call, group: str) -> Screen:
    """Delete a group with its resources.

    If any of them is running, this needs --force. Data on disks is kept.
    """
    return call.run("group", group, delete=True, withresources=True)


@group.change("rename")
@_NAME
@argument("new_name", TEXT)
def rename(call: Call, group: str, new_name: str) -> Screen:
    """Rename a group."""
    return call.run("group", group, rename=new_name)


@group.change("start")
@argument("group", GROUP, required=False)
@flag("--all", "Start all groups.", "all_")
@option("--node", NODE, "Only the instance of a parallel group on this node; with --all, only that node's groups.")
@option("--on", NODE, "Start the group on this node.")
def start(call: Call, group: str | None, all_: bool, node: str | None, on: str | None) -> Screen:
    """Bring a group online."""
    if on and all_:
        raise click.UsageError("--on cannot be combined with --all.")
    return call.run("group", _one_or_all(call, "online", group, all_), online=on or True, node=node)


@group.change("stop")
@argument("group", GROUP, required=False)
@flag("--all", "Stop all groups.", "all_")
@option("--node", NODE, "Only the instance of a parallel group on this node; with --all, only that node's groups.")
def stop(call: Call, group: str | None, all_: bool, node: str | None) -> Screen:
    """Take a group offline. It stays offline until it is started."""
    return call.run("group", _one_or_all(call, "offline", group, all_), offline=True, node=node)


@group.change("restart")
@_NAME
@option("--node", NODE, "Only the instance of a parallel group on this node.")
def restart(call: Call, group: str, node: str | None) -> Screen:
    """Stop a group's resources and start them again on the same node.

    The instances of a parallel group restart one at a time.
    """
    call.watch("group online", group)
    return call.run("group", group, restart=True, node=node)


def _one_or_all(call: Call, operation: str, name: str | None, all_: bool) -> str:
    if all_ == bool(name):
        raise click.UsageError("Give either a GROUP or --all.")
    if name:
        call.watch(f"group {operation}", name)
    return name or "*"


@group.change("move")
@_NAME
@argument("node", NODE, required=False)
@option("--from", NODE, "Move the instance of a parallel group that is on this node.", "source")
def move(call: Call, group: str, node: str | None, source: str | None) -> Screen:
    """Move a group to a node, or to the best available one."""
    call.watch("group move", group)
    return call.run("group", group, moveto=node or True, from_=source)


properties.add_commands(group, "group", GROUP)


@group.change("add-dependency")
@_NAME
@argument("provider", GROUP)
@flag("--local", "The group runs on the provider's node.")
@flag("--soft", "Only a preference: the group also runs without the provider.")
def add_dependency(call: Call, group: str, provider: str, local: bool, soft: bool) -> Screen:
    """Make a group depend on another group.

    It starts after the provider, and stops before the provider stops or moves.
    """
    return _dependencies(call, group, call.run("group", group, adddependency=provider, local=local, soft=soft))


@group.change("remove-dependency")
@_NAME
@argument("provider", GROUP)
def remove_dependency(call: Call, group: str, provider: str) -> Screen:
    """Remove a group's dependencies on another group."""
    return _dependencies(call, group, call.run("group", group, removedependency=provider))


@group.query("dependencies")
@_NAME
def dependencies(call: Call, group: str) -> Screen:
    """List a group's providers and dependents."""
    return _dependencies(call, group, call.run("group", group, listdependencies=True))


def _dependencies(call: Call, name: str, screen: Screen) -> Screen:
    from cluster_cli.commands.placement import group_dependencies

    if call.dry_run:
        return screen
    if not (rows := group_dependencies.rows(screen.data)):
        return replace(screen, text=terminal.cell(f"Group '{name}' has no providers and no dependents."))
    lines = terminal.table(("RELATION", "GROUP", "KIND", "NODE", "STATE"), rows, call.paint)
    return replace(screen, text="\n".join(lines))


@group.change("set-owners")
@_NAME
@argument("node", NODE, required=False, many=True)
@flag("--none", "Clear the list.")
def set_owners(call: Call, group: str, node: Sequence[str], none: bool) -> Screen:
    """Set the preferred owners, most preferred first."""
    if none == bool(node):
        raise click.UsageError("Give either nodes or --none.")
    return call.names(call.run("group", group, setowners=joined(node)), "Preferred owners")


@group.change("clear-failures")
@_NAME
def clear_failures(call: Call, group: str) -> Screen:
    """Reset the fail counts, and retry what has failed."""
    return call.run("group", group, clearfailures=True)


@group.query("explain")
@_NAME
@explain_options
@option("--node", NODE, "Explain why it is not on that node.")
def explain(call: Call, group: str, **options: str | bool | None) -> Screen:
    """Explain a group's state and why it is on its node."""
    return call.run("explain", "group", group, **options)
