"""The tables of the language of cluster.exe: the objects with their short forms, and the options of each.

Abbreviations are the *fixed* ones of the original: words of their own, not free prefixes. The help is made of these
tables, and so is the understanding of a command line (:mod:`cluster_cli.syntax`).
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, unique
from types import MappingProxyType
from typing import Any, Final, NamedTuple


@unique
class Argument(Enum):
    """What may follow an option."""

    NONE = "none"
    OPTIONAL = "optional"
    REQUIRED = "required"
    PROPERTIES = "properties"
    """``Name=Value[,Value...][:Format]`` in the words that follow, or attached."""
    FILLED = "filled"
    """One that is required, and then ``name=value`` in the words that follow."""


class OptionSpec(NamedTuple):
    """One option of one object."""

    name: str
    aliases: tuple[str, ...] = ()
    argument: Argument = Argument.NONE
    modifier: bool = False
    """True: it refines another option and is nothing to do by itself."""
    needs_name: bool = False
    """True: the object's name must be given."""
    shown: str = ""
    """How the argument is written in the help, ``:GROUP``."""
    help: str = ""
    idle: bool = False
    """It meant something on Windows alone; ``help`` says what takes its place."""
    reads: bool = False
    """Of an action: it changes nothing in the cluster."""
    may_be_empty: bool = False
    """``/option:`` with nothing after the colon is meaningful. Otherwise it is taken for an unset shell variable."""
    actions: tuple[str, ...] = ()
    """Of a modifier: the actions it belongs to. Its own name among them makes it an action when no other is given."""
    harmless: bool = False
    """With other actions it causes a warning instead of an error, because ignoring it cannot widen the action."""
    harmless_with: tuple[str, ...] = ()
    """The same, for these actions only."""
    only_lists: tuple[str, ...] = ()
    """Those of its actions to which it belongs only while they list values."""
    needs: Mapping[str, str] = MappingProxyType({})
    """For some of its actions, another option that must be given too."""
    excludes: tuple[str, ...] = ()
    """Options with which it cannot be combined."""

    def of(self, *actions: str, **rules: Any) -> OptionSpec:
        """This modifier for these actions, with further fields set."""
        return self._replace(actions=actions, **rules)


ANY_ACTION: Final = ("*",)
ANY_CHANGE: Final = ("*change",)
"""Values of ``OptionSpec.actions``: every action of the object, and every action that changes the cluster."""
_LISTINGS: Final = ("properties", "privproperties")


class ObjectSpec(NamedTuple):
    """One kind of object that commands name."""

    name: str
    aliases: tuple[str, ...] = ()
    words: str = "[NAME]"
    """The positional words, for the help."""
    words_max: int = 1
    default: str = "status"
    """The option that is meant when none is given."""
    options: tuple[OptionSpec, ...] = ()
    help: str = ""

    def option(self, word: str) -> OptionSpec | None:
        """The option of that name or abbreviation, whatever the case of its letters."""
        wanted = word.casefold()
        return next((spec for spec in self.options if wanted == spec.name or wanted in spec.aliases), None)


_WAIT = OptionSpec(
    name="wait",
    argument=Argument.OPTIONAL,
    modifier=True,
    shown="[:SECONDS]",
    help="Wait for the outcome; without a number, for as long as it takes.",
    harmless=True,
)
_PROPERTIES = OptionSpec(
    name="properties",
    aliases=("prop", "props"),
    argument=Argument.PROPERTIES,
    shown=" [NAME=VALUE[,VALUE...][:FORMAT] ...]",
    help="Show or set the common properties; /prop:NAME,... /usedefault resets them.",
)
_PRIVATE = OptionSpec(
    name="privproperties",
    aliases=("priv", "privprop", "privprops"),
    argument=Argument.PROPERTIES,
    shown=" [NAME=VALUE[,VALUE...][:FORMAT] ...]",
    help="Show or set the private properties.",
)
_USE_DEFAULT = OptionSpec(name="usedefault", modifier=True, help="With /prop or /priv: reset the named properties.").of(
    *_LISTINGS, harmless=True
)
_HELP = OptionSpec(name="help", aliases=("?",), modifier=True, help="Show this.", actions=ANY_ACTION)
_RENAME = OptionSpec(
    name="rename",
    aliases=("ren",),
    argument=Argument.REQUIRED,
    needs_name=True,
    shown=":NEWNAME",
    help="Give it another name.",
)
_REASON = OptionSpec(
    name="reason",
    argument=Argument.REQUIRED,
    modifier=True,
    shown=':"TEXT"',
    help="With every change: why it is made; the event history keeps it, with your name.",
    may_be_empty=True,
    actions=ANY_CHANGE,
    harmless=True,
)
_WHAT_IF = OptionSpec(
    name="whatif",
    modifier=True,
    help="With every change: show what would change and follow, and change nothing.",
    actions=ANY_CHANGE,
    harmless=True,
)
_COMMON = (_PROPERTIES, _PRIVATE, _USE_DEFAULT, _REASON, _WHAT_IF, _HELP)


def _status(help_: str) -> OptionSpec:
    return OptionSpec(name="status", aliases=("stat", "state"), help=help_, reads=True)


def _with(name: str, shown: str, help_: str) -> OptionSpec:
    """One that refines another; how it is shown says what argument it takes."""
    argument = Argument.OPTIONAL if shown.startswith("[") else Argument.REQUIRED if shown else Argument.NONE
    return OptionSpec(name=name, argument=argument, modifier=True, shown=shown, help=help_)


def _does(name: str, shown: str, help_: str, *aliases: str, needs_name: bool = False) -> OptionSpec:
    return _with(name, shown, help_)._replace(modifier=False, aliases=aliases, needs_name=needs_name)


def _secrets(*actions: str) -> tuple[OptionSpec, ...]:
    """The options for secrets, which set private properties by themselves or together with these actions."""
    marks = _with("secret", ":NAME[,NAME...]", "Mark private properties as secret, so that they are never shown.")
    files = _with("secretfile", ":NAME=FILE[,...]", "Set secret private properties from files; - is standard input.")
    return (
        marks.of("secret", "secretfile", "privproperties", *(each for each in actions if each == "create")),
        files.of("secretfile", "secret", "privproperties", *actions),
    )


def _idle(names: str, shown: str, help_: str, *, modifier: bool = True) -> OptionSpec:
    name, *aliases = names.split()
    return _with(name, shown, help_)._replace(modifier=modifier, aliases=tuple(aliases), idle=True, may_be_empty=True)


_NO_ACCOUNT = "The service has no account and no password; nodes know each other by certificates."
_OF_WINDOWS = (
    _idle("user", "[:ACCOUNT]", _NO_ACCOUNT),
    _idle("password pass", "[:PASSWORD]", _NO_ACCOUNT),
    _idle("skipdc", "", "No domain controller is asked."),
    _idle("quiet", "", "Send the output to /dev/null."),
    _idle("verbose verb", "", "The setup log has what was done."),
    _idle("unattended unattend", "", "Nothing is asked without a terminal."),
    _idle("wizard wiz", "", "With /nodes the machines are examined, and the rest is chosen."),
    _idle("setfailureactions setfail", "[:NODE,...]", "See 'systemctl revert clussvc'.", modifier=False),
    _idle("regadminext unregadminext", ":FILE", "The console shows every type by its declaration.", modifier=False),
)
_HOLD = _does(
    "hold", "[:TIME|off]", "For so long (30m, 4h; an hour by default) nothing is restarted or moved by itself."
)
_NODES = _with("nodes", ":HOST,...", "Machines that are no nodes yet, as ssh reaches them as root.")
_ON_NODE = OptionSpec(
    name="node",
    argument=Argument.REQUIRED,
    modifier=True,
    shown=":NODE",
    help="Only what this node owns; of a parallel group, the instance that it has.",
    only_lists=_LISTINGS,
)


def _checkpoints(what: str, whose: str, kind: str) -> tuple[OptionSpec, ...]:
    """The three options for what follows a resource."""

    def option(verb: str, shown: str, help_: str) -> OptionSpec:
        aliases = tuple(f"{verb}{kind}{short}" for short in ("chk", "check", "chkpoints"))
        argument = Argument.REQUIRED if shown else Argument.NONE
        name = f"{verb}{kind}checkpoints"
        return OptionSpec(
            name=name, aliases=aliases, argument=argument, needs_name=True, shown=shown, help=help_, reads=not verb
        )

    return (
        option("add", ":PATH[,PATH...]", f"Have {what} follow it to the next node{whose}."),
        option("remove", ":PATH[,PATH...]", "The inverse."),
        option("", "", f"Show the {what} that follow it."),
    )


_CHECKPOINTS = (
    *_checkpoints("files or folders", "", ""),
    *_checkpoints("keys in files", ", encrypted wherever the cluster stores them", "crypto"),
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
            shown=":IP[,IP...]",
            help="With /create and /join: the addresses of this machine for the other nodes, one for each network.",
        ).of("create", "join"),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":NODE",
            help="With /create and /join: the name of this node; the host name otherwise.",
        ).of("create", "join", "addnodes"),
        OptionSpec(
            name="port", argument=Argument.REQUIRED, modifier=True, shown=":PORT", help="With /create and /join."
        ).of("create", "join", "addnodes", needs={"addnodes": "nodes"}),
        OptionSpec(
            name="profile",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":PROFILE",
            help="With /create: the timing profile (lan, fast, wan, loopback).",
        ).of("create", "addnodes", needs={"addnodes": "nodes"}),
        OptionSpec(
            name="join",
            argument=Argument.REQUIRED,
            shown=":TOKEN",
            help="On a new machine: join the cluster that made the token.",
        ),
        OptionSpec(
            name="addnodes",
            aliases=("add",),
            argument=Argument.OPTIONAL,
            shown="[:NODE,...]",
            help="On a member: make a join token for each new node.",
        ),
        OptionSpec(
            name="validfor",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":SECONDS",
            help="With /addnodes: how long the tokens can be used; an hour by default.",
        ).of("addnodes", excludes=("nodes",)),
        OptionSpec(
            name="rename",
            aliases=("ren",),
            argument=Argument.REQUIRED,
            shown=":NEWNAME",
            help="Give the cluster another name.",
        ),
        OptionSpec(name="version", aliases=("ver",), help="Show the versions.", reads=True),
        OptionSpec(
            name="upgrade",
            help="Let the nodes use what this release brings, once each of them runs it; there is no way back.",
        ),
        OptionSpec(name="console", help="Show a link that lets you into the web console of the node, once."),
        _does("sessions", "", "Show who is signed in to the web console, on all nodes.")._replace(reads=True),
        _does("endsession", ":ID|NAME", "End a console session, or all sessions and links of a person."),
        _does("list", "[:DOMAIN]", "List the clusters that this account can reach, whatever the domain.")._replace(
            reads=True
        ),
        _does("update", "", "Show the releases of the nodes, and the next step of an update.")._replace(reads=True),
        _does("rotatekeys", "", "Exchange the authority and all keys of the nodes, while everything runs."),
        _does(
            "changepassword", "[:NEW[,OLD]]", "The same: the service has keys, and no password.", "changepass"
        )._replace(may_be_empty=True),
        _does("backup", ":FILE", "Write the configuration with all secrets and keys into one file."),
        _does("recover", ":FILE", "On an empty machine, when all nodes are lost: begin again with a backup."),
        _does("outcome", ":REQUEST", "Say what came of a change whose answer was lost.")._replace(reads=True),
        _NODES.of("create", "addnodes"),
        OptionSpec(name="minimum", aliases=("min",), modifier=True, help="With /create: look for no quorum disk.").of(
            "create", harmless=True, excludes=("nodes", "quorumresource")
        ),
        OptionSpec(
            name="quorumresource",
            aliases=("quorum",),
            argument=Argument.OPTIONAL,
            shown="[:QUORUM]",
            help="Show the quorum, or choose it: majority, local, disk, or the place of a quorum disk.",
        ),
        OptionSpec(
            name="path",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":PLACE",
            help="With /quorum: where the quorum disk is: a device, a file on a share, iscsi://HOST/TARGET/LUN.",
        ).of("quorumresource"),
        OptionSpec(
            name="maxlogsize",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":KB",
            help="With /quorum: how long the log on a quorum disk may grow.",
        ).of("quorumresource", "create"),
        OptionSpec(
            name="renewlog",
            modifier=True,
            help="With /quorum: begin the log of a majority anew, for a node that has lost its part of it.",
        ).of("quorumresource"),
        OptionSpec(
            name="hold",
            argument=Argument.OPTIONAL,
            modifier=True,
            shown=_HOLD.shown,
            help=f"{_HOLD.help} With /quorum: the ms for which a write keeps the owner of the disk in office, or auto.",
        ).of("hold", "quorumresource"),
        OptionSpec(
            name="witness",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":PATH",
            help="With /quorum: a folder on a share that breaks ties of a majority node set, or 'none'.",
        ).of("quorumresource"),
        OptionSpec(
            name="force",
            modifier=True,
            help="With /quorum: overwrite what lies on the disk. With /witness: whoever serves the share.",
        ).of("quorumresource", "create", harmless=True),
        OptionSpec(
            name="listnetpriority",
            aliases=("listnetpri",),
            help="Show the internal networks in the order of their use.",
            reads=True,
        ),
        OptionSpec(
            name="setnetpriority",
            aliases=("setnetpri",),
            argument=Argument.REQUIRED,
            shown=":NETWORK[,NETWORK...]",
            help="Order the internal networks, all of which must be named.",
        ),
        OptionSpec(
            name="export",
            argument=Argument.OPTIONAL,
            shown="[:FILE]",
            help="Write the whole configuration, without secrets, as YAML.",
            reads=True,
        ),
        OptionSpec(
            name="apply",
            argument=Argument.REQUIRED,
            shown=":FILE",
            help="Show what differs from such a file, and make the cluster so.",
        ),
        OptionSpec(
            name="restore",
            argument=Argument.REQUIRED,
            shown=":CURSOR",
            help="Go back to what the configuration was at that event, at a time (see events /since), or in a backup.",
        ),
        OptionSpec(name="prune", modifier=True, help="With /apply: delete what the file does not name.").of(
            "apply", "restore", harmless=True
        ),
        OptionSpec(name="yes", modifier=True, help="With /apply and /restore: make the change without a question.").of(
            "apply", "restore", harmless=True
        ),
        *_secrets("quorumresource"),
        *(each._replace(aliases=("test",)) if each is _WHAT_IF else each for each in _COMMON),
        *_OF_WINDOWS,
    ),
)

_NODE = ObjectSpec(
    name="node",
    help="The nodes.",
    options=(
        _status("Show the state of the node or of all nodes (the default)."),
        OptionSpec(name="pause", help="The node keeps its groups and takes no more."),
        OptionSpec(name="drain", modifier=True, help="With /pause: move its groups to other nodes.").of(
            "drain", "pause", harmless_with=("stop", "resume")
        ),
        OptionSpec(name="resume", help="End a pause; what was moved away with /drain comes back."),
        _HOLD,
        OptionSpec(name="start", help="Start the cluster service of this machine."),
        OptionSpec(name="stop", help="Hand the node's groups over and stop its cluster service."),
        OptionSpec(name="evict", help="Remove the stopped node from the cluster."),
        OptionSpec(
            name="forcecleanup",
            aliases=("force",),
            help="On that machine, its service stopped: remove all that makes it a node, whatever the cluster thinks.",
        ),
        _does("restart", "", "Restart the cluster service while its resources run on, where that is safe."),
        OptionSpec(
            name="confirmdown",
            needs_name=True,
            help="You have made sure that the machine is off: take its groups over at once.",
        ),
        OptionSpec(name="fence", needs_name=True, help="Have its fence devices switch the machine off now."),
        OptionSpec(name="clearquarantine", needs_name=True, help="Let a node in again that was lost too often."),
        OptionSpec(
            name="listinterfaces", aliases=("listint", "listinterface"), help="Show the node's addresses.", reads=True
        ),
        _WAIT.of("drain", "pause", "resume", "start", "stop", "forcecleanup"),
        *_secrets(),
        *_COMMON,
    ),
)

_GROUP = ObjectSpec(
    name="group",
    aliases=("resourcegroup", "resgroup"),
    help="The groups of resources.",
    options=(
        _status("Show the state of the group or of all groups (the default)."),
        _ON_NODE.of("status", "create", "online", "offline", *_LISTINGS),
        OptionSpec(name="create", needs_name=True, help="Create a group, empty or by a template."),
        OptionSpec(
            name="template",
            argument=Argument.FILLED,
            modifier=True,
            shown=":TEMPLATE [NAME=VALUE ...]",
            help="With /create: with the resources of a whole service, offline.",
        ).of("create"),
        OptionSpec(name="templates", help="Show the templates and the values that they take.", reads=True),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the empty group."),
        _RENAME,
        OptionSpec(
            name="moveto",
            aliases=("move",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            shown="[:NODE]",
            help="Move the group; without a node, to the best possible one.",
        ),
        OptionSpec(
            name="from",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":NODE",
            help="With /moveto: which instance of a parallel group, by the node that has it.",
        ).of("moveto"),
        OptionSpec(
            name="online",
            aliases=("on",),
            argument=Argument.OPTIONAL,
            needs_name=True,
            shown="[:NODE]",
            help="Bring all its resources online, there if a node is given.",
        ),
        OptionSpec(name="offline", aliases=("off",), needs_name=True, help="Take all its resources offline."),
        OptionSpec(name="listowners", needs_name=True, help="Show the preferred owners.", reads=True),
        OptionSpec(
            name="setowners",
            argument=Argument.OPTIONAL,
            needs_name=True,
            shown=":NODE[,NODE...]",
            help="Set the preferred owners, best first; nothing clears them.",
            may_be_empty=True,
        ),
        OptionSpec(name="explain", needs_name=True, help="Say why the group is where it is.", reads=True),
        _HOLD._replace(needs_name=True),
        OptionSpec(name="clearfailures", needs_name=True, help="Forget its failures, and try again what has given up."),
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
            shown=":GROUP",
            help="With /create: the group it belongs to. With other actions: only resources of this group.",
        ).of(*ANY_ACTION),
        OptionSpec(
            name="type",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":TYPE",
            help="With /create: its type. Otherwise: only resources of this type.",
        ).of(*ANY_ACTION),
        OptionSpec(name="separate", modifier=True, help="With /create: a resource monitor of its own.").of(
            "create", harmless=True
        ),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the resource."),
        _RENAME,
        OptionSpec(
            name="moveto",
            aliases=("move",),
            argument=Argument.REQUIRED,
            needs_name=True,
            shown=":GROUP",
            help="Put it, with all that is tied to it by dependencies, into another group.",
        ),
        OptionSpec(name="online", aliases=("on",), needs_name=True, help="Bring it online, after what it depends on."),
        OptionSpec(name="offline", aliases=("off",), needs_name=True, help="Take it offline, after its dependents."),
        OptionSpec(name="fail", needs_name=True, help="Treat it as failed, to try its restart policy."),
        OptionSpec(
            name="maintenance",
            aliases=("maint", "maintenancemode"),
            argument=Argument.OPTIONAL,
            needs_name=True,
            shown="[:on|off]",
            help="While somebody works at it, its failures count for nothing.",
        ),
        OptionSpec(
            name="forceleader",
            argument=Argument.REQUIRED,
            needs_name=True,
            shown=":NODE",
            help="Nobody in step is left: let the copy on that node lead, which may lack commits.",
        ),
        OptionSpec(name="yes", modifier=True, help="With /forceleader: what is missing there may be lost.").of(
            "forceleader", harmless=True
        ),
        OptionSpec(
            name="listdependencies",
            aliases=("listdep",),
            needs_name=True,
            help="Show what it depends on directly.",
            reads=True,
        ),
        OptionSpec(
            name="adddependency",
            aliases=("adddep",),
            argument=Argument.REQUIRED,
            needs_name=True,
            shown=":RESOURCE",
            help="It needs that resource online first.",
        ),
        OptionSpec(
            name="removedependency",
            aliases=("removedep",),
            argument=Argument.REQUIRED,
            needs_name=True,
            shown=":RESOURCE",
            help="The inverse of /adddep.",
        ),
        OptionSpec(name="listowners", needs_name=True, help="Show the possible owners.", reads=True),
        OptionSpec(
            name="addowner",
            argument=Argument.REQUIRED,
            needs_name=True,
            shown=":NODE",
            help="Allow it on one more node.",
        ),
        OptionSpec(
            name="removeowner",
            aliases=("remowner",),
            argument=Argument.REQUIRED,
            needs_name=True,
            shown=":NODE",
            help="Forbid it on a node.",
        ),
        _does(
            "setdependency", '[:"[A] and ([B] or [C])"]', "It needs these and no others.", "setdep", needs_name=True
        )._replace(may_be_empty=True),
        _idle("registerdns", "", "A name is published when it comes online or is changed, and daily.", modifier=False),
        *_CHECKPOINTS,
        _WAIT.of("online", "offline"),
        *_secrets("create"),
        *_COMMON,
    ),
)

_FENCE = ObjectSpec(
    name="fence",
    aliases=("fencedevice",),
    help="The fence devices: what can switch nodes off.",
    options=(
        _status("Show the device or all devices (the default)."),
        OptionSpec(name="create", needs_name=True, help="Create a device, with /node and /agent."),
        OptionSpec(
            name="node",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":NODE",
            help="With /create: the node that it switches off. With /status: only the devices of this node.",
        ).of("create", "status"),
        OptionSpec(
            name="agent",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":AGENT",
            help="With /create: the fence agent, such as fence_ipmilan. With /status: only devices with this agent.",
        ).of("create", "status"),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Delete the device."),
        OptionSpec(
            name="test", needs_name=True, help="See whether the device answers; nothing is switched.", reads=True
        ),
        *_secrets("create"),
        *_COMMON,
    ),
)

_RESOURCE_TYPE = ObjectSpec(
    name="resourcetype",
    aliases=("restype", "type"),
    default="list",
    help="The types of resources.",
    options=(
        OptionSpec(name="list", help="List the types (the default).", reads=True),
        OptionSpec(name="listowners", needs_name=True, help="Show the nodes on which it is installed.", reads=True),
        OptionSpec(name="create", needs_name=True, help="Let the cluster know a type that an installed package has."),
        OptionSpec(
            name="dllname",
            aliases=("dll",),
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":FILE",
            help="With /create: understood and not needed; a type is found by its name.",
        ).of("create", harmless=True),
        OptionSpec(
            name="type",
            argument=Argument.OPTIONAL,
            modifier=True,
            shown="[:NAME]",
            help="With /create: its name in the package, which is NAME.",
        ).of("create", may_be_empty=True),
        OptionSpec(
            name="isalive",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":MS",
            help="With /create: milliseconds between thorough health checks.",
        ).of("create"),
        OptionSpec(
            name="looksalive",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":MS",
            help="With /create: milliseconds between cheap health checks.",
        ).of("create"),
        OptionSpec(name="delete", aliases=("del",), needs_name=True, help="Forget a type that no resource uses."),
        OptionSpec(
            name="check",
            argument=Argument.FILLED,
            needs_name=True,
            shown=":VALUE [NAME=VALUE ...]",
            help="Run a script, an agent or another resource through its life on this machine, without a cluster.",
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
            reads=True,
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
            name="node", argument=Argument.REQUIRED, modifier=True, shown=":NODE", help="Only those of this node."
        ).of(*ANY_ACTION),
        OptionSpec(
            name="network",
            aliases=("net",),
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":NETWORK",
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
    help="Say what the cluster would do; nothing is changed.",
    options=(OptionSpec(name="simulate", modifier=True, help="(The default.)").of("simulate"), _HELP),
)

_EXPLAIN = ObjectSpec(
    name="explain",
    words="[[group|resource|node|network] NAME]",
    words_max=2,
    default="explain",
    help="Say why something is as it is, or was; without a name, whether all is well.",
    options=(
        OptionSpec(name="explain", modifier=True, help="(The default.)").of("explain"),
        _with("at", ":TIME", "How it stood then, and why: 03:12, or as with events /since.").of("explain"),
        _with("last", "", "Its last outage: the cause, each step, what clients missed, what was changed before.").of(
            "explain"
        ),
        _with("node", ":NODE", "Why it is not on that node.").of("explain"),
        _with("changes", "", "Who has changed what of it.").of("explain"),
        _with("refusals", "", "Which changes were refused in a day, and why.").of("explain"),
        _HELP,
    ),
)

_REPORT = _with("report", ":FILE", "Also write a page with pictures of dependencies, networks and disks.")

_VALIDATE = ObjectSpec(
    name="validate",
    words="[GROUP ...]",
    words_max=1_000,
    default="validate",
    help="Look for what is wrong or weak, without harm; of groups, whether every possible owner could run them.",
    options=(
        _NODES.of("validate"),
        _with("port", ":PORT", "With /nodes: the port that they are to use.").of(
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
    help="Look for known patterns in the history and in the logs of all nodes.",
    options=(_with("since", ":TIME", "A week by default.").of("diagnose"), _REPORT.of("diagnose"), _HELP),
)

_STRESS = ObjectSpec(
    name="stress",
    words="GROUP ...",
    words_max=1_000,
    default="stress",
    help="Fail, restart and move groups again and again, and say how they bore it.",
    options=(
        _with("minutes", ":MINUTES", "For so long, and to the end of the round; 1 by default.").of(
            "stress", excludes=("seconds",)
        ),
        _with("seconds", ":SECONDS", "The same.").of("stress"),
        _with("yes", "", "Their clients may be interrupted.").of("stress"),
        _REASON,
        _HELP,
    ),
)

_LOG = ObjectSpec(
    name="log",
    words="",
    words_max=0,
    default="list",
    help="The logs of all nodes, by one clock.",
    options=(
        OptionSpec(name="list", help="Show the last ten minutes (the default).", reads=True),
        OptionSpec(
            name="generate", aliases=("gen", "g"), help="Write a file for each node, and one of all.", reads=True
        ),
        OptionSpec(
            name="support",
            argument=Argument.OPTIONAL,
            shown="[:FILE]",
            help="Write an archive with logs, events, configuration and findings, without secrets.",
            reads=True,
        ),
        _with("copy", "[:FOLDER]", "With /gen: where to; the present folder by default.").of("generate", harmless=True),
        _with("span", ":MINUTES", "Only the last minutes.").of("list", "generate", "support", harmless=True),
        _with("node", ":NODE", "Only of this node.").of("list", "generate", "support"),
        _with("localtime", "", "In the time zone of this machine instead of UTC.").of(
            "list", "generate", "support", harmless=True
        ),
        _with("level", ":0..5", "Have all nodes log errors (1), warnings (2), the usual (3) or everything.").of(
            "level", "size", "trace"
        ),
        _with("size", ":MB", "Of each of the two files of a node's log.").of("level", "size", "trace"),
        _with("trace", ":PART[,PART...]", "Have all nodes log each step of these parts of the service, or 'off'.").of(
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
    help="A configuration of Pacemaker (CIB XML) as groups and resources of this cluster.",
    options=(
        OptionSpec(name="list", modifier=True, help="Show what would be made, and what not (the default).").of(
            "list", excludes=("yes",)
        ),
        OptionSpec(name="yes", modifier=True, help="Make it, offline.").of("list"),
        _HELP,
    ),
)

_MONITOR = ObjectSpec(
    name="monitor",
    words="",
    words_max=0,
    default="monitor",
    help="Who runs what, and what happens, live in the terminal.",
    options=(
        OptionSpec(name="once", modifier=True, help="Show it once, as where there is no terminal.").of("monitor"),
        _HELP,
    ),
)

_EVENTS = ObjectSpec(
    name="events",
    words="",
    words_max=0,
    default="list",
    help="The event history.",
    options=(
        OptionSpec(name="list", modifier=True, help="Show the newest events (the default).").of("list"),
        OptionSpec(
            name="after",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":CURSOR",
            help="Only what happened after that event.",
        ).of("list"),
        OptionSpec(
            name="limit",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":COUNT",
            help="At most so many; 50 by default.",
        ).of("list"),
        OptionSpec(
            name="since",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":TIME",
            help="Only from then on: 2026-12-31, '2026-12-31 23:59' (UTC), or 90m, 12h, 7d ago.",
        ).of("list"),
        OptionSpec(name="until", argument=Argument.REQUIRED, modifier=True, shown=":TIME", help="Only until then.").of(
            "list"
        ),
        OptionSpec(
            name="object",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":NAME",
            help="Only about this group, resource, node, ...",
        ).of("list"),
        OptionSpec(
            name="by",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":PERSON",
            help="Only what this administrator has changed.",
        ).of("list"),
        OptionSpec(
            name="kind",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":KIND",
            help="Only about groups, say (group), or of one word (group.moved), as --output json shows both.",
        ).of("list"),
        _with("csv", "", "As a table for a spreadsheet.").of("list", excludes=("follow",), harmless=True),
        OptionSpec(name="follow", modifier=True, help="Go on and show what happens, until interrupted.").of("list"),
        _HELP,
    ),
)

_VALIDATE_TIMING = ObjectSpec(
    name="validate-timing",
    words="",
    words_max=0,
    default="measure",
    help="Measure how late heartbeats are and recommend a timing profile.",
    options=(
        OptionSpec(name="measure", modifier=True, help="(The default.)").of("measure"),
        OptionSpec(
            name="seconds",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":SECONDS",
            help="For so long; 10 by default. The longer, and the busier the machine, the more it says.",
        ).of("measure"),
        _HELP,
    ),
)

_ADMIN_CERTIFICATE = ObjectSpec(
    name="admincert",
    words="NAME",
    default="create",
    help="A certificate for remote administration, written into a folder.",
    options=(
        OptionSpec(name="create", help="Make the certificate (the default)."),
        _does("list", "", "Show those that were given out.")._replace(reads=True),
        _does("revoke", "[:KEY]", "That one of this name, or all of them, open nothing any more.", needs_name=True),
        _WAIT.of("create", help="First wait until the node takes part."),
        _REASON,
        OptionSpec(
            name="role",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":ROLE",
            help="read-only, operator or administrator; read-only by default.",
        ).of("create"),
        OptionSpec(
            name="folder",
            argument=Argument.REQUIRED,
            modifier=True,
            shown=":FOLDER",
            help="Where to write it; ~/.config/clussvc/CLUSTER by default, - shows it.",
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
"""A cluster may have been given such a name before the word meant anything."""

OBJECT_WORDS: Final = {
    **{f"{spec.name}s": spec for spec in OBJECTS.values() if spec.name in ("node", "group", "resource", "network")},
    **{word: spec for spec in OBJECTS.values() for word in (spec.name, *spec.aliases)},
}
"""Whoever wants all of them may say so."""
