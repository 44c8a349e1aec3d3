"""Command line of ``script/lab``: create machines on this computer, run commands on them, crash and disconnect them.

See docs/getting-started/lab.md.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final, NoReturn

from clussvc.model.settings import AUTO, PROFILES
from cluster_cli.lab import drops, private_dirs, slow_disks
from cluster_cli.lab.control_server import SOCKET, ControlServer
from cluster_cli.lab.lab import Lab, LabError, Node
from cluster_cli.lab.routed import ROUND_TRIP_MS_MAX, SITES_MAX, RoutedLab

NODES_MAX: Final = 16
MARKER: Final = "lab.out"
"""Output file of the lab's server. It also marks a lab: ``down`` removes a directory only if it contains this file."""
DOWN_TIMEOUT_S: Final = 60.0
POLL_S: Final = 0.05
HICCUP_S_MAX: Final = 600
_ON_MACHINES: Final = {
    "crash": "power off a machine; its files are kept",
    "boot": "power on a machine; the cluster service starts if it is enabled",
    "freeze": "stall a machine until thaw",
    "thaw": "undo freeze",
    "stop": "stop the cluster service of a machine cleanly",
    "kill": "kill the cluster service of a machine with SIGKILL",
}
_ON_CABLES: Final = {
    "cut": "unplug a machine; it sees its links go down",
    "mute": "drop a machine's traffic at the switch; its links stay up",
    "heal": "undo cut, mute, drop and slow-disk",
}


def _seconds(text: str) -> str:
    with contextlib.suppress(ValueError):
        if 0 < float(text) <= HICCUP_S_MAX:
            return text
    raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds above 0 and up to {HICCUP_S_MAX}")


def _sites(text: str) -> tuple[int, ...]:
    with contextlib.suppress(ValueError):
        counts = tuple(map(int, text.split(",")))
        if len(counts) <= SITES_MAX and min(counts) >= 0 and 1 <= sum(counts) <= NODES_MAX:
            return counts
    raise argparse.ArgumentTypeError(
        f"{text!r} is not the number of machines at each site, such as 2,2; "
        f"the limits are {SITES_MAX} sites and {NODES_MAX} machines"
    )


def _number(what: str, limit: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if text.isdecimal() and int(text) <= limit:
            return int(text)
        raise argparse.ArgumentTypeError(f"{text!r} is not {what} up to {limit}")

    return parse


def _add_drop_options(drop: argparse.ArgumentParser) -> None:
    drop.add_argument("sender", metavar="FROM", help="NODE1, 1, site1, all (nodes), client, or any (machine)")
    drop.add_argument("receiver", metavar="TO", help="the same choices")
    drop.add_argument("--both", action="store_const", const="both", default="", help="drop in both directions")
    kinds = f"drop only these packets; large is over {drops.LARGE_BYTES} bytes"
    drop.add_argument("--only", choices=drops.KINDS, default="", help=kinds)
    percent = _number("a whole percentage", 100)
    drop.add_argument("--percent", type=percent, default=100, metavar="N", help="drop this share, at random")
    drop.add_argument("--network", choices=("1", "2"), default="")


def _add_lab_options(up: argparse.ArgumentParser) -> None:
    size = up.add_mutually_exclusive_group()
    size.add_argument("--nodes", type=int, choices=range(1, NODES_MAX + 1), metavar=f"1..{NODES_MAX}")
    size.add_argument("--sites", type=_sites, metavar="N,N,...", help="machines at each site, joined by a router")
    up.add_argument("--networks", type=int, default=1, choices=(1, 2))
    round_trip = _number("a number of milliseconds", ROUND_TRIP_MS_MAX)
    up.add_argument("--round-trip", type=round_trip, default=0, metavar="MS", help="the round trip between two sites")
    up.add_argument("--ipv6", action="store_true", help="give each site an IPv6 subnet too")
    profiles = ["default", AUTO, *sorted(PROFILES)]
    up.add_argument("--cluster", nargs="?", const="default", choices=profiles, help="form a cluster with this timing")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="lab", description="Machines on this computer for trying out a cluster.")
    default = os.environ.get("CLUSSVC_LAB") or Path(tempfile.gettempdir(), f"clussvc-lab-{os.getuid()}")
    parser.add_argument("--dir", type=Path, default=default, help="the lab's directory (default: %(default)s)")
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    for up in (actions.add_parser("up", help="create the machines NODE1, NODE2, ..."), actions.add_parser("serve")):
        _add_lab_options(up)
    actions.add_parser("down", help="shut down the lab and delete its files").set_defaults(words=[])
    actions.add_parser("status", help="list the machines").set_defaults(words=[])
    for name, text in {
        "on": "run a shell command, or a shell, on a machine, on 'client' or on 'router'",
        "start": "start the cluster service of a machine, with the switches of 'clussvc run'",
        "systemctl": "run the lab's replacement for systemctl on a machine",
    }.items():
        action = actions.add_parser(name, help=text)
        action.add_argument("machine")
        action.add_argument("words", nargs=argparse.REMAINDER)
    for name, text in {**_ON_MACHINES, **_ON_CABLES}.items():
        action = actions.add_parser(name, help=text)
        action.add_argument("machine", help="NODE1, 1, site1, or all")
        action.set_defaults(words=[])
        if name in _ON_CABLES:
            action.add_argument("--network", dest="words", nargs=1, choices=("1", "2"), default=[])
    _add_drop_options(actions.add_parser("drop", help="drop the packets from one machine to another"))
    slow = actions.add_parser("slow-disk", help="delay every sync of a machine")
    slow.add_argument("machine", help="NODE1, 1, site1, or all")
    slow.add_argument("words", nargs=1, type=_number("a number of milliseconds", slow_disks.DELAY_MS_MAX), metavar="MS")
    stall = actions.add_parser("stall", help="make the switch forward nothing for a while; all links stay up")
    pause = actions.add_parser("pause", help="stall a machine for a while, as a hypervisor does")
    pause.add_argument("machine", help="NODE1, 1, site1, or all")
    for action in (stall, pause):
        action.add_argument("words", nargs=1, type=_seconds, metavar="SECONDS")
    actions.add_parser("split", help="separate these machines from the others").add_argument("words", nargs="+")
    actions.add_parser("join", help="undo split").set_defaults(words=[])
    for name, text in {
        "cut-link": "drop the traffic between two sites, or between one site and the router",
        "heal-link": "undo cut-link",
    }.items():
        actions.add_parser(name, help=text).add_argument("words", nargs="+", type=int, metavar="SITE")
    return parser


def main(
    arguments: Sequence[str] | None = None,
    *,
    server: Sequence[str] = (sys.executable, "-m", "cluster_cli.lab.main"),
    equip: Callable[[Lab], object] = lambda _: None,
) -> int:
    """Return the exit code: 0 on success, 1 on failure, 2 for bad arguments. ``on`` exits as its command does.

    A program that adds machines to the lab passes its own command as ``server``, and adds them in ``equip``.
    """
    options = _parser().parse_args(arguments)
    directory = options.dir.resolve()
    try:
        match options.action:
            case "up":
                return _up(directory, options, server)
            case "serve":
                return _serve(directory, options, equip)
            case "down":
                return _down(directory)
            case "on":
                _enter(directory, options.machine, options.words)
        answer, _ = _request(directory, options.action, *_request_words(options))
    except LabError as problem:
        print(f"lab: {problem}", file=sys.stderr)
        return 1
    if answer.get("text"):
        print(answer["text"])
    return int(answer.get("status", 0))


def _request_words(options: argparse.Namespace) -> list[str]:
    if options.action == "drop":
        return [options.sender, options.receiver, options.both, options.only, str(options.percent), options.network]
    machine = [options.machine] if "machine" in options else []
    return [*machine, *map(str, options.words)]


def _up(directory: Path, options: argparse.Namespace, program: Sequence[str]) -> int:
    if os.geteuid():
        raise LabError("the lab needs root, because the machines run servers under several accounts; use sudo")
    if directory.exists() and any(directory.iterdir()):
        raise LabError(
            f"{directory} is not empty; remove the lab there with 'down', or choose another directory with --dir"
        )
    directory.mkdir(parents=True, exist_ok=True)
    words = [f"--networks={options.networks}", f"--round-trip={options.round_trip}"]
    words += [f"--nodes={options.nodes}"] if options.nodes else []
    words += [f"--sites={','.join(map(str, options.sites))}"] if options.sites else []
    words += ["--ipv6"] if options.ipv6 else []
    words += [f"--cluster={options.cluster}"] if options.cluster else []
    with (directory / MARKER).open("wb") as output:
        server = subprocess.Popen(
            [*program, "--dir", str(directory), "serve", *words],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            cwd="/",
            start_new_session=True,
        )
    while not _is_running(directory):
        if server.poll() is not None:
            reason = (directory / MARKER).read_text().strip().removeprefix("lab: ")
            shutil.rmtree(directory)
            raise LabError(reason)
        time.sleep(POLL_S)
    print(_request(directory, "status")[0]["text"])
    print(f"All machines share {private_dirs.SHARED}. The output of each service is in {directory}/nN/service.out.")
    return 0


def _make_lab(directory: Path, options: argparse.Namespace) -> Lab:
    # Slow disks would turn off the faster way in which the tests of the guides start services.
    slow = Node.starter is None and shutil.which(slow_disks.COMPILER) is not None
    if options.sites:
        if options.networks != 1:
            raise LabError("a lab with --sites has one network per site; leave out --networks")
        return RoutedLab(
            directory=directory,
            sites=options.sites,
            round_trip_ms=options.round_trip,
            ipv6=options.ipv6,
            own_files=True,
            slow_disks=slow,
        )
    if options.round_trip or options.ipv6:
        raise LabError("--round-trip and --ipv6 apply only to a lab with sites; add --sites, as in --sites 2,2")
    return Lab(
        directory=directory, nodes=options.nodes or 3, networks=options.networks, own_files=True, slow_disks=slow
    )


def _serve(directory: Path, options: argparse.Namespace, equip: Callable[[Lab], object]) -> int:
    from cluster_cli.lab.cluster import Cluster

    with _make_lab(directory, options) as lab:
        equip(lab)
        if options.cluster:
            Cluster(lab).form(None if options.cluster == "default" else options.cluster)
        control = ControlServer(lab)
        control.enabled = {node.name for node in lab.nodes if options.cluster}
        while not control.down:
            control.serve_one()
    # Close the listener last: 'down' deletes the files as soon as it is closed.
    control.listener.close()
    return 0


def _down(directory: Path) -> int:
    if not (directory / MARKER).exists() and not _is_running(directory):
        raise LabError(f"there is no lab in {directory}")
    if _is_running(directory):
        _request(directory, "down")
    deadline_s = time.monotonic() + DOWN_TIMEOUT_S
    while _is_running(directory):
        if time.monotonic() > deadline_s:
            raise LabError(f"the lab did not shut down within {DOWN_TIMEOUT_S:g} s; see {directory / MARKER}")
        time.sleep(POLL_S)
    if (directory / MARKER).exists():
        shutil.rmtree(directory)
    return 0


def _is_running(directory: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        try:
            probe.connect(str(directory / SOCKET))
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return True


def _request(directory: Path, *words: str) -> tuple[dict[str, Any], int]:
    """Send a request, and return the server's response and its process id."""
    with socket.socket(socket.AF_UNIX) as server:
        try:
            server.connect(str(directory / SOCKET))
        except OSError as error:
            raise LabError(f"no lab is reachable in {directory} ({error.strerror}); create one with 'up'") from error
        pid, _, _ = struct.unpack("3i", server.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i")))
        server.sendall(json.dumps(words).encode() + b"\n")
        with server.makefile() as lines:
            answer: dict[str, Any] = json.loads(lines.readline() or '{"status": 1, "text": "the lab has shut down"}')
    if answer.get("status") == 1:
        raise LabError(answer["text"])
    return answer, pid


def _enter(directory: Path, machine: str, command: Sequence[str]) -> NoReturn:
    """Exec a shell or a command on the machine. One argument is a shell command line; several are an argv."""
    answer, server = _request(directory, "on", machine)
    words = list(answer["words"])
    if os.readlink(f"/proc/{server}/ns/pid") != os.readlink("/proc/self/ns/pid"):
        # The demo runs in its own namespaces, and the process ids in the response are valid only there.
        user = ["--user", "--preserve-credentials"] if os.geteuid() else []
        words = ["nsenter", "-t", str(server), *user, "--mount", "--pid", "--net", "--", *words]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CLUSSVC_")}
    path = ("/usr/local/bin", os.environ.get("PATH", ""), "/usr/sbin", "/sbin", str(Path(sys.executable).parent))
    environment |= {"PATH": ":".join(path), "HOME": str(directory / "home"), "PS1": f"{machine.upper()}# "}
    program = ["bash", "--norc"] if not command else command if command[1:] else ["bash", "-c", *command]
    os.execvpe(words[0], [*words, "sh", "-c", 'cd && exec "$@"', "sh", *program], environment)


if __name__ == "__main__":
    sys.exit(main())
