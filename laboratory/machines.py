"""``script/lab``: machines on this computer that you can type at, crash and disconnect. See docs/tasks/lab.md."""

from __future__ import annotations

import argparse
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final, NoReturn

from clussvc.model.settings import PROFILES
from laboratory import own_files
from laboratory.control import SOCKET, Control
from laboratory.lab import Lab, LabError

NODES_MAX: Final = 16
MARKER: Final = "lab.out"
"""The output of the lab's server. Only a directory with this file is ever removed."""
DOWN_LIMIT_S: Final = 60.0
POLL_S: Final = 0.05
_ON_MACHINES: Final = {
    "crash": "power a machine off; its files are kept",
    "boot": "power it on; the cluster service starts if it was enabled",
    "freeze": "pause all its processes",
    "thaw": "undo freeze",
    "stop": "stop its cluster service cleanly",
    "kill": "kill its cluster service with SIGKILL",
}
_ON_CABLES: Final = {
    "cut": "pull its cables; the machine sees the link go down",
    "mute": "drop its traffic at the switch; the link stays up",
    "heal": "undo cut and mute",
}


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="lab", description="Machines on this computer for trying out a cluster.")
    default = os.environ.get("CLUSSVC_LAB") or Path(tempfile.gettempdir(), f"clussvc-lab-{os.getuid()}")
    parser.add_argument("--dir", type=Path, default=default, help="the lab's directory (default: %(default)s)")
    actions = parser.add_subparsers(dest="action", required=True, metavar="ACTION")
    for up in (actions.add_parser("up", help="create the machines NODE1, NODE2, ..."), actions.add_parser("serve")):
        up.add_argument("--nodes", type=int, default=3, choices=range(1, NODES_MAX + 1), metavar=f"1..{NODES_MAX}")
        up.add_argument("--networks", type=int, default=1, choices=(1, 2))
        up.add_argument("--cluster", nargs="?", const="lan", choices=sorted(PROFILES), help="form a cluster too")
    actions.add_parser("down", help="end the lab and delete its files").set_defaults(words=[])
    actions.add_parser("status", help="list the machines").set_defaults(words=[])
    for name, text in {
        "on": "run a shell command, or a shell, on a machine or on 'client'",
        "start": "start its cluster service, with the switches of 'clussvc run'",
        "systemctl": "what systemctl does on a machine",
    }.items():
        action = actions.add_parser(name, help=text)
        action.add_argument("machine")
        action.add_argument("words", nargs=argparse.REMAINDER)
    for name, text in {**_ON_MACHINES, **_ON_CABLES}.items():
        action = actions.add_parser(name, help=text)
        action.add_argument("machine", help="NODE1, 1, or all")
        action.set_defaults(words=[])
        if name in _ON_CABLES:
            action.add_argument("--network", dest="words", nargs=1, choices=("1", "2"), default=[])
    actions.add_parser("split", help="separate these machines from the others").add_argument("words", nargs="+")
    actions.add_parser("join", help="undo split").set_defaults(words=[])
    return parser


def main(arguments: Sequence[str] | None = None) -> int:
    """Exit codes: 0 done, 1 failed, 2 bad arguments; ``on`` ends as its command does."""
    options = _parser().parse_args(arguments)
    folder = options.dir.resolve()
    try:
        match options.action:
            case "up":
                return _up(folder, options)
            case "serve":
                return _serve(folder, options)
            case "down":
                return _down(folder)
            case "on":
                _enter(folder, options.machine, options.words)
        machine = [options.machine] if "machine" in options else []
        answer, _ = _request(folder, options.action, *machine, *options.words)
    except LabError as problem:
        print(f"lab: {problem}", file=sys.stderr)
        return 1
    if answer.get("text"):
        print(answer["text"])
    return int(answer.get("status", 0))


def _up(folder: Path, options: argparse.Namespace) -> int:
    if os.geteuid():
        raise LabError("the lab needs root, because the machines run servers under several accounts; use sudo")
    if folder.exists() and any(folder.iterdir()):
        raise LabError(f"{folder} is not empty; end the lab there with 'down', or choose another directory with --dir")
    folder.mkdir(parents=True, exist_ok=True)
    words = [f"--nodes={options.nodes}", f"--networks={options.networks}"]
    words += [f"--cluster={options.cluster}"] if options.cluster else []
    with (folder / MARKER).open("wb") as output:
        server = subprocess.Popen(
            [sys.executable, "-m", "laboratory.machines", "--dir", str(folder), "serve", *words],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            cwd="/",
            start_new_session=True,
        )
    while not _is_running(folder):
        if server.poll() is not None:
            reason = (folder / MARKER).read_text().strip().removeprefix("lab: ")
            shutil.rmtree(folder)
            raise LabError(reason)
        time.sleep(POLL_S)
    print(_request(folder, "status")[0]["text"])
    print(f"All machines share {own_files.SHARED}. The output of each service is in {folder}/nN/service.out.")
    return 0


def _serve(folder: Path, options: argparse.Namespace) -> int:
    from laboratory.formation import Cluster

    with Lab(folder=folder, nodes=options.nodes, networks=options.networks, own_files=True) as lab:
        if options.cluster:
            Cluster(lab).form(options.cluster)
        control = Control(lab)
        control.enabled = {node.name for node in lab.nodes if options.cluster}
        while not control.down:
            control.serve_one()
    # Closed last: 'down' waits for this before it deletes the files.
    control.listener.close()
    return 0


def _down(folder: Path) -> int:
    if not (folder / MARKER).exists() and not _is_running(folder):
        raise LabError(f"there is no lab in {folder}")
    if _is_running(folder):
        _request(folder, "down")
    deadline_s = time.monotonic() + DOWN_LIMIT_S
    while _is_running(folder):
        if time.monotonic() > deadline_s:
            raise LabError(f"the lab did not end within {DOWN_LIMIT_S:g} s; see {folder / MARKER}")
        time.sleep(POLL_S)
    if (folder / MARKER).exists():
        shutil.rmtree(folder)
    return 0


def _is_running(folder: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        try:
            probe.connect(str(folder / SOCKET))
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return True


def _request(folder: Path, *words: str) -> tuple[dict[str, Any], int]:
    """The server's answer and its process id."""
    with socket.socket(socket.AF_UNIX) as server:
        try:
            server.connect(str(folder / SOCKET))
        except OSError as error:
            raise LabError(f"no lab is reachable in {folder} ({error.strerror}); create one with 'up'") from error
        pid, _, _ = struct.unpack("3i", server.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i")))
        server.sendall(json.dumps(words).encode() + b"\n")
        with server.makefile() as lines:
            answer: dict[str, Any] = json.loads(lines.readline() or '{"status": 1, "text": "the lab has ended"}')
    if answer.get("status") == 1:
        raise LabError(answer["text"])
    return answer, pid


def _enter(folder: Path, machine: str, command: Sequence[str]) -> NoReturn:
    """Become a shell on the machine. One word is a shell command line; several are a program and its arguments."""
    answer, server = _request(folder, "on", machine)
    words = list(answer["words"])
    if os.readlink(f"/proc/{server}/ns/pid") != os.readlink("/proc/self/ns/pid"):
        # The demo runs in namespaces of its own, in which the process ids of the answer are valid.
        user = ["--user", "--preserve-credentials"] if os.geteuid() else []
        words = ["nsenter", "-t", str(server), *user, "--mount", "--pid", "--net", "--", *words]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CLUSSVC_")}
    path = ("/usr/local/bin", os.environ.get("PATH", ""), "/usr/sbin", "/sbin", str(Path(sys.executable).parent))
    environment |= {"PATH": ":".join(path), "HOME": str(folder / "home"), "PS1": f"{machine.upper()}# "}
    program = ["bash", "--norc"] if not command else command if command[1:] else ["bash", "-c", *command]
    os.execvpe(words[0], [*words, "sh", "-c", 'cd && exec "$@"', "sh", *program], environment)


if __name__ == "__main__":
    sys.exit(main())
