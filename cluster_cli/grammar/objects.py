"""The grammar of ``cluster``: all objects with their abbreviations.

Abbreviations are the *fixed* ones of cluster.exe, not arbitrary prefixes. Both the help and the parser
(:mod:`cluster_cli.grammar.syntax`) are driven by these tables.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, unique
from types import MappingProxyType
from typing import Any, Final, NamedTuple


@unique
class Argument(Enum):
    """The kind of argument that an option takes."""

    NONE = "none"
    OPTIONAL = "optional"
    REQUIRED = "required"
    PROPERTIES = "properties"
    """``Name=Value[,Value...][:Format]``, attached or in the following words."""
    FILLED = "filled"
    """A required argument, followed by ``name=value`` words."""


class OptionSpec(NamedTuple):
    """The grammar of one option of one object."""

    name: str
    aliases: tuple[str, ...] = ()
    argument: Argument = Argument.NONE
    modifier: bool = False
    """The option modifies an action, and is not an action itself."""
    needs_name: bool = False
    """The object's name must be given."""
    argument_help: str = ""
    """The argument as the help shows it, such as ``:GROUP``."""
    help: str = ""
    windows_only: bool = False
    """The option has a meaning only on Windows; ``help`` names what replaces it."""
    read_only: bool = False
    """For an action: it changes nothing in the cluster."""
    may_be_empty: bool = False
    """``/option:`` with nothing after the colon is meaningful. Otherwise it is taken for an unset shell variable."""
    actions: tuple[str, ...] = ()
    """For a modifier: the actions it belongs to. If its own name is among them, it is the action when no other is."""
    harmless: bool = False
    """With other actions it causes a warning instead of an error, because ignoring it cannot widen the action."""
    harmless_with: tuple[str, ...] = ()
    """Like ``harmless``, but for these actions only."""
    only_lists: tuple[str, ...] = ()
    """The actions that it belongs to only when they list values."""
    needs: Mapping[str, str] = MappingProxyType({})
    """For some of its actions, another option that must be given too."""
    excludes: tuple[str, ...] = ()
    """Options with which it cannot be combined."""

    def of(self, *actions: str, **rules: Any) -> OptionSpec:
        """Return this modifier for the given actions, with further fields set."""
        return self._replace(actions=actions, **rules)


ANY_ACTION: Final = ("*",)
ANY_CHANGE: Final = ("*change",)
"""Values of ``OptionSpec.actions``: every action of the object, and every action that changes the cluster."""
_LISTINGS: Final = ("properties", "privproperties")


class ObjectSpec(NamedTuple):
    """The grammar of one kind of object."""

    name: str
    aliases: tuple[str, ...] = ()
    words: str = "[NAME]"
    """The positional arguments, as the help shows them."""
    words_max: int = 1
    default: str = "status"
    """The action that is used when none is given."""
    options: tuple[OptionSpec, ...] = ()
    help: str = ""

    def option(self, word: str) -> OptionSpec | None:
        """Return the option with that name or abbreviation, ignoring case."""
        wanted = word.casefold()
        return next((spec for spec in self.options if wanted == spec.name or wanted in spec.aliases), None)


_WAIT = OptionSpec(
    name="wait",
    argument=Argument.OPTIONAL,
    modifier=True,
    argument_help="[:SECONDS]",
    help="Wait for the outcome; without a number, wait indefinitely.",
    harmless=True,
)
_PROPERTIES = OptionSpec(
    name="properties",
    aliases=("prop", "props"),
    argument=Argument.PROPERTIES,
    argument_help=" [NAME=VALUE[,VALUE...][:FORMAT] ...]",
    help="Show or set the common properties; /prop:NAME,... /usedefault resets them.",
)
_PRIVATE = OptionSpec(
    name="privproperties",
    aliases=("priv", "privprop", "privprops"),
    argument=Argument.PROPERTIES,
    argument_help=" [NAME=VALUE[,VALUE...][:FORMAT] ...]",
    help="Show or set the private properties.",
)
_USE_DEFAULT = OptionSpec(name="usedefault", modifier=True, help="With /prop or /priv: reset the named properties.").of(
    *_LISTINGS, harmless=True
)
_HELP = OptionSpec(name="help", aliases=("?",), modifier=True, help="Show this help.", actions=ANY_ACTION)
_RENAME = OptionSpec(
    name="rename",
    aliases=("ren",),
    argument=Argument.REQUIRED,
    needs_name=True,
    argument_help=":NEWNAME",
    help="Rename it.",
)
_REASON = OptionSpec(
    name="reason",
    argument=Argument.REQUIRED,
    modifier=True,
    argument_help=':"TEXT"',
    help="With any change: a reason, which the event history records with your name.",
    may_be_empty=True,
    actions=ANY_CHANGE,
    harmless=True,
)
_WHAT_IF = OptionSpec(
    name="whatif",
    modifier=True,
    help="With any change: dry run. Show the change and its consequences without making it.",
    actions=ANY_CHANGE,
    harmless=True,
)
_COMMON = (_PROPERTIES, _PRIVATE, _USE_DEFAULT, _REASON, _WHAT_IF, _HELP)


def _status(help_: str) -> OptionSpec:
    return OptionSpec(name="status", aliases=("stat", "state"), help=help_, read_only=True)


def _modifier(name: str, argument_help: str, help_: str) -> OptionSpec:
    """Declare a modifier. ``argument_help`` also determines whether it takes an argument."""
    argument = (
        Argument.OPTIONAL if argument_help.startswith("[") else Argument.REQUIRED if argument_help else Argument.NONE
    )
    return OptionSpec(name=name, argument=argument, modifier=True, argument_help=argument_help, help=help_)


def _action(name: str, argument_help: str, help_: str, *aliases: str, needs_name: bool = False) -> OptionSpec:
    return _modifier(name, argument_help, help_)._replace(modifier=False, aliases=aliases, needs_name=needs_name)


def _secrets(*actions: str) -> tuple[OptionSpec, ...]:
    """Return the options for secrets, which set private properties by themselves or together with these actions."""
    marks = _modifier("secret", ":NAME[,NAME...]", "Mark private properties as secret, so that they are never shown.")
    files = _modifier(
        "secretfile", ":NAME=FILE[,...]", "Set secret private properties from files; - is standard input."
    )
    return (
        marks.of("secret", "secretfile", "privproperties", *(each for each in actions if each == "create")),
        files.of("secretfile", "secret", "privproperties", *actions),
    )


def _windows_only(names: str, argument_help: str, help_: str, *, modifier: bool = True) -> OptionSpec:
    name, *aliases = names.split()
    return _modifier(name, argument_help, help_)._replace(
        modifier=modifier, aliases=tuple(aliases), windows_only=True, may_be_empty=True
    )


_NO_ACCOUNT = "The service has no account or password; nodes authenticate with certificates."
_WINDOWS_OPTIONS = (
    _windows_only("user", "[:ACCOUNT]", _NO_ACCOUNT),
    _windows_only("password pass", "[:PASSWORD]", _NO_ACCOUNT),
    _windows_only("skipdc", "", "No domain controller is used."),
    _windows_only("quiet", "", "Redirect the output to /dev/null."),
    _windows_only("verbose verb", "", "The setup log records what was done."),
    _windows_only("unattended unattend", "", "The command never prompts without a terminal."),
    _windows_only(
        "wizard wiz", "", "With /nodes the machines are validated and the settings are chosen automatically."
    ),
    _windows_only("setfailureactions setfail", "[:NODE,...]", "See 'systemctl revert clussvc'.", modifier=False),
    _windows_only(
        "regadminext unregadminext", ":FILE", "The console shows every type from its declaration.", modifier=False
    ),
)
_HOLD = _action(
    "hold", "[:TIME|off]", "Maintenance mode: no automatic restarts or moves for this long (30m, 4h; default 1h)."
)
_NODES = _modifier("nodes", ":HOST,...", "Machines that are not nodes yet; they must be reachable as root over ssh.")
_ON_NODE = OptionSpec(
    name="node",
    argument=Argument.REQUIRED,
    modifier=True,
    argument_help=":NODE",
    help="Only what this node owns; for a parallel group, the instance on this node.",
    only_lists=_LISTINGS,
)


def _checkpoints(what: str, whose: str, kind: str) -> tuple[OptionSpec, ...]:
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
            "add", ":PATH[,PATH...]", f"Checkpoint {what}, so that they follow the resource to the next node{whose}."
        ),
        option("remove", ":PATH[,PATH...]", "Remove these checkpoints."),
        option("", "", f"Show the checkpointed {what}."),
    )


_CHECKPOINTS = (
    *_checkpoints("files or directories", "", ""),
    *_checkpoints("key files", "; they are stored encrypted", "crypto"),
)

CLUSTER = ObjectSpec(
    name="cluster",
    aliases=("c",),
    words="",
    words_max=0,
    help="The cluster as a whole.",
    options=(
        _status("Show the cluster's name, quorum and membership (the default)."),
        OptionSpec(
            name="create", help="Create the cluster NAME on this machine, with /ipaddress (cluster NAME /create ...)."
        ),
        OptionSpec(
            name="ipaddress",
            aliases=("ipaddr",),
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":IP[,IP...]",
            help="With /create and /join: the addresses at which other nodes reach this machine, one per network.",
        ).of("create", "join"),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="With /create and /join: the name of this node; the host name by default.",
        ).of("create", "join", "addnodes"),
        OptionSpec(
            name="port",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":PORT",
            help="With /create and /join: the port for traffic between nodes.",
        ).of("create", "join", "addnodes", needs={"addnodes": "nodes"}),
        OptionSpec(
            name="profile",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":PROFILE",
            help="With /create: the timing profile (lan, fast, wan, loopback).",
        ).of("create", "addnodes", needs={"addnodes": "nodes"}),
        OptionSpec(
            name="join",
            argument=Argument.REQUIRED,
            argument_help=":TOKEN",
            help="On a new machine: join the cluster that issued the token.",
        ),
        OptionSpec(
            name="addnodes",
            aliases=("add",),
            argument=Argument.OPTIONAL,
            argument_help="[:NODE,...]",
            help="On a member: issue a join token for each new node.",
        ),
        OptionSpec(
            name="validfor",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":SECONDS",
            help="With /addnodes: how long the tokens are valid; an hour by default.",
        ).of("addnodes", excludes=("nodes",)),
        OptionSpec(
            name="rename",
            aliases=("ren",),
            argument=Argument.REQUIRED,
            argument_help=":NEWNAME",
            help="Rename the cluster.",
        ),
        OptionSpec(name="version", aliases=("ver",), help="Show the version and the functional level.", read_only=True),
        OptionSpec(
            name="upgrade",
            help="Raise the functional level once all nodes run this release; this cannot be undone.",
        ),
        OptionSpec(name="console", help="Print a one-time sign-in link for this node's web console."),
        _action("sessions", "", "Show who is signed in to the web console, on all nodes.")._replace(read_only=True),
        _action("endsession", ":ID|NAME", "End a console session, or all sessions and links of a user."),
        _action("list", "[:DOMAIN]", "List the clusters that this account can reach; the domain is ignored.")._replace(
            read_only=True
        ),
        _action("update", "", "Show the nodes' releases and the next step of a rolling upgrade.")._replace(
            read_only=True
        ),
        _action("rotatekeys", "", "Rotate the certificate authority and all node keys, without downtime."),
        _action(
            "changepassword", "[:NEW[,OLD]]", "Same as /rotatekeys: the service has keys, not a password.", "changepass"
        )._replace(may_be_empty=True),
        _action("backup", ":FILE", "Write the configuration with all secrets and keys to one file."),
        _action("recover", ":FILE", "Disaster recovery: recreate the cluster from a backup on an empty machine."),
        _action("outcome", ":REQUEST", "Show the outcome of a change whose answer was lost.")._replace(read_only=True),
        _NODES.of("create", "addnodes"),
        OptionSpec(
            name="minimum", aliases=("min",), modifier=True, help="With /create: do not search for a quorum disk."
        ).of("create", harmless=True, excludes=("nodes", "quorumresource")),
        OptionSpec(
            name="quorumresource",
            aliases=("quorum",),
            argument=Argument.OPTIONAL,
            argument_help="[:QUORUM]",
            help="Show the quorum, or set it: majority, local, disk, or the path of a quorum disk.",
        ),
        OptionSpec(
            name="path",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":PLACE",
            help="With /quorum: the quorum disk: a device, a file on a share, or iscsi://HOST/TARGET/LUN.",
        ).of("quorumresource"),
        OptionSpec(
            name="maxlogsize",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":KB",
            help="With /quorum: the maximum size of the log on a quorum disk.",
        ).of("quorumresource", "create"),
        OptionSpec(
            name="renewlog",
            modifier=True,
            help="With /quorum: start a new Raft log, so that a node that has lost its log can rejoin.",
        ).of("quorumresource"),
        OptionSpec(
            name="hold",
            argument=Argument.OPTIONAL,
            modifier=True,
            argument_help=_HOLD.argument_help,
            help=f"{_HOLD.help} With /quorum: the disk lease in ms, or auto.",
        ).of("hold", "quorumresource"),
        OptionSpec(
            name="witness",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":PATH",
            help="With /quorum: a directory on a share that breaks ties in a majority node set, or 'none'.",
        ).of("quorumresource"),
        OptionSpec(
            name="force",
            modifier=True,
            help="With /quorum: overwrite data on the disk. With /witness: accept a share whose server is unknown.",
        ).of("quorumresource", "create", harmless=True),
        OptionSpec(
            name="listnetpriority",
            aliases=("listnetpri",),
            help="Show the internal networks in order of priority.",
            read_only=True,
        ),
        OptionSpec(
            name="setnetpriority",
            aliases=("setnetpri",),
            argument=Argument.REQUIRED,
            argument_help=":NETWORK[,NETWORK...]",
            help="Set the priority order of the internal networks; list all of them.",
        ),
        OptionSpec(
            name="export",
            argument=Argument.OPTIONAL,
            argument_help="[:FILE]",
            help="Write the whole configuration, without secrets, as YAML.",
            read_only=True,
        ),
        OptionSpec(
            name="apply",
            argument=Argument.REQUIRED,
            argument_help=":FILE",
            help="Show the difference from an exported file, and apply it.",
        ),
        OptionSpec(
            name="restore",
            argument=Argument.REQUIRED,
            argument_help=":CURSOR",
            help="Restore the configuration of an event, a time (see events /since), or a backup file.",
        ),
        OptionSpec(name="prune", modifier=True, help="With /apply: delete objects that are not in the file.").of(
            "apply", "restore", harmless=True
        ),
        OptionSpec(name="yes", modifier=True, help="With /apply and /restore: do not ask for confirmation.").of(
            "apply", "restore", harmless=True
        ),
        *_secrets("quorumresource"),
        *(each._replace(aliases=("test",)) if each is _WHAT_IF else each for each in _COMMON),
        *_WINDOWS_OPTIONS,
    ),
)

_NODE = ObjectSpec(
    name="node",
    help="The nodes.",
    options=(
        _status("Show the state of the node or of all nodes (the default)."),
        OptionSpec(name="pause", help="Pause the node: it keeps its groups and accepts no others."),
        OptionSpec(name="drain", modifier=True, help="With /pause: move its groups to other nodes.").of(
            "drain", "pause", harmless_with=("stop", "resume")
        ),
        OptionSpec(name="resume", help="Resume a paused node; groups that /drain moved away return."),
        _HOLD,
        OptionSpec(name="start", help="Start the cluster service on this machine."),
        OptionSpec(name="stop", help="Move the node's groups away and stop its cluster service."),
        OptionSpec(name="evict", help="Remove the stopped node from the cluster."),
        OptionSpec(
            name="forcecleanup",
            aliases=("force",),
            help="On that machine, with its service stopped: remove all node state, without consulting the cluster.",
        ),
        _action(
            "restart", "", "Restart the cluster service in place while its resources keep running, if that is safe."
        ),
        OptionSpec(
            name="confirmdown",
            needs_name=True,
            help="Confirm that the machine is powered off, so that its groups fail over at once.",
        ),
        OptionSpec(name="fence", needs_name=True, help="Power the machine off now with its fence devices (STONITH)."),
        OptionSpec(
            name="clearquarantine", needs_name=True, help="End the quarantine of a node that was lost too often."
        ),
        OptionSpec(
            name="listinterfaces",
            aliases=("listint", "listinterface"),
            help="Show the node's network interfaces.",
            read_only=True,
        ),
        _WAIT.of("drain", "pause", "resume", "start", "stop", "forcecleanup"),
        *_secrets(),
        *_COMMON,
    ),
)

_GROUP = ObjectSpec(
    name="group",
    aliases=("resourcegroup", "resgroup"),
    help="The resource groups.",
    options=(
        _status("Show the state of the group or of all groups (the default)."),
        _ON_NODE.of("status", "create", "online", "offline", *_LISTINGS),
        OptionSpec(name="create", needs_name=True, help="Create a group, empty or from a template."),
        OptionSpec(
            name="template",
            argument=Argument.FILLED,
            modifier=True,
            argument_help=":TEMPLATE [NAME=VALUE ...]",
            help="With /create: also create the resources of a whole service, offline.",
        ).of("create"),
        OptionSpec(name="templates", help="Show the templates and the values that they take.", read_only=True),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the empty group."),
        _RENAME,
        OptionSpec(
            name="moveto",
            aliases=("move",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help="[:NODE]",
            help="Move the group (switchover); without a node, to the best available one.",
        ),
        OptionSpec(
            name="from",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="With /moveto: move the instance of a parallel group that is on this node.",
        ).of("moveto"),
        OptionSpec(
            name="online",
            aliases=("on",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help="[:NODE]",
            help="Bring all its resources online, on that node if one is given.",
        ),
        OptionSpec(name="offline", aliases=("off",), needs_name=True, help="Take all its resources offline."),
        OptionSpec(name="listowners", needs_name=True, help="Show the preferred owners.", read_only=True),
        OptionSpec(
            name="setowners",
            argument=Argument.OPTIONAL,
            needs_name=True,
            argument_help=":NODE[,NODE...]",
            help="Set the preferred owners, most preferred first; an empty list clears them.",
            may_be_empty=True,
        ),
        OptionSpec(
            name="explain", needs_name=True, help="Explain why the group is on its current node.", read_only=True
        ),
        _HOLD._replace(needs_name=True),
        OptionSpec(name="clearfailures", needs_name=True, help="Reset its fail counts, and retry what has failed."),
        _WAIT.of("moveto", "online", "offline"),
        *_secrets("create"),
        *_COMMON,
    ),
)

_RESOURCE = ObjectSpec(
    name="resource",
    aliases=("res",),
    help="The resources.",
    options=(
        _status("Show the state of the resource or of all resources (the default)."),
        _ON_NODE.of("status", "online", "offline", "fail", *_LISTINGS),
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
        _RENAME,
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
        OptionSpec(name="yes", modifier=True, help="With /forceleader: accept the loss of data.").of(
            "forceleader", harmless=True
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
            help="Add a possible owner.",
        ),
        OptionSpec(
            name="removeowner",
            aliases=("remowner",),
            argument=Argument.REQUIRED,
            needs_name=True,
            argument_help=":NODE",
            help="Remove a possible owner.",
        ),
        _action(
            "setdependency",
            '[:"[A] and ([B] or [C])"]',
            "Replace its dependencies with this expression.",
            "setdep",
            needs_name=True,
        )._replace(may_be_empty=True),
        _windows_only(
            "registerdns", "", "A name is published when it comes online or is changed, and daily.", modifier=False
        ),
        *_CHECKPOINTS,
        _WAIT.of("online", "offline"),
        *_secrets("create"),
        *_COMMON,
    ),
)

_FENCE = ObjectSpec(
    name="fence",
    aliases=("fencedevice",),
    help="The fence devices (STONITH), which power nodes off.",
    options=(
        _status("Show the device or all devices (the default)."),
        OptionSpec(name="create", needs_name=True, help="Create a device, with /node and /agent."),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="With /create: the node that it powers off. With /status: only the devices of this node.",
        ).of("create", "status"),
        OptionSpec(
            name="agent",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":AGENT",
            help="With /create: the fence agent, such as fence_ipmilan. With /status: only devices with this agent.",
        ).of("create", "status"),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the device."),
        OptionSpec(
            name="test", needs_name=True, help="Check that the device responds; nothing is powered off.", read_only=True
        ),
        *_secrets("create"),
        *_COMMON,
    ),
)

_RESOURCE_TYPE = ObjectSpec(
    name="resourcetype",
    aliases=("restype", "type"),
    default="list",
    help="The resource types.",
    options=(
        OptionSpec(name="list", help="List the types (the default).", read_only=True),
        OptionSpec(name="listowners", needs_name=True, help="Show the nodes on which it is installed.", read_only=True),
        OptionSpec(name="create", needs_name=True, help="Register a type that an installed package provides."),
        OptionSpec(
            name="dllname",
            aliases=("dll",),
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":FILE",
            help="With /create: accepted but not needed; a type is found by its name.",
        ).of("create", harmless=True),
        OptionSpec(
            name="type",
            argument=Argument.OPTIONAL,
            modifier=True,
            argument_help="[:NAME]",
            help="With /create: the type's name in the package; it must equal NAME.",
        ).of("create", may_be_empty=True),
        OptionSpec(
            name="isalive",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":MS",
            help="With /create: milliseconds between thorough (is-alive) health checks.",
        ).of("create"),
        OptionSpec(
            name="looksalive",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":MS",
            help="With /create: milliseconds between cheap (looks-alive) health checks.",
        ).of("create"),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Unregister a type that no resource uses."),
        OptionSpec(
            name="check",
            argument=Argument.FILLED,
            needs_name=True,
            argument_help=":VALUE [NAME=VALUE ...]",
            help="Test the life cycle of a script, agent or other resource on this machine, without a cluster.",
        ),
        *_COMMON,
    ),
)

_NETWORK = ObjectSpec(
    name="network",
    aliases=("net",),
    help="The networks that connect the nodes with each other and with clients.",
    options=(
        _status("Show the state of the network or of all networks (the default)."),
        _RENAME,
        OptionSpec(
            name="listinterfaces",
            aliases=("listint", "listinterface"),
            help="Show the interfaces of the nodes on it.",
            read_only=True,
        ),
        *_COMMON,
    ),
)

_NET_INTERFACE = ObjectSpec(
    name="netinterface",
    aliases=("netint",),
    words="",
    words_max=0,
    help="The network interfaces of the nodes.",
    options=(
        _status("Show the interfaces (the default)."),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NODE",
            help="Only those of this node.",
        ).of(*ANY_ACTION),
        OptionSpec(
            name="network",
            aliases=("net",),
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NETWORK",
            help="Only those on this network.",
        ).of(*ANY_ACTION),
        *_COMMON,
    ),
)

_SIMULATE = ObjectSpec(
    name="simulate",
    words="node NAME down|pause|resume|up  |  network|site NAME down  |  any node|network|site down"
    "  |  group NAME moveto [NODE]  |  resource NAME fail",
    words_max=4,
    default="simulate",
    help="Show what the cluster would do after an event; nothing is changed.",
    options=(OptionSpec(name="simulate", modifier=True, help="(The default.)").of("simulate"), _HELP),
)

_EXPLAIN = ObjectSpec(
    name="explain",
    words="[[group|resource|node|network] NAME]",
    words_max=2,
    default="explain",
    help="Explain an object's current or past state; without a name, the cluster's health.",
    options=(
        OptionSpec(name="explain", modifier=True, help="(The default.)").of("explain"),
        _modifier("at", ":TIME", "Explain its state at that time: 03:12, or as with events /since.").of("explain"),
        _modifier("last", "", "Explain its last outage: cause, timeline, downtime and preceding changes.").of(
            "explain"
        ),
        _modifier("node", ":NODE", "Explain why it is not on that node.").of("explain"),
        _modifier("changes", "", "Show who changed its properties.").of("explain"),
        _modifier("refusals", "", "Show the changes that were refused within 24 hours, and why.").of("explain"),
        _HELP,
    ),
)

_REPORT = _modifier("report", ":FILE", "Also write an HTML report with diagrams of dependencies, networks and disks.")

_VALIDATE = ObjectSpec(
    name="validate",
    words="[GROUP ...]",
    words_max=1_000,
    default="validate",
    help="Check for faults and weaknesses, without disruption; for groups, check every possible owner.",
    options=(
        _NODES.of("validate"),
        _modifier("port", ":PORT", "With /nodes: the port that the nodes will use.").of(
            "validate", needs={"validate": "nodes"}, harmless=True
        ),
        _REPORT.of("validate"),
        _HELP,
    ),
)

_DIAGNOSE = ObjectSpec(
    name="diagnose",
    words="",
    words_max=0,
    default="diagnose",
    help="Search the event history and all service logs for known failure patterns.",
    options=(
        _modifier("since", ":TIME", "Search from this time on; the last week by default.").of("diagnose"),
        _REPORT.of("diagnose"),
        _HELP,
    ),
)

_STRESS = ObjectSpec(
    name="stress",
    words="GROUP ...",
    words_max=1_000,
    default="stress",
    help="Failover test: repeatedly fail, restart and move groups, and report the recovery times.",
    options=(
        _modifier("minutes", ":MINUTES", "Run for this long, then finish the round; 1 by default.").of(
            "stress", excludes=("seconds",)
        ),
        _modifier("seconds", ":SECONDS", "Like /minutes, in seconds.").of("stress"),
        _modifier("yes", "", "Accept that clients will be interrupted.").of("stress"),
        _REASON,
        _HELP,
    ),
)

_LOG = ObjectSpec(
    name="log",
    words="",
    words_max=0,
    default="list",
    help="The service logs of all nodes, merged by time.",
    options=(
        OptionSpec(name="list", help="Show the last ten minutes (the default).", read_only=True),
        OptionSpec(
            name="generate", aliases=("gen", "g"), help="Write one file per node, and a merged one.", read_only=True
        ),
        OptionSpec(
            name="support",
            argument=Argument.OPTIONAL,
            argument_help="[:FILE]",
            help="Write a support bundle with logs, events, configuration and findings, without secrets.",
            read_only=True,
        ),
        _modifier("copy", "[:FOLDER]", "With /gen: the output directory; the current one by default.").of(
            "generate", harmless=True
        ),
        _modifier("span", ":MINUTES", "Only this many minutes back.").of("list", "generate", "support", harmless=True),
        _modifier("node", ":NODE", "Only this node's log.").of("list", "generate", "support"),
        _modifier("localtime", "", "Use this machine's time zone instead of UTC.").of(
            "list", "generate", "support", harmless=True
        ),
        _modifier(
            "level", ":0..5", "Set the log level of all nodes: errors (1), warnings (2), normal (3) or everything."
        ).of("level", "size", "trace"),
        _modifier("size", ":MB", "Set the size of each of a node's two log files.").of("level", "size", "trace"),
        _modifier("trace", ":PART[,PART...]", "Trace these components of the service on all nodes, or 'off'.").of(
            "level", "size", "trace"
        ),
        _REASON,
        _HELP,
    ),
)

_IMPORT = ObjectSpec(
    name="import",
    words="FILE",
    default="list",
    help="Import a Pacemaker configuration (CIB XML) as groups and resources.",
    options=(
        OptionSpec(
            name="list", modifier=True, help="Show what would be created and what is not translated (the default)."
        ).of("list", excludes=("yes",)),
        OptionSpec(name="yes", modifier=True, help="Create the groups and resources, offline.").of("list"),
        _HELP,
    ),
)

_MONITOR = ObjectSpec(
    name="monitor",
    words="",
    words_max=0,
    default="monitor",
    help="A live view of group owners and events in the terminal.",
    options=(
        OptionSpec(name="once", modifier=True, help="Print the view once, as without a terminal.").of("monitor"),
        _HELP,
    ),
)

_EVENTS = ObjectSpec(
    name="events",
    words="",
    words_max=0,
    default="list",
    help="The event history (audit trail).",
    options=(
        OptionSpec(name="list", modifier=True, help="Show the newest events (the default).").of("list"),
        OptionSpec(
            name="after",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":CURSOR",
            help="Only events after this cursor.",
        ).of("list"),
        OptionSpec(
            name="limit",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":COUNT",
            help="The maximum number of events; 50 by default.",
        ).of("list"),
        OptionSpec(
            name="since",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":TIME",
            help="Only events since this time: 2026-12-31, '2026-12-31 23:59' (UTC), or 90m, 12h, 7d ago.",
        ).of("list"),
        OptionSpec(
            name="until",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":TIME",
            help="Only events up to this time.",
        ).of("list"),
        OptionSpec(
            name="object",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":NAME",
            help="Only events about this group, resource, node or other object.",
        ).of("list"),
        OptionSpec(
            name="by",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":PERSON",
            help="Only changes made by this administrator.",
        ).of("list"),
        OptionSpec(
            name="kind",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":KIND",
            help="Only events of this kind (group) or name (group.moved); --output json shows both.",
        ).of("list"),
        _modifier("csv", "", "Print CSV for a spreadsheet.").of("list", excludes=("follow",), harmless=True),
        OptionSpec(name="follow", modifier=True, help="Keep printing new events until interrupted.").of("list"),
        _HELP,
    ),
)

_VALIDATE_TIMING = ObjectSpec(
    name="validate-timing",
    words="",
    words_max=0,
    default="measure",
    help="Measure heartbeat latency and jitter, and recommend a timing profile.",
    options=(
        OptionSpec(name="measure", modifier=True, help="(The default.)").of("measure"),
        OptionSpec(
            name="seconds",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":SECONDS",
            help="Measure for this long; 10 by default. A longer run under load is more reliable.",
        ).of("measure"),
        _HELP,
    ),
)

_ADMIN_CERTIFICATE = ObjectSpec(
    name="admincert",
    words="NAME",
    default="create",
    help="Client certificates for remote administration.",
    options=(
        OptionSpec(name="create", help="Issue a certificate and write it to a directory (the default)."),
        _action("list", "", "List the issued certificates.")._replace(read_only=True),
        _action("revoke", "[:KEY]", "Revoke that certificate of this name, or all of them.", needs_name=True),
        _WAIT.of("create", help="First wait until the node is a member."),
        _REASON,
        OptionSpec(
            name="role",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":ROLE",
            help="read-only, operator or administrator; read-only by default.",
        ).of("create"),
        OptionSpec(
            name="folder",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":FOLDER",
            help="The output directory; ~/.config/clussvc/CLUSTER by default, - for standard output.",
        ).of("create", harmless=True),
        _HELP,
    ),
)

OBJECTS: Final[Mapping[str, ObjectSpec]] = {
    spec.name: spec
    for spec in (
        CLUSTER,
        _NODE,
        _GROUP,
        _RESOURCE,
        _FENCE,
        _RESOURCE_TYPE,
        _NETWORK,
        _NET_INTERFACE,
        _SIMULATE,
        _EXPLAIN,
        _IMPORT,
        _VALIDATE,
        _VALIDATE_TIMING,
        _DIAGNOSE,
        _STRESS,
        _LOG,
        _MONITOR,
        _EVENTS,
        _ADMIN_CERTIFICATE,
    )
}
"""All objects, by name."""

LATER_OBJECTS: Final = ("import", "monitor", "validate", "diagnose", "stress", "log")
"""Objects added in later releases. An existing cluster may have one of these words as its name."""

OBJECT_WORDS: Final = {
    **{f"{spec.name}s": spec for spec in OBJECTS.values() if spec.name in ("node", "group", "resource", "network")},
    **{word: spec for spec in OBJECTS.values() for word in (spec.name, *spec.aliases)},
}
"""The objects by every accepted word: names, abbreviations and some plurals."""
