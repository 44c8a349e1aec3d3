"""``cluster resource ...``"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import click

from clussvc import api
from clussvc.api.arguments import Assigned
from clussvc.model.aliases import display_name
from cluster_cli.render import Screen
from cluster_cli.verbs import listing, properties, tables
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import (
    FILE,
    GROUP,
    NODE,
    RESOURCE,
    SETTING,
    TEXT,
    TYPE,
    Subject,
    argument,
    explain_options,
    flag,
    option,
)

resource: Final = Subject("resource", "Create, start, stop and configure resources.")

_NAME: Final = argument("resource", RESOURCE)
_INSTANCE: Final = option("--node", NODE, "In a parallel group: only the instance on this node.")
_ENCRYPTED: Final = flag("--encrypted", "The files are keys, which are stored encrypted.")


@resource.query("list")
@listing.PATTERN
@listing.ALL
@option("--group", GROUP, "Only the resources of this group.")
@option("--type", TYPE, "Only the resources of this type.", "type_")
@option("--node", NODE, "Only the resources on this node.")
def list_(
    call: Call, pattern: str | None, all_: bool, group: str | None, type_: str | None, node: str | None
) -> Screen:
    """List resources."""
    return listing.listed(call, "resource", pattern, group=group, type=type_, node=node)


@resource.query("show")
@_NAME
def show(call: Call, resource: str) -> Screen:
    """Show a resource with its dependencies, owners and settings."""
    (one,) = call.run("resource", resource).data
    providers = [each["name"] for each in call.session.call(api.resource.dependencies(resource))]
    owners = call.session.call(api.resource.owners(resource))
    private = [row for row in properties.Properties(call, "resource", resource).rows() if row["private"]]
    lines = tables.facts(
        [
            ("Resource", one["name"]),
            ("State", one["state"]),
            ("Enabled", "no" if one.get("disabled") else ""),
            ("Node", one["node"] or [each["node"] for each in one["instances"]]),
            ("Group", one["group"]),
            ("Type", display_name(one["type"])),
            ("Depends on", one.get("alternatives") or providers),
            ("Possible owners", owners),
            ("Restart pending for", one.get("restart_pending") or ""),
        ],
        call.paint,
    )
    settings = [f"  {tables.text(row['name'])}={tables.text(row['text'])}" for row in private]
    data = {**one, "depends_on": providers, "possible_owners": owners, "private": private}
    return Screen(text="\n".join([*lines, *(["", "Private properties:", *settings] if settings else [])]), data=data)


resource.add_command(show, "status")


@resource.change("create")
@_NAME
@argument("settings", SETTING, required=False, many=True)
@option("--group", GROUP, "The group that it belongs to.", required=True)
@option("--type", TYPE, "Its type; see 'cluster type list --all'.", "type_", required=True)
@properties.SECRET_FILE
def create(
    call: Call, resource: str, settings: Sequence[Assigned], group: str, type_: str, secret_files: Sequence[str]
) -> Screen:
    """Create a resource, which stays offline."""
    values = properties.of_new_object("resource", settings, lambda: properties.quantities_of_type(call, type_))
    return call.run(
        "resource", resource, create=True, group=group, type=type_, secretfile=joined(secret_files) or None, **values
    )


@resource.change("delete")
@_NAME
def delete(call: Call, resource: str) -> Screen:
    """Delete a resource. One that is running needs --force."""
    return call.done(call.run("resource", resource, delete=True), lambda: f"Deleted resource '{resource}'.")


@resource.change("rename")
@_NAME
@argument("new_name", TEXT)
def rename(call: Call, resource: str, new_name: str) -> Screen:
    """Rename a resource."""
    return call.run("resource", resource, rename=new_name)


@resource.change("start")
@_NAME
@_INSTANCE
def start(call: Call, resource: str, node: str | None) -> Screen:
    """Bring a resource online, after its dependencies."""
    call.watch("resource online", resource)
    return call.run("resource", resource, online=True, node=node)


@resource.change("stop")
@_NAME
@_INSTANCE
def stop(call: Call, resource: str, node: str | None) -> Screen:
    """Take a resource offline, after its dependents."""
    call.watch("resource offline", resource)
    return call.run("resource", resource, offline=True, node=node)


@resource.change("disable")
@_NAME
def disable(call: Call, resource: str) -> Screen:
    """Stop a resource and its dependents, and skip them when the group starts."""
    call.watch("resource offline", resource)
    return call.run("resource", resource, disable=True)


@resource.change("enable")
@_NAME
def enable(call: Call, resource: str) -> Screen:
    """Allow a disabled resource to start again. This does not start it."""
    return call.run("resource", resource, enable=True)


@resource.change("restart")
@_NAME
@_INSTANCE
def restart(call: Call, resource: str, node: str | None) -> Screen:
    """Stop a resource and its dependents, and start them again."""
    call.watch("resource online", resource)
    return call.run("resource", resource, restart=True, node=node)


@resource.change("move")
@_NAME
@argument("group", GROUP)
def move(call: Call, resource: str, group: str) -> Screen:
    """Move a resource to another group.

    All resources that are tied to it by dependencies move with it. To change the node, use 'cluster group move'.
    """
    return call.run("resource", resource, moveto=group)


properties.add_commands(resource, "resource", RESOURCE)


@resource.change("add-dependency")
@_NAME
@argument("provider", RESOURCE)
def add_dependency(call: Call, resource: str, provider: str) -> Screen:
    """Make a resource depend on another."""
    return call.names(call.run("resource", resource, adddependency=provider), "Depends on")


@resource.change("remove-dependency")
@_NAME
@argument("provider", RESOURCE)
def remove_dependency(call: Call, resource: str, provider: str) -> Screen:
    """Remove a dependency."""
    return call.names(call.run("resource", resource, removedependency=provider), "Depends on")


@resource.change("set-dependencies")
@_NAME
@argument("expression", TEXT)
def set_dependencies(call: Call, resource: str, expression: str) -> Screen:
    """Replace all dependencies with an expression.

    An example is '[Disk] and ([Address 1] or [Address 2])'.
    """
    return call.names(call.run("resource", resource, setdependency=expression), "Depends on")


@resource.change("add-owner")
@_NAME
@argument("node", NODE, required=False)
@flag("--all", "Allow all nodes, including future ones.", "all_")
def add_owner(call: Call, resource: str, node: str | None, all_: bool) -> Screen:
    """Add a possible owner."""
    if all_ == bool(node):
        raise click.UsageError("Give either a NODE or --all.")
    return call.names(call.run("resource", resource, addowner=node or "*"), "Possible owners")


@resource.change("remove-owner")
@_NAME
@argument("node", NODE)
def remove_owner(call: Call, resource: str, node: str) -> Screen:
    """Remove a possible owner."""
    return call.names(call.run("resource", resource, removeowner=node), "Possible owners")


@resource.query("checkpoints")
@_NAME
@_ENCRYPTED
def checkpoints(call: Call, resource: str, encrypted: bool) -> Screen:
    """List the files that follow a resource to the next node."""
    return call.run("resource", resource, **{f"{'crypto' * encrypted}checkpoints": True})


@resource.change("add-checkpoint")
@_NAME
@argument("path", FILE, many=True)
@_ENCRYPTED
def add_checkpoint(call: Call, resource: str, path: Sequence[str], encrypted: bool) -> Screen:
    """Make files or directories follow a resource to the next node."""
    return call.run("resource", resource, **{f"add{'crypto' * encrypted}checkpoints": joined(path)})


@resource.change("remove-checkpoint")
@_NAME
@argument("path", FILE, many=True)
@_ENCRYPTED
def remove_checkpoint(call: Call, resource: str, path: Sequence[str], encrypted: bool) -> Screen:
    """Remove checkpoints."""
    return call.run("resource", resource, **{f"remove{'crypto' * encrypted}checkpoints": joined(path)})


@resource.change("fail")
@_NAME
@_INSTANCE
def fail(call: Call, resource: str, node: str | None) -> Screen:
    """Mark a resource as failed, to test its restart policy."""
    return call.run("resource", resource, fail=True, node=node)


@resource.change("promote")
@_NAME
@argument("node", NODE)
def promote(call: Call, resource: str, node: str) -> Screen:
    """Promote the replica on a node when none is in sync.

    If commits may be lost, this needs --force. For a planned switchover, use 'cluster group move'.
    """
    return call.run("resource", resource, forceleader=node, yes=call.force)


@resource.query("explain")
@_NAME
@explain_options
@option("--node", NODE, "Explain why it is not on that node.")
def explain(call: Call, resource: str, **options: str | bool | None) -> Screen:
    """Explain a resource's state."""
    return call.run("explain", "resource", resource, **options)
