"""``cluster group``: list, create, move, start and stop resource groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.support.arguments import LIST_FORMAT, Assigned
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import operations, outcomes
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import GROUP, NODE, TEMPLATE, TEXT
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError, WaitState
from cluster_cli import commands
from cluster_cli.commands import common, properties
from cluster_cli.commands.services import moving
from cluster_cli.output import tables

MOVE_WAIT_S: Final = 20.0
ONLINE_WAIT_S: Final = 10.0
"""How long a command waits by default, as in cluster.exe."""

_NAME: Final = argument("group", GROUP)
_INSTANCE: Final = option(
    "--node", NODE, "Only the instance of a parallel group on this node; with --all, only that node's groups."
)


@query("group list")
@common.LIST_PARAMETERS
@option("--node", NODE, "Only the groups on this node.")
def list_(session: Session, pattern: str | None, node: str | None) -> Screen:
    """List groups.

    The built-in Cluster Group is left out while it is empty, unless a PATTERN matches it.
    """
    groups = status(session, None, node).data
    shown = [group for group in groups if pattern or group["name"] != "Cluster Group" or group["resources"]]
    return common.matching(session, "group", shown, pattern)


def status(session: Session, name: str | None, node: str | None = None) -> Screen:
    """Show the status table, with notes on warnings and failures."""
    groups = session.call(api.group.status(name, node))
    for warning in [text for group in groups for text in group.get("warnings", ())][:20]:
        session.note(warning)
    problems = (problem for group in groups for problem in group.get("problems", ()))
    for problem in [problem for problem in problems if problem["health"] == "failed"][:20]:
        session.note(f"{problem['summary']}: {problem['cause']}.")
    subject = f"resource group '{groups[0]['name']}'" if name and groups else "all available resource groups"
    where = f" on node '{node}'" if node else ""
    return tables.screen(session, "group", groups, f"Listing status for {subject}{where}:")


@query("group show")
@_NAME
def show(session: Session, group: str) -> Screen:
    """Show a group with its resources and problems."""
    from cluster_cli.commands.diagnosis.status import of_group

    return of_group(session, group)


@query("group logs", needs=api.resource.logs)
@argument("group", GROUP)
@common.LOG_PARAMETERS
def logs(
    session: Session,
    group: str,
    follow: bool,
    since_ms: int | None,
    until_ms: int | None,
    text: str | None,
    lines: int | None,
    node: str | None,
) -> Screen:
    """Show the output of a group's resources from all nodes, merged by time."""
    from cluster_cli.commands.diagnosis import resource_logs

    wanted = resource_logs.OutputFilter(group, node, since_ms or 0, until_ms or 0, text or "", group=True)
    return resource_logs.show(session, wanted, follow, lines)


@change("group create")
@_NAME
@properties.SETTINGS
@option("--template", TEMPLATE, "Also create the resources of a whole service; see 'cluster template list'.")
@option("--node", NODE, "The group's first owner.")
@flag("--start", "With --template: also start the group, unless it fails validation.")
@properties.SECRETS
def create(
    session: Session,
    group: str,
    settings: Sequence[Assigned],
    template: str | None = None,
    node: str | None = None,
    start: bool = False,
    secret: Sequence[str] = (),
    secret_files: Sequence[str] = (),
) -> Screen:
    """Create a group, which stays offline unless --start is given.

    NAME=VALUE sets a property of the group or a value of the template.
    """
    from cluster_cli.commands.services import group_creation

    values = properties.of_new_object("group", settings, secret, secret_files)
    if template:
        given = {one.name.casefold(): one.text for one in values.private}
        lists = [one for one in values.private if one.format == LIST_FORMAT]
        values = values._replace(private=())
        return group_creation.from_template(session, group, node, values, template, given, start=start, lists=lists)
    if start:
        raise UsageError("--start needs --template, because an empty group has nothing to start.")
    # Without a template, an unknown name counts as a common property, so that the service refuses a typing mistake.
    unknown = [one for one in values.private if one.name not in values.secret]
    secrets = [one for one in values.private if one.name in values.secret]
    return group_creation.empty(
        session, group, node, values._replace(common=[*values.common, *unknown], private=secrets)
    )


@change("group delete")
@_NAME
def delete(session: Session, group: str) -> Screen:
    """Delete a group with its resources.

    If any of them is running, this needs --force. Data on disks is kept.
    """
    from clussvc.api.engine.deletion_order import dependents_first, require_no_dependents

    row = outcomes.single(session.call(api.group.status(group)))
    name = row["name"]
    require_no_dependents(session.cluster, name)
    resources = dependents_first(session.cluster, name)
    in_two_steps = bool(resources and row["instances"])
    changes = [api.resource.delete(resource) for resource in resources]
    changes += [] if in_two_steps else [api.group.delete(name)]
    replicas = session.call(api.group.health(name))["replica_group"]
    session.progress(f"Deleting resource group '{name}'...")
    if in_two_steps and not session.whatif:
        session.guard_previous_release(api.cluster.change_many(changes))
        operations.complete(session, api.group.delete_with_resources(name))
    else:
        session.change_many(changes)
    if replicas:
        session.note(f"The replicas remain until you also delete group '{replicas}'.")
    if in_two_steps and session.whatif:
        session.note(f"Group '{name}' itself would be deleted once its instances have stopped.")
    members = f" with its resources: {', '.join(resources)}" if resources else ""
    return Screen(text=f"Deleted group '{name}'{members}.", data={"group": name, "resources": resources})


def delete_empty(session: Session, group: str) -> Screen:
    """Delete a group that has no resources."""
    session.progress(f"Deleting resource group '{group}'...")
    session.change(api.group.delete(group))
    return outcomes.done("")


@change("group rename")
@_NAME
@argument("new_name", TEXT)
def rename(session: Session, group: str, new_name: str) -> Screen:
    """Rename a group."""
    session.change(api.group.rename(group, new_name))
    return status(session, new_name)


@change("group start", needs=api.group.online)
@argument("group", GROUP, required=False)
@flag("--all", "Start all groups.", "all_")
@_INSTANCE
@option("--on", NODE, "Start the group on this node.")
def start(session: Session, group: str | None, all_: bool, node: str | None, on: str | None) -> Screen:
    """Bring a group online."""
    if on and all_:
        raise UsageError("--on cannot be combined with --all.")
    name = _one_or_all(group, all_)
    if name is None and not on:
        return _all(session, "online", node)
    name = common.instance(session, "group", name or "*", node)
    limit_s = session.limit_s(ONLINE_WAIT_S)
    session.progress(f"Bringing resource group '{name}' online{f' on node {on!r}' if on else ''}...\n")
    session.change(api.group.online(name, on))
    if session.waits and on:
        return _wait_until_online(session, name, limit_s, target=on, source=None)
    screen = common.wait_and_show(session, "group online", name, limit_s)
    return common.after_start(session, [name], screen)


@change("group stop", needs=api.group.offline)
@argument("group", GROUP, required=False)
@flag("--all", "Stop all groups.", "all_")
@_INSTANCE
def stop(session: Session, group: str | None, all_: bool, node: str | None) -> Screen:
    """Take a group offline. It stays offline until it is started."""
    name = _one_or_all(group, all_)
    if name is None:
        return _all(session, "offline", node)
    name = common.instance(session, "group", name, node)
    session.progress(f"Taking resource group '{name}' offline...\n")
    session.change(api.group.offline(name))
    return common.wait_and_show(session, "group offline", name, session.limit_s(ONLINE_WAIT_S))


def _one_or_all(name: str | None, all_: bool) -> str | None:
    if all_ == bool(name):
        raise UsageError("Give either a GROUP or --all.")
    return None if name == "*" else name


def _all(session: Session, state: str, node: str | None) -> Screen:
    """Start or stop all non-empty groups, or those on one node, in as few log entries as possible."""
    groups = [group for group in session.call(api.group.status(None, node)) if group["resources"]]
    names = [common.instance(session, "group", row["name"], node if row["instances"] else None) for row in groups]
    verb = "Bringing" if state == "online" else "Taking"
    session.progress(f"{verb} {len(names)} resource group{'' if len(names) == 1 else 's'} {state}...\n")
    session.change_many([api.group.online(name) if state == "online" else api.group.offline(name) for name in names])
    if not names:
        return status(session, None, node)
    outcome = common.wait_for_outcome(session, f"group {state}", names, session.limit_s(ONLINE_WAIT_S))
    screen = outcomes.with_outcome(*outcome, status(session, None, node))
    return common.after_start(session, names, screen) if state == "online" else screen


@change("group restart", needs=api.group.restart)
@_NAME
@option("--node", NODE, "Only the instance of a parallel group on this node.")
def restart(session: Session, group: str, node: str | None = None) -> Screen:
    """Stop a group's resources and start them again on the same node.

    The instances of a parallel group restart one at a time.
    """
    return commands.restart.restart(session, "group", group, node)


@change("group move", needs=api.group.move)
@_NAME
@argument("node", NODE, required=False)
@option("--from", NODE, "Move the instance of a parallel group that is on this node.", "source")
def move(session: Session, group: str, node: str | None, source: str | None) -> Screen:
    """Move a group to a node, or to the best available one."""
    name, limit_s = common.instance(session, "group", group, source), session.limit_s(MOVE_WAIT_S)
    session.progress(f"Moving resource group '{name}'{f' to node {node!r}' if node else ''}...\n")
    left = outcomes.single(session.call(api.group.status(name)))["node"]
    session.change(api.group.move(name, node or moving.ready_target(session, name)))
    if session.waits:
        return _wait_until_online(session, name, limit_s, target=node, source=None if node else left)
    screen = common.wait_and_show(session, "group move", name, limit_s)
    if screen.status or session.whatif or screen.data[0]["node"] != left:
        return screen
    target = outcomes.single(session.call(api.node.status(node)))["name"] if node else None
    if target == left:
        return screen
    reason = moving.misplaced(screen.data[0], target=target, source=left)  # The move has turned back.
    return outcomes.with_outcome(WaitState.FAILED, reason, screen)


def _wait_until_online(
    session: Session, name: str, limit_s: float | None, *, target: str | None, source: str | None
) -> Screen:
    """Wait for a start or a move. It has failed if the group ends on another node than ``target``, or on ``source``."""
    progress, reason = moving.wait_until_online(session, [name], limit_s)
    screen = common.table(session, "group", name)
    if progress is WaitState.DONE and not screen.data[0]["instances"]:
        node = outcomes.single(session.call(api.node.status(target)))["name"] if target else None
        reason = moving.misplaced(screen.data[0], target=node, source=source)
        progress = WaitState.FAILED if reason else progress
    return outcomes.with_outcome(progress, reason, screen)


properties.declare("group", "group", GROUP)


@change("group add-dependency")
@_NAME
@argument("provider", GROUP)
@flag("--local", "The group runs on the provider's node.")
@flag("--soft", "Only a preference: the group also runs without the provider.")
def add_dependency(session: Session, group: str, provider: str, local: bool, soft: bool) -> Screen:
    """Make a group depend on another group.

    It starts after the provider, and stops before the provider stops or moves.
    """
    session.change(api.group.add_dependency(group, provider, local, soft))
    return dependencies(session, group)


@change("group remove-dependency")
@_NAME
@argument("provider", GROUP)
def remove_dependency(session: Session, group: str, provider: str) -> Screen:
    """Remove a group's dependencies on another group."""
    session.change(api.group.remove_dependency(group, provider))
    return dependencies(session, group)


@query("group dependencies")
@_NAME
def dependencies(session: Session, group: str) -> Screen:
    """List a group's providers and dependents."""
    related = session.call(api.group.dependencies(group))
    rows: list[Mapping[str, Any]] = [{**row, "relation": "depends on"} for row in related["providers"]]
    rows += [{**row, "relation": "needed by"} for row in related["dependents"]]
    if session.linux and not rows:
        return Screen(text=f"Group '{group}' has no providers and no dependents.", data=related)
    title = f"Listing dependencies for resource group '{group}':"
    return replace(tables.screen(session, "relation", rows, title), data=related)


@change("group set-owners")
@_NAME
@argument("node", NODE, required=False, many=True)
@flag("--none", "Clear the list.")
def set_owners(session: Session, group: str, node: Sequence[str], none: bool) -> Screen:
    """Set the preferred owners, most preferred first."""
    if none == bool(node):
        raise UsageError("Give either nodes or --none.")
    session.change(api.group.set_owners(group, [*node]))
    return owners(session, group)


def owners(session: Session, group: str) -> Screen:
    """Show the preferred owners."""
    title = f"Listing preferred owners for resource group '{group}':"
    return tables.names(
        session, session.call(api.group.owners(group)), "Preferred owners", "Preferred Owner Nodes", title
    )


@change("group clear-failures", needs=api.group.clear_failures)
@_NAME
def clear_failures(session: Session, group: str) -> Screen:
    """Reset the fail counts, and retry what has failed."""
    session.change(api.group.clear_failures(group))
    return status(session, group)


common.declare_explain(GROUP, "Explain a group's state and why it is on its node.")


def name_on(session: Session, name: str, node: str) -> str:
    """Return the name of the group, or of its instance, on the node. Raises CommandFailed if it is elsewhere."""
    group = outcomes.single(session.call(api.group.status(name)))
    if group["instances"]:
        return common.instance(session, "group", name, node)
    if not session.call(api.group.status(name, node)):
        problem = f"Group '{group['name']}' is on {group['node']}, not on {node}; nothing was done"
        raise CommandFailed(
            Win32.HOST_NODE_NOT_RESOURCE_OWNER, f"{problem}. Leave the node out to stop it there.", "not-owner"
        )
    return name
