"""The command line of ``clussvc``."""

from __future__ import annotations

import argparse
import platform
from pathlib import Path

from clussvc import __version__
from clussvc.service.witness_daemon.arguments import add_witness_arguments
from clussvc.setup.node_config import DEFAULT_ADMIN_PORT, DEFAULT_DATA, DEFAULT_FILE, DEFAULT_PORT, DEFAULT_SOCKET

LEVELS = {"0": "critical", "1": "error", "2": "warning", "3": "debug"}
"""The log levels of MSCS: nothing, errors, also warnings, everything."""


def make_parser() -> argparse.ArgumentParser:
    """Return the parser. The attribute ``command`` of its result is the name of the command."""
    parser = argparse.ArgumentParser(prog="clussvc", description="The cluster service.")
    parser.add_argument("--version", action="version", version=f"%(prog)s, version {__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND", dest="command")
    _add_run_arguments(commands.add_parser("run", help="run the service of this node in the foreground"))
    create = commands.add_parser("create", help="make this machine the first node of a new cluster")
    _add_create_arguments(create)
    join = commands.add_parser("join", help="make this machine a node of an existing cluster")
    join.add_argument("token", help="one-time token from 'cluster node add NAME'; - reads it from standard input")
    join.add_argument("--cluster", default="", help="join only if the cluster of the token has this name")
    for command in (create, join):
        _add_node_arguments(command, needs_address=command is not create)
    recover = commands.add_parser("recover", help="restore a cluster from a backup after all its nodes are lost")
    recover.add_argument("file", type=Path, help="from 'cluster config backup'")
    recover.add_argument("--cluster", default="", help="recover only if the cluster in the backup has this name")
    recover.add_argument("--passphrase-file", metavar="FILE", help="the passphrase of an encrypted backup; - is stdin")
    _add_machine_arguments(recover)
    commands.add_parser("survey", help="internal: started by 'cluster validate'")
    commands.add_parser("handover", help="internal: started by 'cluster node restart NODE'")
    launch = commands.add_parser("launch", help="internal: started by 'cluster node start NODE'")
    launch.add_argument("--switch", action="append", default=[], help=argparse.SUPPRESS)
    launch.add_argument("--config", type=Path, default=DEFAULT_FILE, help=argparse.SUPPRESS)
    release = commands.add_parser("release", help="terminate the resources that a killed service has left running")
    _add_config_argument(release)
    witness = commands.add_parser("witness", help="break ties for clusters on other machines")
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


def _add_trial_arguments(trial: argparse.ArgumentParser) -> None:
    trial.add_argument("type", help="resource type")
    trial.add_argument("first", metavar="VALUE", help="value of the type's first private property, such as a script")
    trial.add_argument("given", metavar="NAME=VALUE", nargs="*", help="further private properties")
    trial.add_argument("--config", type=Path, help=argparse.SUPPRESS)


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
