"""Options of ``cluster`` without an object."""

from __future__ import annotations

from cluster_cli.grammar.common_options import COMMON, HOLD, NODES, WAIT, WHAT_IF, secret_options, status
from cluster_cli.grammar.spec import Argument, ObjectSpec, OptionSpec, action, modifier, windows_only

_NO_ACCOUNT = "The service has no account or password; nodes authenticate with certificates."

_WINDOWS_OPTIONS = (
    windows_only("user", "[:ACCOUNT]", _NO_ACCOUNT),
    windows_only("password pass", "[:PASSWORD]", _NO_ACCOUNT),
    windows_only("skipdc", "", "No domain controller is used."),
    windows_only("quiet", "", "Redirect the output to /dev/null."),
    windows_only("verbose verb", "", "The setup log records what was done."),
    windows_only("unattended unattend", "", "The command never prompts without a terminal."),
    windows_only("wizard wiz", "", "With /nodes the machines are validated and the settings are chosen automatically."),
    windows_only("setfailureactions setfail", "[:NODE,...]", "See 'systemctl revert clussvc'.", is_action=True),
    windows_only(
        "regadminext unregadminext", ":FILE", "The console shows every type from its declaration.", is_action=True
    ),
)

CLUSTER = ObjectSpec(
    name="cluster",
    aliases=("c",),
    args_usage="",
    args_max=0,
    help="The cluster as a whole.",
    options=(
        status("Show the cluster's name, quorum and membership (the default)."),
        OptionSpec(name="health", help="Show what is wrong now, with causes and next steps.", read_only=True),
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
            help="With /create: the timing profile (auto, fast, lan, vm, wan, cloud), or a lease such as 1500ms.",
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
        ).of("addnodes", excludes=("nodes",), harmless_with=("addnodes",)),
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
        action("sessions", "", "Show who is signed in to the web console, on all nodes.")._replace(read_only=True),
        action("endsession", ":ID|NAME", "End a console session, or all sessions and links of a user."),
        action("list", "[:DOMAIN]", "List the clusters that this account can reach; the domain is ignored.")._replace(
            read_only=True, may_be_empty=True
        ),
        action("update", "", "Show the nodes' releases and the next step of a rolling upgrade.")._replace(
            read_only=True
        ),
        action("rotatekeys", "", "Rotate the certificate authority and all node keys, without downtime."),
        action(
            "changepassword", "[:NEW[,OLD]]", "Same as /rotatekeys: the service has keys, not a password.", "changepass"
        )._replace(may_be_empty=True),
        action("backup", ":FILE", "Write the configuration with all secrets and keys to one file."),
        action("recover", ":FILE", "Disaster recovery: recreate the cluster from a backup on an empty machine."),
        modifier(
            "passphrasefile", ":FILE", "With /backup, /restore and /recover: the passphrase of an encrypted backup."
        ).of("backup", "restore", "recover"),
        action("rebalance", "", "Move running groups to better nodes; /whatif shows the moves and their reasons."),
        action("shutdown", "", "Stop all groups cleanly, then the cluster service on all nodes."),
        action("startup", "", "Start the cluster service on this node and, over ssh, on the others."),
        action("adopt", "[:GROUP,...]", "Bring offline groups online where their services run, without a restart."),
        WAIT.of("shutdown", "startup", "rebalance", "adopt"),
        action("testnotification", "", "Send a test message by every configured mail, web hook and program setting."),
        action("outcome", ":REQUEST", "Show the outcome of a change whose answer was lost.")._replace(read_only=True),
        NODES._replace(help="The machines; they must be reachable as root over ssh.").of(
            "create", "addnodes", "startup"
        ),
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
            argument_help=HOLD.argument_help,
            help=f"{HOLD.help} With /quorum: the disk lease in ms, or auto.",
        ).of("hold", "quorumresource"),
        OptionSpec(
            name="witness",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":PATH",
            help="With /quorum: what breaks ties: a witness://, s3:// or azure:// URL, a shared directory, or 'none'.",
        ).of("quorumresource"),
        OptionSpec(
            name="credential",
            argument=Argument.REQUIRED,
            modifier=True,
            argument_help=":SECRET",
            help="With /quorum: set the witness's credential. /secretfile:credential=FILE reads it from a file.",
        ).of("quorumresource"),
        OptionSpec(
            name="force",
            modifier=True,
            help="With /quorum: overwrite data on the disk. With /witness: accept one that may fail with a node.",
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
        modifier("nodefaults", "", "With /export: omit the values that equal their defaults.").of("export"),
        modifier("schema", "", "With /export: write the JSON Schema of such a file, for editors.").of(
            "export", excludes=("nodefaults",)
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
        action("undo", ":EVENT", "Undo one change (see explain /changes; or last), and keep all later changes."),
        OptionSpec(name="prune", modifier=True, help="With /apply: delete objects that are not in the file.").of(
            "apply", "restore", harmless=True
        ),
        OptionSpec(name="yes", modifier=True, help="Do not ask for confirmation.").of(
            "apply", "restore", "undo", "shutdown", "rebalance", "upgrade", harmless=True
        ),
        *secret_options("quorumresource"),
        *(each._replace(aliases=("test",)) if each is WHAT_IF else each for each in COMMON),
        *_WINDOWS_OPTIONS,
    ),
)
