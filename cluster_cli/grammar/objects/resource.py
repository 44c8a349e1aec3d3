"""Options of ``cluster resource``."""

from __future__ import annotations

from cluster_cli.grammar.common_options import COMMON, LISTINGS, ON_NODE, RENAME, WAIT, secret_options, status
from cluster_cli.grammar.spec import ANY_ACTION, Argument, ObjectSpec, OptionSpec, action, windows_only


def _checkpoints(what: str, suffix: str, kind: str) -> tuple[OptionSpec, ...]:
    """Return the options that add, remove and list one kind of checkpoint."""

    def option(verb: str, shown: str, help_: str) -> OptionSpec:
        aliases = tuple(f"{verb}{kind}{short}" for short in ("chk", "check", "chkpoints"))
        argument = Argument.REQUIRED if shown else Argument.NONE
        name = f"{verb}{kind}checkpoints"
        return OptionSpec(
            name=name,
            aliases=aliases,
            argument=argument,
            needs_name=True,
            argument_help=shown,
            help=help_,
            read_only=not verb,
        )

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

_ON_WHOLE_RESOURCE = (
    *("create", "delete", "rename", "moveto", "maintenance", "forceleader", "listowners", "addowner", "removeowner"),
    *("listdependencies", "adddependency", "removedependency", "setdependency", *LISTINGS),
    *(option.name for option in _CHECKPOINTS),
)

RESOURCE = ObjectSpec(
    name="resource",
    aliases=("res",),
    help="The resources.",
    options=(
        status("Show the state of the resource or of all resources (the default)."),
        ON_NODE.of(
            "status",
            "online",
            "offline",
            "restart",
            "fail",
            *LISTINGS,
            confirms=_ON_WHOLE_RESOURCE,
            harmless_with=("registerdns",),
        ),
        OptionSpec(name="create", needs_name=True, help="Create a resource, with /group and /type."),
        OptionSpec(
            name="group",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":GROUP",
            help="With /create: the group it belongs to. Otherwise: only resources of this group.",
        ).of(*ANY_ACTION),
        OptionSpec(
            name="type",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":TYPE",
            help="With /create: its type. Otherwise: only resources of this type.",
        ).of(*ANY_ACTION),
        OptionSpec(name="separate", modifier=True, help="With /create: run it in a separate resource monitor.").of(
            "create", harmless=True
        ),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the resource."),
        RENAME,
        OptionSpec(
            name="moveto",
            aliases=("move",),
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":GROUP",
            help="Move it to another group, with all resources tied to it by dependencies.",
        ),
        OptionSpec(name="online", aliases=("on",), needs_name=True, help="Bring it online, after its dependencies."),
        OptionSpec(name="offline", aliases=("off",), needs_name=True, help="Take it offline, after its dependents."),
        OptionSpec(name="restart", needs_name=True, help="Stop it and its dependents, and start them again."),
        OptionSpec(name="fail", needs_name=True, help="Mark it as failed, to test its restart policy."),
        OptionSpec(
            name="maintenance",
            aliases=("maint", "maintenancemode"),
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help="[:on|off]",
            help="Maintenance mode: ignore its failures.",
        ),
        OptionSpec(
            name="forceleader",
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":NODE",
            help="Promote the replica on that node when none is in sync; commits may be lost.",
        ),
        OptionSpec(
            name="yes", modifier=True, help="Do not ask for confirmation. With /forceleader: accept the loss of data."
        ).of(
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
        OptionSpec(
            name="listdependencies",
            aliases=("listdep",),
            needs_name=True,
            help="Show its direct dependencies.",
            read_only=True,
        ),
        OptionSpec(
            name="adddependency",
            aliases=("adddep",),
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":RESOURCE",
            help="Make it depend on that resource.",
        ),
        OptionSpec(
            name="removedependency",
            aliases=("removedep",),
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":RESOURCE",
            help="Remove a dependency.",
        ),
        OptionSpec(name="listowners", needs_name=True, help="Show the possible owners.", read_only=True),
        OptionSpec(
            name="addowner",
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":NODE",
            help="Add a possible owner; * stands for all nodes, including future ones.",
        ),
        OptionSpec(
            name="removeowner",
            aliases=("remowner",),
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":NODE",
            help="Remove a possible owner.",
        ),
        action(
            "setdependency",
            '[:"[A] and ([B] or [C])"]',
            "Replace its dependencies with this expression.",
            "setdep",
            needs_name=True,
        )._replace(may_be_empty=True),
        windows_only(
            "registerdns", "", "A name is published when it comes online or is changed, and daily.", is_action=True
        ),
        *_CHECKPOINTS,
        action("disable", "", "Stop it and its dependents, and skip them when the group starts.", needs_name=True),
        action("enable", "", "Allow a disabled resource to start again.", needs_name=True),
        WAIT.of("online", "offline", "restart", "disable"),
        *secret_options("create"),
        *COMMON,
    ),
)
