"""Interface of the benchmark contenders, and their shared helpers."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path
from typing import Final, Protocol

from cluster_cli.lab.lab import REPOSITORY, VIP, Lab, Node

WEB_SERVER: Final = REPOSITORY / "resource_scripts" / "web_server.py"
NETMASK_BITS: Final = 24


class Contender(Protocol):
    """A cluster manager that keeps an address and a web server available. ``begin`` is called once, on new machines."""

    name: str
    faults: frozenset[str]
    """The faults that apply to this contender."""
    phase_s: float
    """Maximum random delay before each fault, so that faults hit the contender's timers at any phase."""
    hold_s: float
    """Minimum duration of a network cut, so that the isolated node has time to stop its resources."""

    def begin(self) -> None:
        """Configure and start everything. Returns when clients can be served."""

    def ready(self) -> bool:
        """Return whether every machine is a member and no transition is in progress."""

    def active(self) -> Node | None:
        """Return the machine that serves clients."""

    def restart(self, node: Node) -> None:
        """Start the daemons of a machine that has just been booted."""

    def move(self, source: Node, target: Node) -> None:
        """Request a move as an administrator would. May return before the move has finished."""

    def after(self, node: Node) -> None:
        """Undo what a fault or a move has left in the contender's configuration."""

    def end(self) -> None:
        """Stop any helpers that run outside the nodes."""

    def version(self) -> str:
        """Return the names and versions of the contender's programs."""


def server_command(name: str) -> tuple[str, ...]:
    """Return the command line of the web server, which is the same for every contender."""
    return (sys.executable, "-I", "-S", str(WEB_SERVER), "", "80", "", name)


def slow_server_command(start_s: int) -> tuple[str, ...]:
    """Return the command line of a web server that listens only after this time."""
    return ("/bin/sh", "-c", f"sleep {start_s}; exec {shlex.join(server_command('WEB'))}")


def server_of(node: Node) -> int | None:
    """Return the process id of the web server on a machine."""
    return next((one.pid for one in node.processes() if str(WEB_SERVER) in one.argv), None)


def address_owner(lab: Lab) -> Node | None:
    """Return the machine that has the address, or None unless exactly one has it."""
    having = [node for node in lab.nodes if node.up and VIP in node.addresses()]
    return having[0] if len(having) == 1 else None


def mount_private_directories(node: Node, directories: tuple[str, ...]) -> None:
    """Mount private directories over fixed paths on a machine. Their contents survive a crash."""
    node.run("mount", "-t", "tmpfs", "-o", "mode=1777", "tmpfs", "/dev/shm")
    for directory in directories:
        mine = node.directory / "disk" / directory.strip("/").replace("/", "-")
        mine.mkdir(parents=True, exist_ok=True)
        # Newer packages leave it to their systemd units to create the directories.
        node.run("mount", "-o", "bind,X-mount.mkdir", str(mine), directory)


def processes_named(node: Node, *names: str) -> list[int]:
    """Return the process ids of these programs on a machine."""
    return [one.pid for one in node.processes() if one.argv and Path(one.argv[0]).name in names]
