"""Options of ``cluster resource``."""

from __future__ import annotations

from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, LISTINGS, LOGS, ON_NODE, RENAME, WAIT, secret_options, status
from cluster_cli.cluster_exe.properties import values_of
from cluster_cli.cluster_exe.spec import (
    ANY_ACTION,
    Invocation,
    ObjectSpec,
    OptionSpec,
    action,
    modifier,
    windows_only,
)
from cluster_cli.inputs.lists import split_list
from cluster_cli.output.render import Screen
from cluster_cli.session import Session, UsageError


def _status(session: Session, line: Invocation) -> Screen:
    rows = commands.resource.selected(session, line.name, *map(line.argument, ("group", "type", "node")))
    return commands.resource.status(session, line.name, line.argument("node"), rows)


def _create(session: Session, line: Invocation) -> Screen:
    group, type_ = line.required("group"), line.required("type")
    return commands.resource.create_with(session, line.subject, group, type_, values_of(line), line.has("separate"))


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
        aliases = tuple(f"{verb}{kind}{short}" for short in ("chk", "check", "chkpoints"))
        name = f"{verb}{kind}checkpoints"
        return action(name, shown, help_, *aliases, needs_name=True, read_only=not verb, run=_change_checkpoints)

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


_FILES = tuple(
    action(name, shown, help_, needs_name=True, run=_change_file)
    for name, shown, help_ in (
        ("addfile", ":PATH,FILE[,OWNER[,MODE]]", "Add the local FILE as the configuration file PATH."),
        ("addsecretfile", ":PATH,FILE[,OWNER[,MODE]]", "The same for a secret file."),
        ("removefile", ":PATH", "Remove a configuration file."),
        ("removesecretfile", ":PATH", "Remove a secret configuration file."),
    )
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
        status("Show the state of the resource or of all resources (the default).").runs(_status),
        ON_NODE.of(
            "status",
            "online",
            "offline",
            "restart",
            "fail",
            "logs",
            *LISTINGS,
            confirms=_ON_WHOLE_RESOURCE,
            harmless_with=("registerdns",),
        ),
        action("create", "", "Create a resource, with /group and /type.", needs_name=True, run=_create),
        modifier(
            "group", ":GROUP", "With /create: the group it belongs to. Otherwise: only resources of this group."
        ).of(*ANY_ACTION),
        modifier("type", ":TYPE", "With /create: its type. Otherwise: only resources of this type.").of(*ANY_ACTION),
        modifier("separate", "", "With /create: run it in a separate resource monitor.").of("create", harmless=True),
        action(
            "delete",
            "",
            "Delete the resource.",
            "del",
            needs_name=True,
            run=lambda session, line: commands.resource.delete(session, line.subject),
        ),
        RENAME.runs(lambda session, line: commands.resource.rename(session, line.subject, line.value)),
        action(
            "moveto",
            ":GROUP",
            "Move it to another group, with all resources tied to it by dependencies.",
            "move",
            needs_name=True,
            run=lambda session, line: commands.resource.move(session, line.subject, line.value),
        ),
        action(
            "online",
            "",
            "Bring it online, after its dependencies.",
            "on",
            needs_name=True,
            run=lambda session, line: commands.resource.start(session, line.subject, line.argument("node")),
        ),
        action(
            "offline",
            "",
            "Take it offline, after its dependents.",
            "off",
            needs_name=True,
            run=lambda session, line: commands.resource.stop(session, line.subject, line.argument("node")),
        ),
        action(
            "restart",
            "",
            "Stop it and its dependents, and start them again.",
            needs_name=True,
            run=lambda session, line: commands.resource.restart(session, line.subject, line.argument("node")),
        ),
        action(
            "reload",
            "",
            "Write its configuration files and send its ReloadSignal.",
            needs_name=True,
            run=lambda session, line: commands.resource.reload(session, line.subject),
        ),
        action(
            "fail",
            "",
            "Mark it as failed, to test its restart policy.",
            needs_name=True,
            run=lambda session, line: commands.resource.fail(session, line.subject, line.argument("node")),
        ),
        action(
            "maintenance",
            "[:on|off]",
            "Maintenance mode: ignore its failures.",
            "maint",
            "maintenancemode",
            needs_name=True,
            run=_maintenance,
        ),
        action(
            "forceleader",
            ":NODE",
            "Promote the replica on that node when none is in sync; commits may be lost.",
            needs_name=True,
            run=lambda session, line: commands.resource.promote(session, line.subject, line.value),
        ),
        modifier("yes", "", "Do not ask for confirmation. With /forceleader: accept the loss of data.").of(
            "forceleader",
            "delete",
            "offline",
            "disable",
            "properties",
            "adddependency",
            "removedependency",
            "setdependency",
            harmless=True,
        ),
        action(
            "listdependencies",
            "",
            "Show its direct dependencies.",
            "listdep",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.resource.dependencies(session, line.subject),
        ),
        action(
            "listdependents",
            "",
            "Show the resources that depend directly on it.",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.resource.dependents(session, line.subject),
        ),
        action(
            "adddependency",
            ":RESOURCE",
            "Make it depend on that resource.",
            "adddep",
            needs_name=True,
            run=lambda session, line: commands.resource.add_dependency(session, line.subject, line.value),
        ),
        action(
            "removedependency",
            ":RESOURCE",
            "Remove a dependency.",
            "removedep",
            needs_name=True,
            run=lambda session, line: commands.resource.remove_dependency(session, line.subject, line.value),
        ),
        action(
            "listowners",
            "",
            "Show the possible owners.",
            needs_name=True,
            read_only=True,
            run=lambda session, line: commands.resource.owners(session, line.subject),
        ),
        action(
            "addowner",
            ":NODE",
            "Add a possible owner; * stands for all nodes, including future ones.",
            needs_name=True,
            run=lambda session, line: commands.resource.add_owner(session, line.subject, line.value),
        ),
        action(
            "removeowner",
            ":NODE",
            "Remove a possible owner.",
            "remowner",
            needs_name=True,
            run=lambda session, line: commands.resource.remove_owner(session, line.subject, line.value),
        ),
        action(
            "setdependency",
            '[:"[A] and ([B] or [C])"]',
            "Replace its dependencies with this expression.",
            "setdep",
            needs_name=True,
            run=lambda session, line: commands.resource.set_dependencies(session, line.subject, line.value),
            may_be_empty=True,
        ),
        windows_only(
            "registerdns", "", "A name is published when it comes online or is changed, and daily.", is_action=True
        ),
        *_CHECKPOINTS,
        *LOGS,
        *_FILES,
        action(
            "disable",
            "",
            "Stop it and its dependents, and skip them when the group starts.",
            needs_name=True,
            run=lambda session, line: commands.resource.disable(session, line.subject),
        ),
        action(
            "enable",
            "",
            "Allow a disabled resource to start again.",
            needs_name=True,
            run=lambda session, line: commands.resource.enable(session, line.subject),
        ),
        WAIT.of("online", "offline", "restart", "reload", "disable"),
        *secret_options("create"),
        *COMMON,
    ),
)
