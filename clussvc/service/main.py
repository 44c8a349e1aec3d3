"""The program ``clussvc``: run the service, create a cluster, join one, give a node up."""

from __future__ import annotations

import argparse
import atexit
import contextlib
import errno
import gc
import os
import platform
import sqlite3
import sys
import threading
import time
import traceback
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from clussvc import __version__
from clussvc.model.errors import ClusterError
from clussvc.model.quorum import QuorumKind
from clussvc.model.secrets import masked_text
from clussvc.model.text import as_name
from clussvc.service.switches import Switches, spelled_out
from clussvc.setup.node_file import (
    DEFAULT_ADMIN_PORT,
    DEFAULT_DATA,
    DEFAULT_FILE,
    DEFAULT_PORT,
    DEFAULT_SOCKET,
    NodeFile,
    read_node_file,
)
from clussvc.setup.setup_log import note_setup

if TYPE_CHECKING:
    from clussvc.setup.lifecycle import Birth

LEVELS = {"0": "critical", "1": "error", "2": "warning", "3": "debug"}
"""The numbers of MSCS: nothing, errors, warnings as well, everything."""
PASSING = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EADDRNOTAVAIL})
PASSING_PAUSE_S = 3.0
"""How long a start lasts at least that failed for such a reason. systemd gives up after five within ten seconds, if the
unit does not say otherwise."""
LOADING_OBJECTS = 50_000
"""Until the loop begins: what is loaded is no garbage, and searching it often takes a tenth of the start."""
BROKEN_INVARIANT = 70
"""Exit code of a service that ended itself (EX_SOFTWARE of sysexits)."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Exit codes: 0 done or stopped in order, 1 an error that was explained, 2 bad arguments, 70 a broken invariant."""
    words = list(sys.argv[1:] if arguments is None else arguments)
    if words[:1] == ["demo"]:
        return _demonstrate(words[1:])
    options = None
    try:
        options = _parser().parse_args(spelled_out(words) if words[:1] == ["run"] else words)
        if arguments is None:
            _load_sparingly()
        status = int(options.run(options))
        _note_setup(options, words, "done")
        return status
    except ClusterError as error:
        print(f"clussvc: {error}", file=sys.stderr)
        _note_setup(options, words, f"failed: {error}")
        if options is not None and options.run is _run and may_pass(error):
            # Whoever starts the service again is not to give up after a few attempts within seconds.
            print("clussvc: this may pass; start the service again", file=sys.stderr, flush=True)
            time.sleep(PASSING_PAUSE_S)
        return 1


def _note_setup(options: argparse.Namespace | None, words: list[str], outcome: str) -> None:
    if options is not None and options.run in (_create, _join, _recover, _force_cleanup):
        token = getattr(options, "token", None)
        note_setup(options.config, ["TOKEN" if word == token else word for word in words], outcome)


def _demonstrate(words: list[str]) -> int:
    from laboratory.demo import parse
    from laboratory.world import run_apart

    parse(words)
    return run_apart("laboratory.demo", words)


def may_pass(error: BaseException) -> bool:
    """Whether the system refused what it may allow in a while: a disk is full, or an address is not there yet."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, OSError) and cause.errno in PASSING:
            return True
        if getattr(cause, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_FULL, sqlite3.SQLITE_READONLY):
            return True
        cause = cause.__cause__
    return False


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="clussvc", description="The cluster service.")
    parser.add_argument("--version", action="version", version=f"%(prog)s, version {__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    _tell_run(commands.add_parser("run", help="run the service of this node in the foreground"))
    create = commands.add_parser("create", help="make this machine the first node of a new cluster")
    _tell_create(create)
    join = commands.add_parser("join", help="make this machine a node of an existing cluster")
    join.add_argument("token", help="one-time token from 'cluster /addnodes:NAME'; - reads it")
    join.add_argument("--cluster", default="", help="join only if the cluster of the token has this name")
    join.set_defaults(run=_join)
    for command in (create, join):
        _tell_new_node(command)
    recover = commands.add_parser("recover", help="bring a cluster back from a backup, when all its nodes are lost")
    recover.add_argument("file", type=Path, help="from 'cluster /backup'")
    recover.add_argument("--cluster", default="", help="only if the cluster of the backup has this name")
    recover.set_defaults(run=_recover)
    _tell_machine(recover)
    commands.add_parser("survey", help="answer 'cluster validate /nodes', which starts it").set_defaults(run=_survey)
    commands.add_parser("handover", help="answer 'cluster node /restart', which starts it").set_defaults(run=_handover)
    commands.add_parser("demo", help="show a cluster of three virtual machines survive the death of one")
    _tell_trial(commands.add_parser("trial", help="run a resource through its life on this machine, without a cluster"))
    _tell_force_cleanup(
        commands.add_parser("forcecleanup", help="make this machine no node any more, whatever its cluster thinks")
    )
    return parser


def _tell_run(run: argparse.ArgumentParser) -> None:
    run.add_argument("--config", type=Path, default=DEFAULT_FILE, help=f"node file (default {DEFAULT_FILE})")
    run.add_argument(
        "--loglevel", default="info", choices=(*LEVELS, *LEVELS.values(), "info"), help="0 to 3, or a word"
    )
    run.add_argument("--debug", action="store_true", help="the same as --loglevel debug")
    for name, does in (
        ("fixquorum", "show what this node has stored, and take no part in the cluster"),
        ("noquorumlogging", "as fixquorum, and say what can be read of the log, which is not written to"),
        ("resetquorumlog", "make a damaged log on the quorum disk anew from what this node has stored"),
        ("nogroupinfoevtlogging", "log nothing when groups come online or go offline"),
        ("norepevtlogging", "changes nothing: no node sends its service log to others"),
    ):
        run.add_argument(f"--{name}", action="store_true", help=does)
    run.add_argument(
        "--forcequorum",
        type=_node_names,
        default=(),
        metavar="NODE,NODE,...",
        help="go on with these nodes alone, though they are no majority; start each of them with the same list, and no"
        " other node",
    )
    run.set_defaults(run=_run)


def _node_names(text: str) -> tuple[str, ...]:
    names = tuple(filter(None, (name.strip() for name in text.split(","))))
    if not names:
        raise argparse.ArgumentTypeError("the list of nodes is empty; name the nodes that are left")
    return names


def _tell_create(create: argparse.ArgumentParser) -> None:
    create.add_argument("--cluster", required=True, help="name of the cluster")
    create.add_argument("--profile", default="lan", help="timing profile: lan, fast, wan or loopback")
    create.add_argument(
        "--quorum",
        default="auto",
        metavar="QUORUM",
        help="majority, local, or the place of a quorum disk (a device, a file on a share, iscsi://HOST/TARGET/LUN, or"
        " TYPE://ARGUMENT of a quorum-capable type); by default the smallest shared disk over 50 MB that is free, else"
        " local",
    )
    create.add_argument("--max-log-size", type=int, default=0, metavar="KB", help="of a quorum disk")
    create.add_argument("--force", action="store_true", help="overwrite what lies on the quorum disk")
    create.set_defaults(run=_create)


def _tell_trial(trial: argparse.ArgumentParser) -> None:
    trial.add_argument("type", help="resource type")
    trial.add_argument("first", metavar="VALUE", help="of the first private property of the type, such as a script")
    trial.add_argument("given", metavar="NAME=VALUE", nargs="*", help="further private properties")
    trial.add_argument("--config", type=Path, help=argparse.SUPPRESS)
    trial.set_defaults(run=_try_out)


def _tell_force_cleanup(clean: argparse.ArgumentParser) -> None:
    clean.add_argument("--config", type=Path, default=DEFAULT_FILE)
    clean.add_argument("--data", type=Path, help="the data folder, if the node file is missing or cannot be read")
    clean.add_argument("--node", default="", help="do it only if this machine is that node")
    clean.add_argument(
        "--wait",
        type=float,
        metavar="SECONDS",
        help="how long resource monitors of a service that is gone may take to end by themselves",
    )
    clean.set_defaults(run=_force_cleanup)


def _tell_new_node(command: argparse.ArgumentParser) -> None:
    command.add_argument("--node", default=platform.node().split(".")[0], help="name of this node")
    command.add_argument(
        "--address", action="append", required=True, help="address of this machine; once for each network"
    )
    command.add_argument("--port", type=int, default=DEFAULT_PORT)
    command.add_argument("--admin-port", type=int, default=DEFAULT_ADMIN_PORT)
    _tell_machine(command)


def _tell_machine(command: argparse.ArgumentParser) -> None:
    command.add_argument("--config", type=Path, default=DEFAULT_FILE)
    command.add_argument("--data", type=Path, default=DEFAULT_DATA)
    command.add_argument("--socket", type=Path, default=DEFAULT_SOCKET)
    command.add_argument(
        "--self-fence",
        action="append",
        default=[],
        metavar="MEANS",
        help="how to end this machine when resources cannot be terminated in time: sysrq,"
        " watchdog[:DEVICE[:SECONDS]] or a command; may be given several times",
    )


def _load_sparingly() -> None:
    """For a process that is this program and nothing else."""
    gc.set_threshold(LOADING_OBJECTS)
    atexit.register(gc.freeze)
    # structlog loads it wherever it is installed, for colours that no log of ours has: 5 MB that stay locked.
    sys.modules["rich"] = None  # type: ignore[assignment]


def _switches(options: argparse.Namespace) -> Switches:
    switches = Switches(
        fixquorum=options.fixquorum,
        noquorumlogging=options.noquorumlogging,
        resetquorumlog=options.resetquorumlog,
        forcequorum=options.forcequorum,
        nogroupinfoevtlogging=options.nogroupinfoevtlogging,
        norepevtlogging=options.norepevtlogging,
    )
    switches.validate()
    return switches


def _run(options: argparse.Namespace) -> int:
    from clussvc.eventlog.log import configure
    from clussvc.service.assembly import Node
    from clussvc.service.succession import take_over
    from clussvc.setup.lifecycle import end_monitors_of_earlier_life, read_birth, service_lock

    file = read_node_file(options.config)
    members = read_birth(file).members
    if file.node_id not in members:
        known = ", ".join(f"{number} ({member[0]})" for number, member in sorted(members.items()))
        why = f"node_id is {file.node_id}, but this machine was made one of the nodes {known}"
        raise ClusterError("node-file-bad", f"{options.config}: {why}")
    level = "debug" if options.debug else LEVELS.get(options.loglevel, options.loglevel)
    switches = _switches(options)
    threading.excepthook = _die_with_thread
    with service_lock(file.data):
        # Between the first look and the lock the node may have been cleaned up, and have become another one.
        file = read_node_file(options.config)
        birth = read_birth(file)
        events = configure(file.data / "service.log", level=level, fields={"cluster": file.cluster, "node": file.node})
        try:
            import structlog

            log = structlog.get_logger()
            for why in switches.without_effect:
                log.info("service.switch", because=why)
            came = take_over()
            ended = 0 if came else end_monitors_of_earlier_life(file.run)
            if ended:
                log.warning("service.leftovers", monitors=ended)
            try:
                try:
                    birth, lost_log = (birth, "") if came else _prepared(file, birth, switches)
                    node = Node(file, birth, switches, lost_log, came)
                except OSError as error:
                    where = error.filename or file.data
                    raise ClusterError("write-failed", f"cannot use {where}: {error.strerror}") from error
                node.node_file = options.config
                why = node.serve()
            except ClusterError as error:
                log.critical("service.refused", because=error.message, code=error.code)
                raise
            except Exception:
                # The loop's own thread met a broken invariant. What could be ended in order has been ended.
                log.critical("service.dies", because="the loop ended with an exception", exc_info=True)
                return BROKEN_INVARIANT
            log.info("service.stopped", because=node.evicted_because or why)
        finally:
            events.close()
    if node.evicted_because:
        print(f"clussvc: {node.evicted_because}, and cleans itself up", file=sys.stderr)
        _clean_up(options.config)
    return 0


def _prepared(file: NodeFile, birth: Birth, switches: Switches) -> tuple[Birth, str]:
    """What switches do before the service itself starts; and why its log cannot be used, if it is to start without."""
    from clussvc.setup.forced_start import begin_with_the_log_of_others, force_quorum, reset_log
    from clussvc.setup.memory import refuse_outdated

    lost_log = ""
    if not switches.watches_only:
        refuse_outdated(file)
        birth = begin_with_the_log_of_others(file, birth)
    if switches.resetquorumlog:
        birth, lost_log = reset_log(file, birth)
    if switches.forcequorum:
        birth = force_quorum(file, birth, switches.forcequorum)
    return birth, lost_log


def _die_with_thread(ended: threading.ExceptHookArgs) -> None:
    """A thread of the service died of an exception: the process must not live on without it.

    Half a service (no heartbeats, or no streams) would look alive to itself. The others take over from a dead one.
    """
    import structlog

    name = ended.thread.name if ended.thread else "a thread"
    trace = "".join(traceback.format_exception(ended.exc_type, ended.exc_value, ended.exc_traceback))
    structlog.get_logger().critical("service.dies", because=f"{name} ended with an exception", exception=trace)
    os._exit(BROKEN_INVARIANT)


def _node_file(
    options: argparse.Namespace, addresses: tuple[str, ...], *, cluster: str = "", cluster_id: str = ""
) -> NodeFile:
    return NodeFile(
        cluster=as_name(cluster),
        cluster_id=cluster_id,
        node=as_name(options.node),
        node_id=1,
        addresses=addresses,
        port=options.port,
        admin_port=options.admin_port,
        data=options.data.resolve(),
        socket=options.socket.resolve(),
        self_fence=tuple(options.self_fence),
    )


def _create(options: argparse.Namespace) -> int:
    from clussvc.quorum.devices import examine
    from clussvc.setup.lifecycle import create_cluster, new_cluster_id
    from clussvc.setup.own_addresses import check_own, note_on
    from clussvc.setup.quorum_choice import Wanted

    addresses = check_own(options.address, on_loopback=options.profile == "loopback")
    file = _node_file(options, addresses, cluster=options.cluster, cluster_id=new_cluster_id())
    wanted = Wanted(place=options.quorum, max_log_kb=options.max_log_size, force=options.force)
    quorum = create_cluster(options.config, file, profile=options.profile, wanted=wanted)
    where = f" on {masked_text(quorum.device)}" if quorum.on_disk else ""
    print(f"Cluster {file.cluster} is created with a {quorum.kind.value}{where}; {file.node} is its first node.")
    if quorum.on_disk:
        for hint in examine(quorum.device).hints:
            print(f"About the quorum disk: {hint}.")
    if quorum.kind is QuorumKind.LOCAL:
        print("No other node can join before the quorum is changed: cluster /quorum:majority")
    if note := note_on(addresses):
        print(note)
    print("Start the service of this node with:")
    print(f"  clussvc run --config {options.config}")
    return 0


def _join(options: argparse.Namespace) -> int:
    from clussvc.comms.token import parse_token
    from clussvc.setup.lifecycle import join_cluster
    from clussvc.setup.own_addresses import check_own

    if options.token == "-":  # noqa: S105
        options.token = sys.stdin.read(10_000)
    contacts = tuple(address for address, _ in parse_token(options.token).contacts)
    file = _node_file(options, check_own(options.address, contacts=contacts), cluster=options.cluster)
    joined = join_cluster(options.config, options.token, file)
    print(
        f"{joined.node} is admitted to the cluster {joined.cluster} as node {joined.node_id}. Start its service with:"
    )
    print(f"  clussvc run --config {options.config}")
    return 0


def _recover(options: argparse.Namespace) -> int:
    from clussvc.model.log_lines import when
    from clussvc.setup.backup import read_backup
    from clussvc.setup.recovery import recover

    backup = read_backup(options.file.expanduser())
    if options.cluster.casefold() not in ("", backup.config.name.casefold()):
        raise ClusterError("bad-backup", f"{options.file} is of the cluster {backup.config.name}; nothing was changed")
    places = {"data": options.data.resolve(), "socket": options.socket.resolve()}
    file = recover(options.config, backup, **places, self_fence=tuple(options.self_fence))
    print(f"This is {file.node} of {file.cluster} as of {when(backup.at_ms)}, with all groups offline. Next:")
    print(f"  1. Look at self_fence in {options.config}, make sure that no other node runs, and start the service.")
    print("  2. Evict the other nodes (cluster node NAME /evict), and add them again under their names.")
    print(f"  3. When the data are in place, bring back owners and what was online: cluster /restore:{options.file}")
    return 0


def _handover(options: argparse.Namespace) -> int:
    import clussvc.service.assembly  # noqa: F401 -- what cannot be loaded fails now, and the rest is in the cache then
    from clussvc.service.succession import PROTOCOL_VERSION

    print(PROTOCOL_VERSION)
    return 0


def _survey(options: argparse.Namespace) -> int:
    from clussvc.setup.survey import survey

    survey()
    return 0


def _try_out(options: argparse.Namespace) -> int:
    import json
    from dataclasses import asdict

    from clussvc.service.trial import try_out

    given = dict(word.partition("=")[::2] for word in options.given)
    outcome = try_out(options.type, options.first, given)
    print(json.dumps({"good": outcome.good, **asdict(outcome)}))
    return 0


def _force_cleanup(options: argparse.Namespace) -> int:
    from clussvc.setup.cleanup import WAIT_S_MAX

    wait_s: float | None = options.wait
    if wait_s is not None and not 0 <= wait_s <= WAIT_S_MAX:
        raise ClusterError("bad-argument", f"--wait is {wait_s:g}; it must lie in 0..{WAIT_S_MAX:g}")
    data = options.data.resolve() if options.data is not None else None
    _clean_up(options.config, data=data, name=options.node, wait_s=wait_s)
    return 0


def _clean_up(config: Path, *, data: Path | None = None, name: str = "", wait_s: float | None = None) -> None:
    from clussvc.setup.cleanup import WAIT_S, force_cleanup
    from clussvc.setup.extensions import call_extensions

    cluster = ""
    with contextlib.suppress(ClusterError, OSError):
        cluster = read_node_file(config).cluster
    wait_s = WAIT_S if wait_s is None else wait_s
    cleaned = force_cleanup(config.absolute(), data=data, name=name, wait_s=wait_s)
    if not cleaned.removed:
        print("Nothing of a cluster was found on this machine, and nothing was removed.")
    for path in cleaned.removed:
        print(f"Removed {path}")
    for sentence in cleaned.remains:
        print(sentence)
    if cleaned.removed:
        call_extensions(config, "left", cluster, cleaned.node)
        print(f"{cleaned.node or 'This machine'} is no node any more, and can be made one of any cluster.")


if __name__ == "__main__":
    sys.exit(main())
