"""Faults that the hypervisor and the network inflict on a machine."""

import contextlib
import json
import os
import signal
import socket
from contextlib import contextmanager

from tests.machines.pair import LIMIT_S, on_host


@contextmanager
def isolated(machine):
    """Cut the machine off from its peer, the witness and the clients. Its link stays up."""
    on_host("ip", "link", "set", machine.port("cluster"), "nomaster")
    try:
        yield
    finally:
        on_host("ip", "link", "set", machine.port("cluster"), "master", "cluster")


@contextmanager
def paused_with_its_clock(machine):
    machine.command_emulator("stop")
    try:
        yield
    finally:
        machine.command_emulator("cont")


@contextmanager
def paused_without_its_clock(machine):
    emulator = int((machine.directory / "pid").read_text())
    os.kill(emulator, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(emulator, signal.SIGCONT)


@contextmanager
def emulator_events(machine):
    """Yield an iterator that waits for the emulator's next events, such as RESET."""
    with socket.socket(socket.AF_UNIX) as monitor:
        with contextlib.chdir(machine.directory):
            monitor.connect("events")
        monitor.settimeout(LIMIT_S)
        monitor.sendall(b'{"execute": "qmp_capabilities"}')
        with monitor.makefile() as lines:
            yield (message["event"] for message in map(json.loads, lines) if "event" in message)
