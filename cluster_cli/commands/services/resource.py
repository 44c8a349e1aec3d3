"""``cluster resource``: list, create, start, stop and configure resources."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.support.arguments import DOCUMENT_LIST, Assigned
from clussvc.api.support.row_facts import with_text_facts
from clussvc.model.aliases import display_name
from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.reports import FailureReport, report_of
from clussvc.model.messages import Message, Suggestion
from clussvc.model.resources.dependency_expression import parse_expression
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import outcomes, secret_values
from clussvc.plugin.commands.declaration import argument, change, flag, option, query
from clussvc.plugin.commands.kinds import FILE, GROUP, LOCATION, NODE, RESOURCE, TEXT, TYPE, Anything, Word
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.secret_values import Values
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError
from cluster_cli import commands
from cluster_cli.commands import common, properties
from cluster_cli.output import render, tables

WAIT_S = 10.0
"""How long a start or stop waits by default, as in cluster.exe."""

_NAME: Final = argument("resource", RESOURCE)
_INSTANCE: Final = option("--node", NODE, "In a parallel group: only the instance on this node.")
_ENCRYPTED: Final = flag("--encrypted", "The files are keys, which are stored encrypted.")


@query("resource list")
@common.LIST_PARAMETERS
@option("--group", GROUP, "Only the resources of this group.")
@option("--type", TYPE, "Only the resources of this type.", "type_")
@option("--node", NODE, "Only the resources on this node.")
def list_(session: Session, pattern: str | None, group: str | None, type_: str | None, node: str | None) -> Screen:
    """List resources."""
    rows = status(session, None, node, selected(session, None, group, type_, node)).data
    return common.matching(session, "resource", rows, pattern)


def selected(
    session: Session, name: str | None, group: str | None, type_: str | None, node: str | None
) -> Sequence[Mapping[str, Any]]:
    """Return the status rows that pass the filters. Raises CommandFailed if the named resource does not."""
    wanted = {
        "group": group and outcomes.single(session.call(api.group.status(group)))["name"],
        "type": type_ and outcomes.single(session.call(api.resource_type.types(type_)))["name"],
    }
    rows: Sequence[Mapping[str, Any]] = session.call(api.resource.status(name, node))
    for key, value in wanted.items():
        if value and name and rows and rows[0][key] != value:
            problem = f"Resource '{rows[0]['name']}' has the {key} '{rows[0][key]}', not '{value}'"
            raise UsageError(f"{problem}. Nothing was done; correct {session.option(key)} or leave it out.")
        rows = [row for row in rows if not value or row[key] == value]
    return rows


def status(
    session: Session,
    name: str | None,
    node: str | None,
    only: Sequence[Mapping[str, Any]] | None = None,
    *,
    notes_failures: bool = True,
) -> Screen:
    """Show the status table, or ``only`` these rows, with notes on their conditions."""
    rows = session.call(api.resource.status(name, node)) if only is None else only
    if disabled := [each["name"] for each in rows if each.get("disabled")]:
        session.note(f"Disabled: {', '.join(disabled)}.")
    for one in (row for shown in rows for row in shown["instances"] or (shown,)):
        if notes_failures and (report := _failure_report(one)):
            session.note(str(report))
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
            from clussvc.model.resources.replicas import describe_position

            session.note(f"A node is promoted only if its data has reached {describe_position(position)}.")
        if name and one.get("copies"):
            _note_replicas(session, one["copies"], has_primary=one["state"] == "Online")
    subject = f"resource '{rows[0]['name']}'" if name and rows else "all available resources"
    where = f" on node '{node}'" if node else ""
    return tables.screen(session, "resource", rows, f"Listing status for {subject}{where}:")


def _note_replicas(session: Session, replicas: Sequence[Mapping[str, Any]], *, has_primary: bool) -> None:
    """Add a note with each replica's last report. The text of a node that is down is outdated, and is left out."""
    down = {each["name"] for each in session.call(api.node.status()) if each["state"] == "Down"}
    for each in replicas:
        text = each["words"] or f"has the promotion score {each['fitness']}"
        if each["words"] and each["node"] in down:
            text = "does not report, because that node is down"
        elif each["until_ms"] and not has_primary:
            text = "has no primary to follow"
        session.note(f"The replica on {each['node']} {text}.")


@query("resource show")
@_NAME
def show(session: Session, resource: str) -> Screen:
    """Show a resource with its dependencies, owners and settings."""
    (row,) = status(session, resource, None, notes_failures=False).data
    providers = [provider["name"] for provider in session.call(api.resource.dependencies(resource))]
    possible_owners = session.call(api.resource.owners(resource))
    settings = properties.Properties(session, "resource", resource).rows()
    private = [one for one in settings if one["private"]]
    description = next(
        (one["value"] for one in settings if (one["name"], one["private"]) == ("Description", False)), ""
    )
    facts = [
        ("Resource", row["name"]),
        ("Description", description),
        ("State", row["state"]),
        ("Enabled", "no" if row.get("disabled") else ""),
        ("Node", row["node"] or [instance["node"] for instance in row["instances"]]),
        ("Group", row["group"]),
        ("Type", display_name(row["type"])),
        ("Depends on", row.get("alternatives") or providers),
        ("Implied by paths", list(row.get("implied_dependencies", ())) or ""),
        ("Possible owners", possible_owners),
        ("Restart pending for", row.get("restart_pending") or ""),
    ]
    lines = layout.facts(facts, session.paint)
    step = f"For the remedy, run: {command('explain', row['name'])}"
    for report in filter(None, map(_failure_report, row["instances"] or (row,))):
        lines += ["", *map(layout.text, report.with_fields(next_step=step).lines())]
    if private:
        lines += [
            "",
            "Private properties:",
            *(f"  {layout.text(one['name'])}={layout.text(_summary(one))}" for one in private),
        ]
    data = {**row, "depends_on": providers, "possible_owners": possible_owners, "private": private}
    if description:
        data["description"] = description
    return Screen(text="\n".join(lines), data=data)


def _failure_report(row: Mapping[str, Any]) -> FailureReport | None:
    if row["state"] != "Failed" or not row["detail"]:
        return None
    return report_of(with_text_facts(row)["detail"], resource=row["name"], node=row["node"])


def _summary(row: Mapping[str, Any]) -> str:
    """Return the text of a property. Configuration files are listed without their content."""
    from clussvc.model.user_input.programs import FILE_LISTS

    if row["name"].casefold() in FILE_LISTS and isinstance(row["value"], list):
        return ", ".join(item.partition("\n")[0] for item in row["value"])
    return str(row["text"])


@query("resource logs", needs=api.resource.logs)
@_NAME
@common.LOG_PARAMETERS
def logs(
    session: Session,
    resource: str,
    follow: bool,
    since_ms: int | None,
    until_ms: int | None,
    text: str | None,
    lines: int | None,
    node: str | None,
) -> Screen:
    """Show the output of a resource from all nodes, merged by time.

    The name of a group selects all its resources. Times are in UTC. With --follow, JSON has one object on each line.
    """
    from cluster_cli.commands.diagnosis import resource_logs

    wanted = resource_logs.OutputFilter(resource, node, since_ms or 0, until_ms or 0, text or "")
    return resource_logs.show(session, wanted, follow, lines)


@change("resource create")
@_NAME
@properties.SETTINGS
@option("--group", GROUP, "The group that it belongs to.", required=True)
@option("--type", TYPE, "Its type; see 'cluster type list'.", "type_", required=True)
@properties.PARAMETERS
@properties.SECRETS
def create(
    session: Session,
    resource: str,
    settings: Sequence[Assigned],
    group: str,
    type_: str,
    secret: Sequence[str],
    secret_files: Sequence[str],
    parameters: Sequence[Assigned] = (),
) -> Screen:
    """Create a resource, which stays offline."""
    values = properties.of_new_object(
        "resource", settings, secret, secret_files, lambda: properties.quantities_of_type(session, type_), parameters
    )
    return create_with(session, resource, group, type_, values)


def create_with(session: Session, name: str, group: str, type_: str, values: Values, separate: bool = False) -> Screen:
    """Create a resource with these properties."""
    values = secret_values.for_new_object(session, values)
    session.progress(f"Creating resource '{name}'...\n")
    session.change(api.resource.create(name, type_, group, separate, [*values.common], [*values.private]))
    return common.table(session, "resource", name)


@change("resource delete")
@_NAME
def delete(session: Session, resource: str) -> Screen:
    """Delete a resource. One that is running needs --force."""
    session.progress(f"Deleting resource '{resource}'...")
    session.change(api.resource.delete(resource))
    return common.deleted(session, f"resource '{resource}'")


@change("resource rename")
@_NAME
@argument("new_name", TEXT)
def rename(session: Session, resource: str, new_name: str) -> Screen:
    """Rename a resource."""
    session.change(api.resource.rename(resource, new_name))
    return common.table(session, "resource", new_name)


@change("resource start", needs=api.resource.online)
@_NAME
@_INSTANCE
def start(session: Session, resource: str, node: str | None) -> Screen:
    """Bring a resource online, after its dependencies."""
    name = common.instance(session, "resource", resource, node)
    session.progress(f"Bringing resource '{name}' online...\n")
    session.change(api.resource.online(name))
    screen = common.wait_and_show(session, "resource online", name, session.limit_s(WAIT_S))
    session.awaited_groups += [row["group"] for row in screen.data]
    return common.after_start(session, [row["group"] for row in screen.data], screen)


@change("resource stop", needs=api.resource.offline)
@_NAME
@_INSTANCE
def stop(session: Session, resource: str, node: str | None) -> Screen:
    """Take a resource offline, after its dependents."""
    name = common.instance(session, "resource", resource, node)
    session.progress(f"Taking resource '{name}' offline...\n")
    session.change(api.resource.offline(name))
    return common.wait_and_show(session, "resource offline", name, session.limit_s(WAIT_S))


@change("resource disable")
@_NAME
def disable(session: Session, resource: str) -> Screen:
    """Stop a resource and its dependents, and skip them when the group starts."""
    session.progress(f"Disabling resource '{resource}'...\n")
    session.change(api.resource.disable(resource))
    return common.wait_and_show(session, "resource offline", resource, session.limit_s(WAIT_S))


@change("resource enable")
@_NAME
def enable(session: Session, resource: str) -> Screen:
    """Allow a disabled resource to start again. This does not start it."""
    session.change(api.resource.enable(resource))
    screen = common.table(session, "resource", resource)
    if not screen.data[0]["persistent"]:
        start_group = Suggestion("group start", screen.data[0]["group"])
        session.advise(Message("It is still offline. Start it with its group: {command}", command=start_group))
    return screen


@change("resource restart", needs=api.resource.restart)
@_NAME
@_INSTANCE
def restart(session: Session, resource: str, node: str | None = None) -> Screen:
    """Stop a resource and its dependents, and start them again."""
    return commands.restart.restart(session, "resource", resource, node)


@change("resource run")
@_NAME
@argument("command", Anything("word"), many=True)
@option("--node", NODE, "Run it on this possible owner; by default on a node that has the resource.")
def run(session: Session, resource: str, command: Sequence[str], node: str | None) -> Screen:
    """Run a command with the user, directory and environment of a resource.

    Put -- before the command. It gets no input, and its output and exit status are passed on. It is stopped after
    --timeout, by default after the resource's HookTimeout. For a Container, it runs in a new container.
    """
    from cluster_cli.commands.services import one_off

    return one_off.run(session, resource, command, node)


@change("resource reload", needs=api.resource.reload)
@_NAME
def reload(session: Session, resource: str) -> Screen:
    """Write a program's configuration files and send its ReloadSignal.

    All instances of a parallel group reload at once.
    """
    session.progress(f"Reloading resource '{resource}'...\n")
    session.change(api.resource.reload(resource))
    return common.wait_and_show(session, "resource reload", resource, session.limit_s(WAIT_S))


@change("resource add-file")
@_NAME
@argument("path", LOCATION)
@argument("file", FILE)
@option("--owner", Word("user[:group]"), "Its owner; by default the program's user.")
@option("--mode", Word("mode"), "Its mode, such as 0640; by default 0644, or 0600 if it is secret.")
@flag("--secret", "Never show or export its content.", "is_secret")
@flag("--create-only", "Write it only if it is missing, even if its content changes here.")
def add_file(
    session: Session,
    resource: str,
    path: str,
    file: str,
    owner: str | None,
    mode: str | None,
    is_secret: bool,
    create_only: bool = False,
) -> Screen:
    """Add or replace a configuration file of a program or container.

    The local FILE, or standard input for -, is written to PATH on each node that starts or reloads the resource.
    """
    from pathlib import Path

    from clussvc.model.user_input.config_files import CREATE_ONLY, FILES, SECRET_FILES, file_of
    from cluster_cli.inputs.local_files import read_content

    try:
        content = read_content(None if file == "-" else Path(file))
        item = file_of(path, {"content": content, "owner": owner, "mode": mode, CREATE_ONLY: create_only}).item
    except ValueError as error:
        raise CommandFailed(Win32.INVALID_PARAMETER, f"The file was not added: {error}.", "bad-argument") from error
    name = f"{SECRET_FILES if is_secret else FILES}.{path}"
    given = Assigned(name=name, text="", parts=(item,), format=DOCUMENT_LIST)
    session.change(api.resource.set_private(resource, [given], []))
    return Screen(text=f"Resource '{resource}' has the file {layout.text(path)}.", data={"changed": [name]})


@change("resource remove-file")
@_NAME
@argument("path", LOCATION)
@flag("--secret", "It is a secret file.", "is_secret")
def remove_file(session: Session, resource: str, path: str, is_secret: bool) -> Screen:
    """Remove a configuration file. Each node deletes it at its next start or reload."""
    from clussvc.model.user_input.config_files import FILES, SECRET_FILES

    name = f"{SECRET_FILES if is_secret else FILES}.{path}"
    session.change(api.resource.set_private(resource, [], [name]))
    return Screen(text=f"Resource '{resource}' no longer has the file {layout.text(path)}.", data={"changed": [name]})


@change("resource move")
@_NAME
@argument("group", GROUP)
def move(session: Session, resource: str, group: str) -> Screen:
    """Move a resource to another group.

    All resources that are tied to it by dependencies move with it. To change the node, use 'cluster group move'.
    """
    session.progress(f"Moving resource '{resource}' to group '{group}'...\n")
    before = {one["name"]: one["group"] for one in session.call(api.resource.status())}
    session.change(api.resource.move(resource, group))
    (named,) = session.call(api.resource.status(resource))
    moved = (
        one for one in session.call(api.resource.status()) if before.get(one["name"], one["group"]) != one["group"]
    )
    rows = [named, *(one for one in moved if one["group"] == named["group"] and one["name"] != named["name"])]
    return tables.screen(session, "resource", rows)


properties.declare("resource", "resource", RESOURCE)


@change("resource add-dependency")
@_NAME
@argument("provider", RESOURCE)
def add_dependency(session: Session, resource: str, provider: str) -> Screen:
    """Make a resource depend on another."""
    request = api.resource.add_dependency(resource, provider)
    session.progress(f"Making resource '{resource}' depend on resource '{provider}'...\n")
    session.change(request)
    return dependencies(session, resource)


@change("resource remove-dependency")
@_NAME
@argument("provider", RESOURCE)
def remove_dependency(session: Session, resource: str, provider: str) -> Screen:
    """Remove a dependency."""
    request = api.resource.remove_dependency(resource, provider)
    session.progress(f"Removing the dependency of resource '{resource}' on resource '{provider}'...\n")
    session.change(request)
    return dependencies(session, resource)


@change("resource set-dependencies")
@_NAME
@argument("expression", TEXT)
def set_dependencies(session: Session, resource: str, expression: str) -> Screen:
    """Replace all dependencies with an expression.

    An example is '[Disk] and ([Address 1] or [Address 2])'.
    """
    try:
        sets = parse_expression(expression)
    except ClusterError as error:
        raise CommandFailed(Win32.INVALID_PARAMETER, error.message, error.code) from error
    wanted = {outcomes.single(session.call(api.resource.status(one)))["name"] for one in set().union(*sets)}
    present = {each["name"] for each in session.call(api.resource.dependencies(resource))}
    steps = ((api.resource.add_dependency, wanted - present), (api.resource.remove_dependency, present - wanted))
    changes = [request(resource, each) for request, some in steps for each in sorted(some)]
    if sets[1:] or _alternatives(session, resource):
        changes.append(api.resource.set_alternatives(resource, expression))
    session.change_many(changes)
    return dependencies(session, resource)


def _alternatives(session: Session, name: str) -> str:
    return str(session.call(api.resource.status(name))[0].get("alternatives", ""))


def dependencies(session: Session, name: str) -> Screen:
    """Show the direct dependencies."""
    providers = session.call(api.resource.dependencies(name))
    for disk, because in session.call(api.resource.status(name))[0].get("implied_dependencies", {}).items():
        session.note(f"'{name}' also depends on '{disk}', because {because}.")
    if session.linux:
        return Screen(text=f"Depends on: {layout.text([row['name'] for row in providers]) or 'none'}", data=providers)
    screen = tables.screen(session, "resource", providers, f"Listing dependencies for resource '{name}':")
    expression = _alternatives(session, name)
    return replace(screen, text=f"{screen.text}\n\nDependency expression: {expression}") if expression else screen


@query("resource dependents")
@_NAME
def dependents(session: Session, resource: str) -> Screen:
    """List the resources that depend directly on a resource."""
    name = session.call(api.resource.status(resource))[0]["name"]
    for row in session.call(api.resource.status()):
        because = row.get("implied_dependencies", {}).get(name)
        if because:
            session.note(f"'{row['name']}' also depends on '{name}', because {because}.")
    title = f"Listing dependents of resource '{resource}':"
    return tables.screen(session, "resource", session.call(api.resource.dependents(resource)), title)


@change("resource add-owner")
@_NAME
@argument("node", NODE, required=False)
@flag("--all", "Allow all nodes, including future ones.", "all_")
def add_owner(session: Session, resource: str, node: str | None, all_: bool = False) -> Screen:
    """Add a possible owner."""
    if all_ == bool(node):
        raise UsageError("Give either a NODE or --all.")
    if node is None or node == "*":
        session.change(api.resource.set_all_owners(resource))
    elif node.casefold() in map(str.casefold, session.call(api.resource.owners(resource))):
        session.note(f"Node {node} is already a possible owner of '{resource}'.")
    else:
        session.change(api.resource.add_owner(resource, node))
    return owners(session, resource)


@change("resource remove-owner")
@_NAME
@argument("node", NODE)
def remove_owner(session: Session, resource: str, node: str) -> Screen:
    """Remove a possible owner."""
    session.change(api.resource.remove_owner(resource, node))
    return owners(session, resource)


def owners(session: Session, name: str) -> Screen:
    """Show the possible owners."""
    title = f"Listing possible owners for resource '{name}':"
    return tables.names(
        session, session.call(api.resource.owners(name)), "Possible owners", "Possible Owner Nodes", title
    )


@query("resource checkpoints")
@_NAME
@_ENCRYPTED
def checkpoints(session: Session, resource: str, encrypted: bool) -> Screen:
    """List the files that follow a resource to the next node."""
    rows = session.call(api.resource.checkpoints(resource, encrypted))
    lines = render.CHECKPOINTS.lines((row["path"], row["node"] or "-", row["bytes"]) for row in rows)
    lines += [f"Warning: {row['problem']}." for row in rows if row.get("problem")]
    kind = "keys" if encrypted else "files and directories"
    return Screen(text=render.titled(f"Listing the checkpointed {kind} of resource '{resource}':", lines), data=rows)


@change("resource add-checkpoint")
@_NAME
@argument("path", LOCATION, many=True)
@_ENCRYPTED
def add_checkpoint(session: Session, resource: str, path: Sequence[str], encrypted: bool) -> Screen:
    """Make files or directories follow a resource to the next node."""
    session.change(api.resource.add_checkpoints(resource, [*path], encrypted))
    return checkpoints(session, resource, encrypted)


@change("resource remove-checkpoint")
@_NAME
@argument("path", LOCATION, many=True)
@_ENCRYPTED
def remove_checkpoint(session: Session, resource: str, path: Sequence[str], encrypted: bool) -> Screen:
    """Remove checkpoints."""
    session.change(api.resource.remove_checkpoints(resource, [*path], encrypted))
    return checkpoints(session, resource, encrypted)


@change("resource fail")
@_NAME
@_INSTANCE
def fail(session: Session, resource: str, node: str | None) -> Screen:
    """Mark a resource as failed, to test its restart policy."""
    name = common.instance(session, "resource", resource, node)
    session.progress(f"Failing resource '{name}'...\n")
    session.change(api.resource.fail(name))
    return common.table(session, "resource", name)


@change("resource clear-failures", needs=api.group.clear_failures)
@_NAME
def clear_failures(session: Session, resource: str) -> Screen:
    """Reset the fail counts of a resource's group, and retry what has failed."""
    return commands.group.clear_failures(session, outcomes.single(session.call(api.resource.status(resource)))["group"])


@change("resource promote")
@_NAME
@argument("node", NODE)
def promote(session: Session, resource: str, node: str) -> Screen:
    """Promote the replica on a node when none is in sync.

    If commits may be lost, this needs --force. For a planned switchover, use 'cluster group move'.
    """
    session.change(api.resource.force_leader(resource, node))
    screen = status(session, resource, None)
    if not session.whatif and screen.data[0]["state"] != "Online":
        name = screen.data[0]["name"]
        session.note(f"The replica on {node} was chosen, and is promoted as soon as '{name}' starts there.")
    return screen


common.declare_explain(RESOURCE, "Explain a resource's state.")
