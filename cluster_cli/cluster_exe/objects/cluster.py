"""Options of ``cluster`` without an object."""

from __future__ import annotations

from clussvc.plugin.commands import kinds
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.cluster_exe.common_options import COMMON, HOLD, NODES, WAIT, WHAT_IF, hold, secret_options, status
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query, windows_only


def _status(session: Session, line: Invocation) -> Screen:
    return hold(session, line) if line.has("hold") and not line.has("status") else commands.cluster.status(session)


def _health(session: Session, line: Invocation) -> Screen:
    from cluster_cli.monitor import health

    return health.show(session)


def _addresses(line: Invocation) -> list[str]:
    """Return the addresses of /ipaddress. It also takes a mask and a connection name, which follow from the address."""

    def is_address(text: str) -> bool:
        dotted = text.count(".") == 3 and all(part.strip().isdecimal() for part in text.split("."))
        return (dotted and not text.strip().startswith("255.")) or ":" in text

    parts = split_list(line.argument("ipaddress") or "")
    return [*parts[:1], *filter(is_address, parts[1:])]


def _cluster_address(line: Invocation) -> tuple[str, str]:
    """Return ADDRESS/MASK and NETWORK of ``/ipaddress:ADDRESS,MASK[,NETWORK]``. Both are empty without a mask."""
    parts = [part.strip() for part in split_list(line.argument("ipaddress") or "")]
    address, mask, network = [*parts, "", "", ""][:3]
    if not mask.startswith("255.") and not mask.isdecimal():
        return "", ""
    return f"{address}/{mask}", network


def _create(session: Session, line: Invocation) -> Screen:
    if not line.cluster:
        raise UsageError("/create needs the name of the new cluster: cluster NAME /create /ipaddr:IP.")
    hosts, node, port, profile = map(line.argument, ("nodes", "node", "port", "profile"))
    quorum = "local" if line.has("minimum") else line.argument("quorumresource")
    size_kb = line.parsed("maxlogsize", _LOG_SIZE)
    floating, network = _cluster_address(line)
    own = _addresses(line)[1:] if floating else _addresses(line)
    return commands.setup.create(
        session, line.cluster, hosts, own, node, port, profile, quorum, size_kb, floating, network, line.has("erase")
    )


def _join(session: Session, line: Invocation) -> Screen:
    return commands.setup.join(session, line.value, _addresses(line), line.argument("node"), line.argument("port"))


def _add_nodes(session: Session, line: Invocation) -> Screen:
    named = (*split_list(line.value), *split_list(line.argument("node") or ""))
    if not line.has("nodes"):
        return commands.setup.join_tokens(session, named, line.parsed("validfor", kinds.Amount("duration", "s", 0)))
    if named:
        raise UsageError("With /nodes, names and addresses are read from the machines; do not give them.")
    hosts = split_list(line.argument("nodes") or "")
    return commands.setup.add_over_ssh(session, hosts, line.argument("port"), line.argument("profile"))


def _change_password(session: Session, line: Invocation) -> Screen:
    if line.value:
        session.note("The password is not used: nodes authenticate each other with keys that they generate.")
    return commands.access.rotate_keys(session)


def _quorum(session: Session, line: Invocation) -> Screen:
    path = line.argument("path") or ""
    size_kb = line.parsed("maxlogsize", _LOG_SIZE) or 0
    hold_ms = commands.quorum.lease_ms("/hold", line.argument("hold") or "") if line.has("hold") else 0
    witness, credential = line.argument("witness") or "", line.argument("credential") or ""
    if witness or credential:
        commands.quorum.use_witness(session, witness, credential)
    if line.has("renewlog"):
        commands.quorum.renew_log(session)
    if line.value or path or size_kb or hold_ms:
        commands.quorum.choose(session, line.value, path, size_kb, hold_ms, erase=line.has("erase"))
    return commands.quorum.changed(session, witness=bool(witness or credential), storage=bool(line.value or path))


def _export(session: Session, line: Invocation) -> Screen:
    if line.has("schema"):
        return commands.configuration.schema(session, line.value)
    return commands.configuration.export(session, line.value, line.has("nodefaults"))


def _restore(session: Session, line: Invocation) -> Screen:
    if commands.configuration.names_file(line.value):
        return commands.configuration.restore(session, line.value, line.has("prune"), line.argument("passphrasefile"))
    if line.has("passphrasefile"):
        raise UsageError(f"/passphrasefile needs a backup file, but {line.value} is not a file; check its name.")
    if line.has("prune"):
        session.note("/prune was not needed: restoring to an event always deletes what was created later.")
    return commands.configuration.rollback(session, line.value)


_LOG_SIZE = kinds.Amount("size", "KiB", 0)


_NO_ACCOUNT = "The service has no account or password; nodes authenticate with certificates."

_WINDOWS_OPTIONS = (
    windows_only("/user[:ACCOUNT]", _NO_ACCOUNT),
    windows_only("/password|pass[:PASSWORD]", _NO_ACCOUNT),
    windows_only("/skipdc", "No domain controller is used."),
    windows_only("/quiet", "Redirect the output to /dev/null."),
    windows_only("/verbose|verb", "The setup log records what was done."),
    windows_only("/unattended|unattend", "The command never prompts without a terminal."),
    windows_only("/wizard|wiz", "With /nodes the machines are validated and the settings are chosen automatically."),
    windows_only("/setfailureactions|setfail[:NODE,...]", "See 'systemctl revert clussvc'.", is_action=True),
    windows_only(
        "/regadminext|unregadminext:FILE", "The console shows every type from its declaration.", is_action=True
    ),
)

CLUSTER = ObjectSpec(
    name="cluster",
    aliases=("c",),
    args_usage="",
    args_max=0,
    help="The cluster as a whole.",
    options=(
        status("Show the cluster's name, quorum and membership (the default).", _status),
        query("/health", help="Show what is wrong now, with causes and next steps.", run=_health),
        action(
            "/create",
            "create",
            help="Create the cluster NAME on this machine, with /ipaddress (cluster NAME /create ...).",
            run=_create,
        ),
        modifier(
            "/ipaddress|ipaddr:IP[,IP...]",
            "With /create and /join: the addresses at which other nodes reach this machine, one per network."
            " With /create, ADDRESS,MASK[,NETWORK] is the cluster's own address, unless this machine has it.",
        ).of("create", "join"),
        modifier("/node:NODE", "With /create and /join: the name of this node; the host name by default.").of(
            "create", "join", "addnodes"
        ),
        modifier("/port:PORT", "With /create and /join: the port for traffic between nodes.").of(
            "create", "join", "addnodes", needs={"addnodes": "nodes"}
        ),
        modifier(
            "/profile:PROFILE",
            "With /create: the timing profile (auto, fast, lan, vm, wan, cloud), or a lease such as 1500ms.",
        ).of("create", "addnodes", needs={"addnodes": "nodes"}),
        action("/join:TOKEN", "join", help="On a new machine: join the cluster that issued the token.", run=_join),
        action("/addnodes|add[:NODE,...]", "node add", run=_add_nodes),
        modifier("/validfor:SECONDS", "With /addnodes: how long the tokens are valid; an hour by default.").of(
            "addnodes", excludes=("nodes",)
        ),
        action("/rename|ren:NEWNAME", "rename"),
        query("/version|ver", "version"),
        action("/upgrade", "upgrade finish"),
        action("/console", "console"),
        query("/sessions", "session list"),
        action("/endsession:ID|NAME", "session end"),
        query(
            "/list[:DOMAIN]",
            help="List the clusters that this account can reach; the domain is ignored.",
            run=lambda session, line: commands.cluster.reachable(session),
            may_be_empty=True,
        ),
        query("/update", "upgrade status"),
        action("/rotatekeys", "certificate rotate-keys"),
        action(
            "/changepassword|changepass[:NEW[,OLD]]",
            help="Same as /rotatekeys: the service has keys, not a password.",
            run=_change_password,
            may_be_empty=True,
        ),
        action("/backup:FILE", "config backup"),
        action("/recover:FILE", "config recover"),
        modifier(
            "/passphrasefile:FILE", "With /backup, /restore and /recover: the passphrase of an encrypted backup."
        ).of("backup", "restore", "recover"),
        modifier("/unencrypted", "With /backup: write the keys and secrets in clear.").of("backup"),
        action("/rebalance", "rebalance"),
        action("/shutdown", "stop", run=lambda session, line: commands.whole_cluster.shutdown(session)),
        action(
            "/startup",
            "start",
            run=lambda session, line: commands.whole_cluster.startup(session, line.argument("nodes")),
        ),
        action(
            "/adopt[:GROUP,...]",
            "config adopt",
            run=lambda session, line: commands.configuration.adopt(session, split_list(line.value)),
        ),
        WAIT.of("shutdown", "startup", "rebalance", "adopt", "apply", "restore", "undo", "quorumresource"),
        action("/testnotification", "notification test"),
        query("/outcome:REQUEST", "outcome"),
        NODES._replace(help="The machines; they must be reachable as root over ssh.").of(
            "create", "addnodes", "startup"
        ),
        modifier("/minimum|min", "With /create: do not search for a quorum disk.").of(
            "create", "addnodes", excludes=("nodes", "quorumresource")
        ),
        action(
            "/quorumresource|quorum[:QUORUM]",
            help="Show the quorum, or set it: majority, local, disk, or the path of a quorum disk.",
            run=_quorum,
        ),
        modifier(
            "/path:PLACE", "With /quorum: the quorum disk: a device, a file on a share, or iscsi://HOST/TARGET/LUN."
        ).of("quorumresource"),
        modifier("/maxlogsize:KB", "With /quorum: the maximum size of the log on a quorum disk.").of(
            "quorumresource", "create"
        ),
        modifier(
            "/renewlog", "With /quorum: start a new Raft log, so that a node that has lost its log can rejoin."
        ).of("quorumresource"),
        modifier(f"/hold{HOLD.argument_help}", f"{HOLD.help} With /quorum: the disk lease in ms, or auto.").of(
            "hold", "quorumresource"
        ),
        modifier(
            "/witness:PATH",
            "With /quorum: what breaks ties: a witness://, s3:// or azure:// URL, a shared directory, or 'none'.",
        ).of("quorumresource"),
        modifier(
            "/credential:SECRET",
            "With /quorum: set the witness's credential. /secretfile:credential=FILE reads it from a file.",
        ).of("quorumresource"),
        modifier("/erase", "With /quorum: overwrite data on the disk, unless it is a resource's.").of(
            "quorumresource", "create"
        ),
        modifier("/force", "With /witness: accept one that may fail with a node.").of(
            "quorumresource", "create", "changepassword"
        ),
        query("/listnetpriority|listnetpri", "network priorities"),
        action(
            "/setnetpriority|setnetpri:NETWORK[,NETWORK...]",
            "network set-priority",
            run=lambda session, line: commands.network.set_priority(session, split_list(line.value)),
        ),
        query("/export[:FILE]", "config export", run=_export),
        modifier("/nodefaults", "With /export: omit the values that equal their defaults.").of("export"),
        modifier("/schema", "With /export: write the JSON Schema of such a file, for editors.").of(
            "export", excludes=("nodefaults",)
        ),
        action("/apply:FILE", "config apply"),
        action(
            "/restore:CURSOR",
            help="Restore the configuration of an event, a time (see events /since), or a backup file.",
            run=_restore,
        ),
        action(
            "/undo:EVENT",
            "config undo",
            help="Undo one change (see explain /changes; or last), and keep all later ones.",
        ),
        modifier("/prune", "With /apply: delete objects that are not in the file.").of("apply", "restore"),
        modifier("/var:NAME=VALUE", "With /apply: replace ${NAME} in the file; separate several by commas.").of(
            "apply"
        ),
        modifier("/varfile:FILE", "With /apply: an environment file with such variables.").of("apply"),
        *secret_options("quorumresource"),
        *(each._replace(aliases=("test",)) if each is WHAT_IF else each for each in COMMON),
        *_WINDOWS_OPTIONS,
    ),
)
