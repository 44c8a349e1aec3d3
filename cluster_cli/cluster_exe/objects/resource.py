"""Options of ``cluster resource``."""

from __future__ import annotations

import shlex

from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import (
    COMMON,
    LISTINGS,
    LOG_MODIFIERS,
    ON_NODE,
    WAIT,
    secret_options,
    status,
)
from cluster_cli.cluster_exe.properties import values_of
from cluster_cli.cluster_exe.spec import (
    ANY_ACTION,
    Invocation,
    ObjectSpec,
    OptionSpec,
    action,
    modifier,
    query,
    windows_only,
)


def _status(session: Session, line: Invocation) -> Screen:
    rows = commands.resource.selected(session, line.name, *map(line.argument, ("group", "type", "node")))
    return commands.resource.status(session, line.name, line.argument("node"), rows)


def _create(session: Session, line: Invocation) -> Screen:
    group, type_ = line.required("group"), line.required("type")
    return commands.resource.create_with(session, line.subject, group, type_, values_of(line), line.has("separate"))


def _run(session: Session, line: Invocation) -> Screen:
    try:
        command = shlex.split(line.value)
    except ValueError as error:
        raise UsageError(f"The command of /run cannot be split into words: {error}.") from None
    return commands.resource.run(session, str(line.name), command, line.argument("node"))


def _maintenance(session: Session, line: Invocation) -> Screen:
    wanted = line.value.casefold() or "on"
    if wanted not in ("on", "off"):
        raise UsageError(f"/maintenance takes 'on' or 'off', not '{line.value}'.")
    return commands.maintenance.hold(session, "resource", line.name, int(wanted == "on"))


def _change_checkpoints(session: Session, line: Invocation) -> Screen:
    name, encrypted = line.action.name, "crypto" in line.action.name
    if not name.startswith(("add", "remove")):
        return commands.resource.checkpoints(session, line.subject, encrypted)
    change = commands.resource.add_checkpoint if name.startswith("add") else commands.resource.remove_checkpoint
    return change(session, line.subject, split_list(line.value), encrypted)


def _checkpoints(what: str, suffix: str, kind: str) -> tuple[OptionSpec, ...]:
    """Return the options that add, remove and list one kind of checkpoint."""

    def option(verb: str, shown: str, help_: str) -> OptionSpec:
        names = "|".join(f"{verb}{kind}{end}" for end in ("checkpoints", "chk", "check", "chkpoints"))
        return action(f"NAME /{names}{shown}", help=help_, read_only=not verb, run=_change_checkpoints)

    return (
        option(
            "add", ":PATH[,PATH...]", f"Checkpoint {what}, so that they follow the resource to the next node{suffix}."
        ),
        option("remove", ":PATH[,PATH...]", "Remove these checkpoints."),
        option("", "", f"Show the checkpointed {what}."),
    )


_CHECKPOINTS = (
    *_checkpoints("files or directories", "", ""),
    *_checkpoints("key files", "; they are stored encrypted", "crypto"),
)


def _change_file(session: Session, line: Invocation) -> Screen:
    is_secret = "secret" in line.action.name
    if line.action.name.startswith("remove"):
        return commands.resource.remove_file(session, line.subject, line.value, is_secret)
    parts = split_list(line.value)
    if not 2 <= len(parts) <= 4:
        raise UsageError(f"/{line.action.name} takes PATH,FILE[,OWNER[,MODE]].")
    path, file, owner, mode = (*parts, "", "")[:4]
    return commands.resource.add_file(session, line.subject, path, file, owner, mode, is_secret)


_FILES = (
    action(
        "NAME /addfile:PATH,FILE[,OWNER[,MODE]]",
        help="Add the local FILE as the configuration file PATH.",
        run=_change_file,
    ),
    action("NAME /addsecretfile:PATH,FILE[,OWNER[,MODE]]", help="The same for a secret file.", run=_change_file),
    action("NAME /removefile:PATH", help="Remove a configuration file.", run=_change_file),
    action("NAME /removesecretfile:PATH", help="Remove a secret configuration file.", run=_change_file),
)

_ON_WHOLE_RESOURCE = (
    *("create", "delete", "rename", "moveto", "maintenance", "forceleader", "listowners", "addowner", "removeowner"),
    *("listdependencies", "adddependency", "removedependency", "setdependency", *LISTINGS),
    *("reload", *(option.name for option in (*_CHECKPOINTS, *_FILES))),
)

RESOURCE = ObjectSpec(
    name="resource",
    aliases=("res",),
    help="The resources.",
    options=(
        status("Show the state of the resource or of all resources (the default).", _status),
        ON_NODE.of(
            "status",
            "online",
            "offline",
            "restart",
            "run",
            "fail",
            "logs",
            *LISTINGS,
            confirms=_ON_WHOLE_RESOURCE,
        ),
        action("NAME /create", help="Create a resource, with /group and /type.", run=_create),
        modifier("/group:GROUP", "With /create: the group it belongs to. Otherwise: only resources of this group.").of(
            *ANY_ACTION
        ),
        modifier("/type:TYPE", "With /create: its type. Otherwise: only resources of this type.").of(*ANY_ACTION),
        modifier("/separate", "With /create: run it in a separate resource monitor.").of("create"),
        action("NAME /delete|del", "resource delete", help="Delete the resource."),
        action("NAME /rename|ren:NEWNAME", "resource rename"),
        action(
            "NAME /moveto|move:GROUP",
            "resource move",
            help="Move it to another group, with all resources tied to it by dependencies.",
        ),
        action("NAME /online|on", "resource start"),
        action("NAME /offline|off", "resource stop"),
        action("NAME /restart", "resource restart"),
        action("NAME /reload", "resource reload"),
        action("NAME /run:COMMAND", help="Run a command line with its user, directory and environment.", run=_run),
        action("NAME /fail", "resource fail"),
        action(
            "NAME /maintenance|maint|maintenancemode[:on|off]",
            help="Maintenance mode: ignore its failures.",
            run=_maintenance,
        ),
        action("NAME /forceleader:NODE", "resource promote", help="Promote that node's replica; commits may be lost."),
        query(
            "NAME /listdependencies|listdep",
            help="Show its direct dependencies.",
            run=lambda session, line: commands.resource.dependencies(session, line.subject),
        ),
        query("NAME /listdependents", "resource dependents"),
        action("NAME /adddependency|adddep:RESOURCE", "resource add-dependency"),
        action("NAME /removedependency|removedep:RESOURCE", "resource remove-dependency"),
        query(
            "NAME /listowners",
            help="Show the possible owners.",
            run=lambda session, line: commands.resource.owners(session, line.subject),
        ),
        action(
            "NAME /addowner:NODE",
            "resource add-owner",
            help="Add a possible owner; * stands for all nodes, including future ones.",
        ),
        action("NAME /removeowner|remowner:NODE", "resource remove-owner"),
        action(
            'NAME /setdependency|setdep[:"[A] and ([B] or [C])"]',
            "resource set-dependencies",
            run=lambda session, line: commands.resource.set_dependencies(session, line.subject, line.value),
            may_be_empty=True,
        ),
        windows_only(
            "/registerdns", "A name is published when it comes online or is changed, and daily.", is_action=True
        ),
        *_CHECKPOINTS,
        query("NAME /logs", "resource logs"),
        *LOG_MODIFIERS,
        *_FILES,
        action("NAME /disable", "resource disable"),
        action("NAME /enable", "resource enable"),
        WAIT.of("online", "offline", "restart", "reload", "disable"),
        *secret_options("create"),
        *COMMON,
    ),
)
