"""Hiccups in the lab: faults that last for a while and then end, such as a stalled switch or paused machines.

Each fault is a context manager, and lasts as long as its ``with`` block.
"""

from __future__ import annotations

import contextlib
import os
import random
import signal
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import Lab, Node

SKEW_S: Final = 0.05
"""Paused machines resume within this time of each other."""


@contextlib.contextmanager
def stalled_network(lab: Lab) -> Iterator[None]:
    """Make the switch forward nothing on any network. All links stay up."""
    bridges = lab.bridges
    lab.switch_ip(*(f"link set {bridge} down" for bridge in bridges))
    try:
        yield
    finally:
        lab.switch_ip(*(f"link set {bridge} up" for bridge in bridges))


@contextlib.contextmanager
def links_down(lab: Lab, nodes: Sequence[Node]) -> Iterator[None]:
    """Unplug the cables of these machines. They see their links go down."""
    ports = [port for node in nodes for port in node.ports]
    lab.switch_ip(*(f"link set {port} down" for port in ports))
    try:
        yield
    finally:
        lab.switch_ip(*(f"link set {port} up" for port in ports))


@contextlib.contextmanager
def paused(lab: Lab, nodes: Sequence[Node], *, skew_s: float = SKEW_S) -> Iterator[None]:
    """Pause machines as a hypervisor does: no process runs, and the machine answers no packet.

    The machines resume in random order within ``skew_s``, and their clocks have kept running. Processes are paused with
    SIGSTOP, which is independent of the cgroup freezer, so a resource that the cluster has suspended stays suspended.
    """
    found = [[one.pid for one in node.processes()] for node in nodes]
    stopped = [_stop(pids) for pids in found]
    ports = [port for node in nodes for port in node.ports]
    try:
        for port in ports:
            # The kernel enables a port again when ip(8) disables it, so this needs bridge(8).
            lab.on_switch("bridge", "link", "set", "dev", port, "state", "0")
        for node, pids in zip(nodes, stopped, strict=True):
            # Some processes may have been started in the meantime.
            pids += _stop([one.pid for one in node.processes()])
        yield
    finally:
        lab.switch_ip(*(f"link set {port} type bridge_slave state 3" for port in ports), check=False)
        for turn, pids in enumerate(random.sample(stopped, len(stopped))):
            if turn:
                time.sleep(random.uniform(0, skew_s / (len(stopped) - 1)))
            _continue(pids)


def _stop(pids: Sequence[int]) -> list[int]:
    """Stop the processes that are not stopped yet. Return them, and the nsenter(1) parents that stop with them."""
    stopped = []
    for pid in pids:
        with contextlib.suppress(OSError):
            state, parent = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[:2]
            if state != "T":
                os.kill(pid, signal.SIGSTOP)
                stopped.append(pid)
                if os.readlink(f"/proc/{parent}/ns/pid") != os.readlink(f"/proc/{pid}/ns/pid"):
                    stopped.append(int(parent))
    return stopped


def _continue(pids: Sequence[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)
