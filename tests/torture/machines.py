"""Machines of the torture test: service supervision, small disks that can be filled, and blocked links.

``Supervisor`` restarts each machine's service, as systemd does with ``Restart=always``. It classifies every exit as
caused by the harness, explained by a full disk, or a finding. Everything here runs in the thread that owns the lab.
"""

from __future__ import annotations

import contextlib
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import Lab, Node, StartedProcess

RESTART_S: Final = (0.3, 1.5)
"""The range of delays before a service is restarted. RestartSec is 1 s in our systemd unit."""
DISK_GRACE_S: Final = 20.0
"""How long after a full disk was freed a service may still exit because of it."""
DISK_CODES: Final = (1, 70)
"""The exit codes of a service that cannot write and reports that, at startup or later."""
SMALL_DISK: Final = "192m"
"""Enough for the journal, the database, two service logs, and a copy of the journal during compaction."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceExit:
    """One exit of a service."""

    node: str
    code: int
    """The exit code, or the negated number of the signal that killed the service."""
    because: str
    """The reason why the exit was expected, or empty if it was not."""


class SmallDisk:
    """A separate file system for one machine's data directory. It outlives the machine."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={SMALL_DISK},mode=0700", "tmpfs", directory], check=True)
        self._directory = directory
        self._filler = directory / "filler"
        self.full_until_s = 0.0
        """The monotonic time until which write errors are expected. Infinite while the disk is full."""

    def fill(self) -> None:
        """Fill the disk completely."""
        self.full_until_s = float("inf")
        with self._filler.open("ab", buffering=0) as filler:
            for size in (1 << 20, 4096):
                block = bytes(size)
                with contextlib.suppress(OSError):
                    while filler.write(block) == size:
                        pass

    def free(self) -> None:
        """Free the space that ``fill`` took, if any."""
        if self._filler.exists():
            self._filler.unlink()
            self.full_until_s = time.monotonic() + DISK_GRACE_S

    def unmount(self) -> None:
        """Unmount the file system. All machines must be gone first."""
        subprocess.run(["umount", self._directory], check=True)


class Supervisor:
    """The supervisor that restarts services and records their unexpected exits."""

    def __init__(self, lab: Lab, disks: dict[str, SmallDisk], rng: random.Random) -> None:
        self.lab = lab
        self.disks = disks
        self.exits: list[ServiceExit] = []
        self.after_boot: Callable[[Node], None] = lambda _: None
        """Prepares a machine that has booted, before its service starts."""
        self._rng = rng
        self._killed: set[int] = set()
        """The process ids of the nsenter(1) wrappers whose services the harness killed."""
        self._checked: set[int] = set()
        self._start_at_s: dict[str, float] = {}

    # --- the services -----------------------------------------------------------------------------------------------

    def tick(self) -> None:
        """Restart exited services on all running machines. Call this several times a second."""
        now_s = time.monotonic()
        for node in self.lab.nodes:
            if not node.up:
                continue
            waiting = _service_wrapper(node)
            if waiting is not None and waiting.poll() is None:
                continue
            if waiting is not None and waiting.pid not in self._checked:
                self._checked.add(waiting.pid)
                self._check(node, waiting)
                self._start_at_s[node.name] = now_s + self._rng.uniform(*RESTART_S)
            elif now_s >= self._start_at_s.get(node.name, 0):
                node.start_service()

    def _check(self, node: Node, ended: subprocess.Popen[bytes]) -> None:
        because = ""
        disk = self.disks.get(node.name)
        if ended.pid in self._killed:
            because = "killed"
        elif disk is not None and time.monotonic() < disk.full_until_s and ended.returncode in DISK_CODES:
            because = "full disk"
        self.exits.append(ServiceExit(node=node.name, code=ended.returncode, because=because))

    def runs(self, node: Node) -> bool:
        """Return whether the node's service has a process."""
        waiting = _service_wrapper(node)
        return node.up and waiting is not None and waiting.poll() is None

    def kill_services(self, nodes: Iterable[Node]) -> None:
        """Send SIGKILL to the services of these nodes at the same moment."""
        victims = []
        for node in nodes:
            waiting, pid = _service_wrapper(node), node.service()
            if waiting is not None and pid is not None:
                self._killed.add(waiting.pid)
                victims.append(pid)
        for pid in victims:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def crash(self, node: Node) -> None:
        """Power off a machine."""
        waiting = _service_wrapper(node)
        if waiting is not None:
            self._killed.add(waiting.pid)
        node.crash()

    def boot(self, node: Node) -> None:
        """Power on a machine."""
        node.boot()
        self.after_boot(node)

    # --- the links ----------------------------------------------------------------------------------------------------

    def unblock(self) -> None:
        """Undo every ``Lab.drop``."""
        self.lab.stop_dropping(node.port for node in self.lab.nodes)

    # --- everything -------------------------------------------------------------------------------------------------

    def heal_all(self) -> None:
        """Undo all faults of machines, links and disks."""
        for disk in self.disks.values():
            disk.free()
        for node in self.lab.nodes:
            if not node.up:
                self.boot(node)
            node.thaw()
        self.unblock()

    def wait(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        """Supervise the machines until the condition holds. Return False on timeout."""
        deadline_s = time.monotonic() + timeout_s
        while not condition():
            if time.monotonic() > deadline_s:
                return False
            self.tick()
            time.sleep(0.1)
        return True


def _service_wrapper(node: Node) -> StartedProcess | None:
    """Return the nsenter(1) process that waits for the machine's newest service."""
    return node._services[-1] if node._services else None
