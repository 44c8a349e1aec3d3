"""The ``clussvc`` command: runs the service, creates or joins a cluster, and cleans up a node."""

from __future__ import annotations

import argparse
import atexit
import contextlib
import errno
import gc
import os
import platform
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from clussvc import __version__
from clussvc.model.errors import ERROR_CODE_VARIABLE, ClusterError
from clussvc.model.quorum import QuorumKind
from clussvc.model.security.secrets import masked_text
from clussvc.model.user_input.text import normalize_name
from clussvc.service.start_flags import StartFlags, expand_flags
from clussvc.service.witness_daemon.arguments import add_witness_arguments, with_default_action
from clussvc.setup.node_config import (
    DEFAULT_ADMIN_PORT,
    DEFAULT_DATA,
    DEFAULT_FILE,
    DEFAULT_PORT,
    DEFAULT_SOCKET,
    NodeConfig,
    read_node_config,
)
from clussvc.setup.setup_log import log_setup
from clussvc.system.process.installation import resolve_own_release
from clussvc.system.requirements import check_platform

if TYPE_CHECKING:
    from clussvc.service.daemon import ClusterService
    from clussvc.setup.bootstrap import Bootstrap
    from clussvc.setup.start_request import Requester

LEVELS = {"0": "critical", "1": "error", "2": "warning", "3": "debug"}
"""The log levels of MSCS: nothing, errors, also warnings, everything."""
TRANSIENT_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EADDRNOTAVAIL})
TRANSIENT_SQLITE_CODES = frozenset({8, 13})
"""SQLITE_READONLY and SQLITE_FULL. This module must load without sqlite3, to report that it is missing."""
TRANSIENT_PAUSE_S = 3.0
"""Delay before exiting after one of TRANSIENT_ERRNOS. By default systemd gives up after five starts within
ten seconds.
"""
STARTUP_GC_THRESHOLD = 50_000
"""GC threshold until the main loop starts. Imports create no garbage, and frequent collections take a tenth of the
start-up time.
"""
BROKEN_INVARIANT = 70
"""Exit code after a fatal internal error (EX_SOFTWARE of sysexits)."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command. Exit codes: 0 success or clean stop, 1 a reported error, 2 bad arguments, 70 a broken
    invariant.
    """
    if arguments is None:
        resolve_own_release()
    args = list(sys.argv[1:] if arguments is None else arguments)
    if args[:1] == ["demo"]:
        return _demonstrate(args[1:])
    options = None
    try:
        options = _parser().parse_args(expand_flags(args) if args[:1] == ["run"] else with_default_action(args))
        if arguments is None:
            _speed_up_imports()
        if options.run in (_run, _create, _join, _recover, _handover):
            check_platform()
        status = int(options.run(options))
        _log_setup(options, args, "done")
        return status
    except ClusterError as error:
        print(f"clussvc: {error}", file=sys.stderr)
        if os.environ.get(ERROR_CODE_VARIABLE):
            print(f"{ERROR_CODE_VARIABLE}={error.code}", file=sys.stderr)
        _log_setup(options, args, f"failed: {error}")
        if options is not None and options.run is _run and is_transient(error):
            # Keep the service manager from exhausting its restart attempts within seconds.
            print("clussvc: this error may be temporary; start the service again", file=sys.stderr, flush=True)
            time.sleep(TRANSIENT_PAUSE_S)
        return 1


def _log_setup(options: argparse.Namespace | None, args: list[str], outcome: str) -> None:
    if options is not None and options.run in (_create, _join, _recover, _force_cleanup):
        token = getattr(options, "token", None)
        log_setup(options.config, ["TOKEN" if arg == token else arg for arg in args], outcome)


def _demonstrate(args: list[str]) -> int:
    """Replace this process by the demo, which is a user interface and therefore is not imported by the service."""
    os.execv(sys.executable, [sys.executable, "-m", "cluster_cli.lab.demo_main", *args])  # noqa: S606


def is_transient(error: BaseException) -> bool:
    """Return whether the error may clear by itself, such as a full disk or an address that is not assigned yet."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, OSError) and cause.errno in TRANSIENT_ERRNOS:
            return True
        if getattr(cause, "sqlite_errorcode", 0) & 0xFF in TRANSIENT_SQLITE_CODES:
            return True
        cause = cause.__cause__
    return False


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="clussvc", description="The cluster service.")
    parser.add_argument("--version", action="version", version=f"%(prog)s, version {__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    _add_run_arguments(commands.add_parser("run", help="run the service of this node in the foreground"))
    create = commands.add_parser("create", help="make this machine the first node of a new cluster")
    _add_create_arguments(create)
    join = commands.add_parser("join", help="make this machine a node of an existing cluster")
    join.add_argument("token", help="one-time token from 'cluster node add NAME'; - reads it from standard input")
    join.add_argument("--cluster", default="", help="join only if the cluster of the token has this name")
    join.set_defaults(run=_join)
    for command in (create, join):
        _add_node_arguments(command, needs_address=command is not create)
    recover = commands.add_parser("recover", help="restore a cluster from a backup after all its nodes are lost")
    recover.add_argument("file", type=Path, help="from 'cluster config backup'")
    recover.add_argument("--cluster", default="", help="recover only if the cluster in the backup has this name")
    recover.add_argument("--passphrase-file", metavar="FILE", help="the passphrase of an encrypted backup; - is stdin")
    recover.set_defaults(run=_recover)
    _add_machine_arguments(recover)
    commands.add_parser("survey", help="internal: started by 'cluster validate'").set_defaults(run=_survey)
    commands.add_parser("handover", help="internal: started by 'cluster node restart NODE'").set_defaults(run=_handover)
    launch = commands.add_parser("launch", help="internal: started by 'cluster node start NODE'")
    launch.add_argument("--switch", action="append", default=[], help=argparse.SUPPRESS)
    launch.add_argument("--config", type=Path, default=DEFAULT_FILE, help=argparse.SUPPRESS)
    launch.set_defaults(run=_launch)
    release = commands.add_parser("release", help="terminate the resources that a killed service has left running")
    _add_config_argument(release)
    release.set_defaults(run=_release)
    witness = commands.add_parser("witness", help="break ties for clusters on other machines")
    witness.set_defaults(run=_witness)
    add_witness_arguments(witness)
    commands.add_parser("demo", help="show a cluster of three virtual machines survive the death of one")
    _add_trial_arguments(commands.add_parser("trial", help="test a resource on this machine, without a cluster"))
    _add_cleanup_arguments(
        commands.add_parser(
            "forcecleanup", help="remove the node's state from this machine, without contacting its cluster"
        )
    )
    return parser


def _add_config_argument(command: argparse.ArgumentParser) -> None:
    help_ = f"node configuration file (default {DEFAULT_FILE})"
    command.add_argument("--config", type=Path, default=DEFAULT_FILE, metavar="FILE", help=help_)


def _add_run_arguments(run: argparse.ArgumentParser) -> None:
    _add_config_argument(run)
    run.add_argument(
        "--loglevel",
        default="info",
        choices=(*LEVELS, *LEVELS.values(), "info"),
        metavar="LEVEL",
        help="debug, info (the default), warning, error or critical; or as in MSCS 0 (nothing) to 3 (everything)",
    )
    run.add_argument("--debug", action="store_true", help="the same as --loglevel debug")
    for name, does in (
        ("fixquorum", "stay out of the cluster, and refuse all changes except the choice of another quorum"),
        ("noquorumlogging", "stay out of the cluster, refuse all changes, and check the replicated log"),
        ("resetquorumlog", "rebuild a damaged quorum log from this node's stored state; no effect on an intact log"),
        ("nogroupinfoevtlogging", "do not log groups coming online or going offline"),
        ("norepevtlogging", "no effect: service logs are never replicated"),
    ):
        run.add_argument(f"--{name}", action="store_true", help=does)
    run.add_argument(
        "--forcequorum",
        type=_node_names,
        default=(),
        metavar="NODE,NODE,...",
        help="force quorum: continue with only these nodes although they are not a majority; start each of them "
        "with the same list, and no other node",
    )
    run.set_defaults(run=_run)


def _node_names(text: str) -> tuple[str, ...]:
    names = tuple(filter(None, (name.strip() for name in text.split(","))))
    if not names:
        raise argparse.ArgumentTypeError("the list of nodes is empty; name the remaining nodes")
    return names


def _add_create_arguments(create: argparse.ArgumentParser) -> None:
    create.add_argument("--cluster", required=True, help="name of the cluster")
    help_ = "unused address for administration, which moves between the nodes; --address then defaults to its subnet"
    create.add_argument("--cluster-address", default="", metavar="ADDRESS/PREFIX", help=help_)
    help_ = "network interface of the cluster address (default: the one in its subnet)"
    create.add_argument("--cluster-interface", default="", metavar="NAME", help=help_)
    help_ = "as /ipaddress of cluster.exe: if this machine has the cluster address, it is the node's instead"
    create.add_argument("--or-node-address", action="store_true", help=help_)
    create.add_argument("--profile", default="auto", help="timing profile, or a lease such as 1500ms (default: auto)")
    create.add_argument(
        "--quorum",
        default="auto",
        metavar="QUORUM",
        help="majority, local, or the path or URL of a quorum disk (a device, a file on a share, "
        "iscsi://HOST/TARGET/LUN, or TYPE://ARGUMENT of a quorum-capable type); by default the smallest free "
        "shared disk over 50 MB, else local, which no other node can join",
    )
    create.add_argument(
        "--max-log-size",
        type=int,
        default=0,
        metavar="KB",
        help="maximum size of the log on a quorum disk (default 4096, or as much as fits)",
    )
    create.add_argument(
        "--erase",
        "--force",
        action="store_true",
        help="overwrite the quorum disk and clear other machines' reservations, unless it is visibly in use",
    )
    create.set_defaults(run=_create)


def _add_trial_arguments(trial: argparse.ArgumentParser) -> None:
    trial.add_argument("type", help="resource type")
    trial.add_argument("first", metavar="VALUE", help="value of the type's first private property, such as a script")
    trial.add_argument("given", metavar="NAME=VALUE", nargs="*", help="further private properties")
    trial.add_argument("--config", type=Path, help=argparse.SUPPRESS)
    trial.set_defaults(run=_run_resource_test)


def _add_cleanup_arguments(clean: argparse.ArgumentParser) -> None:
    _add_config_argument(clean)
    clean.add_argument(
        "--data", type=Path, help="the data directory, if the node configuration file is missing or unreadable"
    )
    clean.add_argument("--node", default="", help="clean up only if this machine is that node")
    clean.add_argument(
        "--wait",
        type=float,
        metavar="SECONDS",
        help="how long to wait for the resource monitors of a stopped service to exit",
    )
    clean.set_defaults(run=_force_cleanup)


def _add_node_arguments(command: argparse.ArgumentParser, *, needs_address: bool) -> None:
    command.add_argument("--node", default=platform.node().split(".")[0], help="name of this node (default: host name)")
    command.add_argument(
        "--address",
        action="append",
        default=[],
        required=needs_address,
        help="address of this machine; once for each network",
    )
    help_ = f"UDP and TCP port for traffic between nodes (default {DEFAULT_PORT})"
    command.add_argument("--port", type=int, default=DEFAULT_PORT, help=help_)
    help_ = f"port for remote administration; 0 turns it off (default {DEFAULT_ADMIN_PORT})"
    command.add_argument("--admin-port", type=int, default=DEFAULT_ADMIN_PORT, metavar="PORT", help=help_)
    _add_machine_arguments(command)


def _add_machine_arguments(command: argparse.ArgumentParser) -> None:
    _add_config_argument(command)
    command.add_argument("--data", type=Path, default=DEFAULT_DATA, help=f"data directory (default {DEFAULT_DATA})")
    help_ = f"socket for local administration (default {DEFAULT_SOCKET})"
    command.add_argument("--socket", type=Path, default=DEFAULT_SOCKET, help=help_)
    command.add_argument(
        "--self-fence",
        action="append",
        default=[],
        metavar="MEANS",
        help="how to self-fence when resources cannot be terminated in time: sysrq, watchdog[:DEVICE[:SECONDS]] "
        "or a command; may be given several times",
    )


def _speed_up_imports() -> None:
    """Tune the interpreter for a fast start. Only for a process that runs nothing but this program."""
    gc.set_threshold(STARTUP_GC_THRESHOLD)
    atexit.register(gc.freeze)
    # structlog imports rich if it is installed. Our logs use no colours, and it would lock 5 MB in memory.
    sys.modules["rich"] = None  # type: ignore[assignment]


def _survive_hangup() -> None:
    """Continue after the loss of the terminal. Unlike SIG_IGN, a handler is not inherited by other programs."""
    signal.signal(signal.SIGHUP, lambda *_: None)


def _flags_of(options: argparse.Namespace) -> StartFlags:
    flags = StartFlags(**{name: getattr(options, name) for name in StartFlags.__dataclass_fields__})
    flags.validate()
    return flags


def _checked_node_config(path: Path) -> NodeConfig:
    from clussvc.setup.bootstrap import read_bootstrap

    file = read_node_config(path)
    members = read_bootstrap(file).members
    if file.node_id not in members:
        known = ", ".join(f"{number} ({member[0]})" for number, member in sorted(members.items()))
        reason = f"node_id is {file.node_id}, but this machine was set up as one of the nodes {known}"
        raise ClusterError("node-file-bad", f"{path}: {reason}")
    return file


def _launch(options: argparse.Namespace) -> int:
    _survive_hangup()
    from clussvc.setup.launcher import launch

    _flags_of(_parser().parse_args(["run", *options.switch]))
    print(launch(options.config, _checked_node_config(options.config), options.switch), end="")
    return 0


def _run(options: argparse.Namespace) -> int:
    _survive_hangup()
    import structlog

    from clussvc.service.hot_restart import run_again
    from clussvc.setup.bootstrap import service_lock
    from clussvc.setup.start_request import Requester
    from clussvc.system.service_log.log import configure

    file = _checked_node_config(options.config)
    _flags_of(options)
    threading.excepthook = _die_with_thread
    with service_lock(file.data):
        # Read the file again: before the lock was taken, the node may have been cleaned up and set up as another one.
        file = read_node_config(options.config)
        requester = Requester(file.data)
        if requester.switches:
            options = _parser().parse_args([*_lasting_arguments(options), *requester.switches])
        level = "debug" if options.debug else LEVELS.get(options.loglevel, options.loglevel)
        events = configure(file.data / "service.log", level=level, fields={"cluster": file.cluster, "node": file.node})
        log = structlog.get_logger()
        try:
            node = _serve(options, file, requester)
        except ClusterError as error:
            log.critical("service.refused", because=error.message, code=error.code)
            requester.failed(error)
            raise
        except Exception:
            # The main loop hit a broken invariant. Whatever could be stopped cleanly has been stopped.
            log.critical("service.dies", because="the main loop raised an exception", exc_info=True)
            return BROKEN_INVARIANT
        finally:
            events.close()
    if (node.forces_quorum or node.needs_conversion) and not node.was_signalled:
        run_again(_lasting_arguments(options))
    if node.evicted_because:
        print(f"clussvc: {node.evicted_because}; its cluster state is being removed", file=sys.stderr)
        _clean_up(options.config)
    return 0


def _lasting_arguments(options: argparse.Namespace) -> list[str]:
    """Return the command line of this service without its recovery switches."""
    arguments = ["run", "--config", str(options.config), "--loglevel", "debug" if options.debug else options.loglevel]
    if options.nogroupinfoevtlogging:
        arguments.append("--nogroupinfoevtlogging")
    return arguments


def _serve(options: argparse.Namespace, file: NodeConfig, requester: Requester) -> ClusterService:
    """Run the service under its lock, and return it when it has stopped."""
    import structlog

    from clussvc.migrations.start.conversion import convert_locally
    from clussvc.service.daemon import ClusterService
    from clussvc.service.hot_restart import take_over
    from clussvc.setup.bootstrap import kill_orphaned_monitors, read_bootstrap
    from clussvc.setup.waiting import reporting_waits

    log = structlog.get_logger()
    flags = _flags_of(options)
    for reason in flags.without_effect:
        log.info("service.switch", because=reason)
    bootstrap = read_bootstrap(file)
    lost_log = ""
    handover = take_over()
    try:
        if handover:
            # An in-place restart repeats the command line, but must not repeat a recovery.
            flags = StartFlags(nogroupinfoevtlogging=flags.nogroupinfoevtlogging)
            bootstrap, unconverted = convert_locally(file, bootstrap)
            if unconverted is not None:
                raise ClusterError("handover-failed", "the stored data must be converted first; start the service")
        else:
            with reporting_waits(file, requester.started) as on_wait:
                bootstrap, lost_log = _prepare_start(file, bootstrap, flags, on_wait)
            if ended := kill_orphaned_monitors(file.run):
                log.warning("service.leftovers", monitors=ended)
        node = ClusterService(options.config, file, bootstrap, flags, lost_log=lost_log, handover=handover)
    except OSError as error:
        raise ClusterError("write-failed", f"cannot use {error.filename or file.data}: {error.strerror}") from error
    reason = node.serve(requester.started)
    log.info("service.stopped", because=node.evicted_because or reason)
    if node.forces_quorum:
        alone = StartFlags(forcequorum=(node.node_name(),))
        _prepare_start(file, read_bootstrap(file), alone, requester.started)
    return node


def _prepare_start(
    file: NodeConfig, bootstrap: Bootstrap, flags: StartFlags, on_wait: Callable[[str], None]
) -> tuple[Bootstrap, str]:
    """Apply the start flags before the service starts.

    Return the bootstrap record and, if the node must start without a log, the reason why its log is unusable.
    """
    from clussvc.migrations.start.conversion import convert, convert_locally
    from clussvc.setup.clone_check import refuse_clone
    from clussvc.setup.forced_start import discard_overruled_log, force_quorum, reset_log
    from clussvc.setup.rollback_detection import refuse_outdated

    lost_log = ""
    if not flags.observer_flag:
        refuse_outdated(file)
        refuse_clone(file)
        bootstrap = discard_overruled_log(file, bootstrap)
    bootstrap, unconverted = convert_locally(file, bootstrap)
    if unconverted is not None and flags.observer_flag:
        raise ClusterError(
            "switch-refused",
            f"--{flags.observer_flag} cannot show the data of an earlier release; start the service without it, or with"
            " --forcequorum if the quorum is lost",
        )
    if unconverted is not None:
        forced, reset = flags.forcequorum, flags.resetquorumlog
        return convert(file, bootstrap, unconverted, forced=forced, reset_log=reset, on_wait=on_wait), ""
    if flags.resetquorumlog:
        bootstrap, lost_log = reset_log(file, bootstrap)
    if flags.forcequorum:
        bootstrap = force_quorum(file, bootstrap, flags.forcequorum, on_wait=on_wait)
    return bootstrap, lost_log


def _die_with_thread(ended: threading.ExceptHookArgs) -> None:
    """Exit the process when one of its threads dies of an exception.

    A service that has lost a thread, such as that of the heartbeats or streams, would still consider itself alive. Once
    it has exited, the other nodes take over.
    """
    import structlog

    name = ended.thread.name if ended.thread else "a thread"
    trace = "".join(traceback.format_exception(ended.exc_type, ended.exc_value, ended.exc_traceback))
    structlog.get_logger().critical("service.dies", because=f"{name} ended with an exception", exception=trace)
    os._exit(BROKEN_INVARIANT)


def _node_config(
    options: argparse.Namespace, addresses: tuple[str, ...], *, cluster: str = "", cluster_id: str = ""
) -> NodeConfig:
    return NodeConfig(
        cluster=normalize_name(cluster),
        cluster_id=cluster_id,
        node=normalize_name(options.node),
        node_id=1,
        addresses=addresses,
        port=options.port,
        admin_port=options.admin_port,
        data=options.data.resolve(),
        socket=options.socket.resolve(),
        self_fence=tuple(options.self_fence),
    )


def _create(options: argparse.Namespace) -> int:
    from clussvc.consensus.devices.discovery import examine
    from clussvc.diagnostics.validate.fencing_advice import advice_for_new_cluster
    from clussvc.setup.bootstrap import create_cluster, new_cluster_id
    from clussvc.setup.creation_addresses import CreationAddresses, completed, from_cluster_exe
    from clussvc.setup.local_addresses import check_local_addresses, loopback_note
    from clussvc.setup.quorum_choice import QuorumRequest
    from clussvc.system.host.hypervisor import is_virtual

    given = CreationAddresses(
        node=options.address, cluster=options.cluster_address, interface=options.cluster_interface
    )
    chosen = completed(from_cluster_exe(given) if options.or_node_address else given, options.cluster, options.node)
    addresses = check_local_addresses(chosen.node, on_loopback=options.profile == "loopback")
    file = _node_config(options, addresses, cluster=options.cluster, cluster_id=new_cluster_id())
    wanted = QuorumRequest(place=options.quorum, max_log_kb=options.max_log_size, erase=options.erase)
    quorum = create_cluster(
        options.config,
        file,
        profile=options.profile,
        wanted=wanted,
        cluster_address=chosen.cluster,
        cluster_interface=chosen.interface,
    )
    where = f" on {masked_text(quorum.device)}" if quorum.on_disk else ""
    print(f"Cluster {file.cluster} is created with a {quorum.kind.value}{where}; {file.node} is its first node.")
    if chosen.cluster:
        print(f"The cluster has the address {chosen.cluster}, and {file.node} has {', '.join(addresses)}.")
    if quorum.on_disk:
        for hint in examine(quorum.device).hints:
            print(f"About the quorum disk: {hint}.")
    if quorum.kind is QuorumKind.LOCAL:
        print("No other node can join before the quorum is changed: cluster quorum set majority")
    if note := loopback_note(addresses):
        print(note)
    else:
        print(*advice_for_new_cluster(is_virtual=is_virtual()), sep="\n")
    print("Start the service of this node with:")
    print(f"  {_start_command(options.config)}")
    return 0


def _start_command(config: Path) -> str:
    """Return the command that starts the service: by its unit, if systemd has one for this configuration file."""
    from clussvc.setup.launcher import has_unit_file

    if has_unit_file(config):
        return "systemctl enable --now clussvc"
    return f"clussvc run --config {config}"


def _join(options: argparse.Namespace) -> int:
    from clussvc.consensus.transport.join_token import parse_token
    from clussvc.model.user_input.text import STANDARD_INPUT, NotUtf8, read_text
    from clussvc.setup.bootstrap import join_cluster
    from clussvc.setup.local_addresses import check_local_addresses

    if options.token == "-":  # noqa: S105
        try:
            options.token = read_text(sys.stdin.buffer.read(10_000), STANDARD_INPUT)
        except NotUtf8 as error:
            raise ClusterError("bad-token", f"{error}.") from None
    contacts = tuple(address for address, _ in parse_token(options.token).contacts)
    file = _node_config(options, check_local_addresses(options.address, contacts=contacts), cluster=options.cluster)
    joined = join_cluster(options.config, options.token, file)
    print(
        f"{joined.node} is admitted to the cluster {joined.cluster} as node {joined.node_id}. Start its service with:"
    )
    print(f"  {_start_command(options.config)}")
    return 0


def _recover(options: argparse.Namespace) -> int:
    from clussvc.model.service_log.lines import format_time
    from clussvc.service.backups.backup import read_backup
    from clussvc.service.backups.encryption.passphrase import read_passphrase
    from clussvc.service.backups.recovery import recover

    source = options.passphrase_file
    backup = read_backup(options.file.expanduser(), None if source is None else read_passphrase(source))
    if options.cluster.casefold() not in ("", backup.config.name.casefold()):
        raise ClusterError(
            "bad-backup", f"{options.file} is a backup of the cluster {backup.config.name}; nothing was changed"
        )
    paths = {"data": options.data.resolve(), "socket": options.socket.resolve()}
    file = recover(options.config, backup, **paths, self_fence=tuple(options.self_fence))
    print(f"This is {file.node} of {file.cluster} as of {format_time(backup.at_ms)}, with all groups offline. Next:")
    print(f"  1. Check self_fence in {options.config}, make sure that no other node is running, and start the service.")
    print("  2. Evict the other nodes (cluster node evict NAME), and add them again under their names.")
    restore = f"cluster config restore {options.file}" + f" --passphrase-file {source}" * backup.encrypted
    print(f"  3. When the data is in place, restore the owners and online states: {restore}")
    if source is not None and not backup.encrypted:
        print(f"The passphrase was not used, because {options.file} is not encrypted.")
    return 0


def _handover(options: argparse.Namespace) -> int:
    import clussvc.service.daemon  # noqa: F401 -- find import errors before the restart, and warm the cache
    from clussvc.migrations.in_place_restart import check_running_service
    from clussvc.service.hot_restart import PROTOCOL_VERSION

    check_running_service(os.getppid())
    print(PROTOCOL_VERSION)
    return 0


def _release(options: argparse.Namespace) -> int:
    from clussvc.monitor.failsafe.dirty_marker import dirty_monitors
    from clussvc.system.process.limits import withdraw_controllers

    withdraw_controllers()
    # An evicted node has no configuration file.
    if options.config.exists() and dirty_monitors((file := read_node_config(options.config)).run):
        from clussvc.setup.leftovers import release

        release(file)
    return 0


def _witness(options: argparse.Namespace) -> int:
    from clussvc.service.witness_daemon.command import run_action

    run_action(options)
    return 0


def _survey(options: argparse.Namespace) -> int:
    from clussvc.setup.survey import survey

    survey()
    return 0


def _run_resource_test(options: argparse.Namespace) -> int:
    import json
    from dataclasses import asdict

    from clussvc.service.resource_types.resource_tester import run_resource_test

    given = dict(arg.partition("=")[::2] for arg in options.given)
    outcome = run_resource_test(options.type, options.first, given)
    print(json.dumps({"good": outcome.good, **asdict(outcome)}))
    return 0


def _force_cleanup(options: argparse.Namespace) -> int:
    from clussvc.setup.cleanup import WAIT_S_MAX

    wait_s: float | None = options.wait
    if wait_s is not None and not 0 <= wait_s <= WAIT_S_MAX:
        raise ClusterError("bad-argument", f"--wait is {wait_s:g}; it must be in 0..{WAIT_S_MAX:g}")
    data = options.data.resolve() if options.data is not None else None
    _clean_up(options.config, data=data, name=options.node, wait_s=wait_s)
    return 0


def _clean_up(config: Path, *, data: Path | None = None, name: str = "", wait_s: float | None = None) -> None:
    from clussvc.setup.cleanup import WAIT_S, force_cleanup
    from clussvc.setup.extensions import call_extensions

    cluster = ""
    with contextlib.suppress(ClusterError, OSError):
        cluster = read_node_config(config).cluster
    wait_s = WAIT_S if wait_s is None else wait_s
    cleaned = force_cleanup(config.absolute(), data=data, name=name, wait_s=wait_s)
    if not cleaned.removed:
        print("No cluster state was found on this machine, and nothing was removed.")
    for path in cleaned.removed:
        print(f"Removed {path}")
    for sentence in cleaned.remains:
        print(sentence)
    if cleaned.removed:
        call_extensions(config, "left", cluster, cleaned.node)
        print(f"{cleaned.node or 'This machine'} is no longer a node, and can join any cluster.")


if __name__ == "__main__":
    sys.exit(main())
