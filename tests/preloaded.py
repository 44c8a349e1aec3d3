"""Preloaded ``clussvc``: a fork server that saves the second of import time, because the tests start it hundreds of
times.

One process imports the program and does nothing else. For each start it forks a *waiter*, which enters the machine as
nsenter(1) does, forks the program, and reports its exit status. The program then runs normally from its first line, in
its own process that can be stopped and killed. The command, systemd and torture tests still cover a cold start.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import functools
import gc
import json
import os
import runpy
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

PROGRAM = "clussvc.service.main"
PRELOADED = ("clussvc.service.daemon", "clussvc.setup.bootstrap", "clussvc.service.assembly")
"""The last one is the service of releases 0.1.0 and 0.2.0."""
NAMESPACES = ("net", "pid", "uts", "ipc", "mnt")
PR_SET_PDEATHSIG = 1
REQUEST_BYTES_MAX = 1 << 17
COMMAND_LINE_ROOM = " " * 4096
"""An argument of the fork server, which makes room for the command line of each program."""


class Started:
    """The subset of ``subprocess.Popen`` that the tests use. ``pid`` is the waiter; signals go to ``program``."""

    def __init__(self, words, *, output, errors=None, machine=None, environment=None, release=None):
        """``machine`` is a process whose namespaces the program enters; ``release`` is an older release's directory."""
        self.args, self.returncode = words, None
        self._status_pipe, status_pipe = os.pipe()
        request = {"words": words, "machine": machine, "environment": environment or dict(os.environ)}
        files = [output.fileno(), (errors or output).fileno(), status_pipe]
        socket.send_fds(_loader(release), [json.dumps(request).encode()], files)
        os.close(status_pipe)
        self.pid, self.program = self._number(), self._number()
        assert self.program, f"clussvc {words[0]} was not started"

    def _number(self):
        return int.from_bytes(os.read(self._status_pipe, 4), signed=True)

    def poll(self, timeout=0):
        if self.returncode is None and select.select([self._status_pipe], [], [], timeout)[0]:
            ending = os.read(self._status_pipe, 4)
            self.returncode = int.from_bytes(ending, signed=True) if ending else -signal.SIGKILL
            os.close(self._status_pipe)
        return self.returncode

    def wait(self, timeout=None):
        if self.poll(timeout) is None:
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.returncode

    def send_signal(self, number):
        if self.poll() is None:
            os.kill(self.program, number)

    def terminate(self):
        self.send_signal(signal.SIGTERM)

    def kill(self):
        self.send_signal(signal.SIGKILL)


def run(*words, timeout):
    """Run ``clussvc`` like ``subprocess.run``, capturing its output as text."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        started = Started(words, output=output, errors=errors)
        try:
            started.wait(timeout)
        finally:
            started.kill()
        output.seek(0), errors.seek(0)
        return subprocess.CompletedProcess(words, started.wait(), output.read(), errors.read())


@functools.cache
def _loader(release):
    from cluster_cli.lab.lab import environment

    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    with theirs:
        root = release or Path(__file__).parents[1]
        program = [sys.executable, "-P", __file__, COMMAND_LINE_ROOM]
        process = subprocess.Popen(program, stdin=theirs, cwd=root, env=environment(PYTHONPATH=str(root)))
    atexit.register(lambda: (ours.close(), process.wait()))
    return ours


# --- the fork server --------------------------------------------------------------------------------------------------


def _load():
    gc.disable()
    sys.modules["rich"] = None  # As the program does.
    for name in PRELOADED:
        with contextlib.suppress(ModuleNotFoundError):
            __import__(name)
    with contextlib.suppress(ModuleNotFoundError):  # Release 0.1.0 has no catalogue.
        try:
            from clussvc.resources.catalogue import built_in_declarations
        except ModuleNotFoundError:  # Until release 0.5.0.
            from clussvc.resources.types.catalogue import built_in_declarations

        built_in_declarations()
    __import__("sqlalchemy.dialects.sqlite")
    assert threading.active_count() == 1, "threads do not survive a fork"
    gc.freeze()
    gc.enable()


def _serve():
    """Serve start requests. Returns only in the forked process of a program."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=os.dup(0)) as requests:
        while True:
            request, files, _, _ = socket.recv_fds(requests, REQUEST_BYTES_MAX, 3)
            if not request:
                os._exit(0)
            if not os.fork():
                break
            for file in files:
                os.close(file)
    output, errors, status_pipe = files
    for number, file in enumerate((os.open(os.devnull, os.O_RDONLY), output, errors)):
        os.dup2(file, number)
        os.close(file)
    request = json.loads(request)
    _wait_outside(request["machine"], status_pipe)
    os.environ.clear()
    os.environ.update(request["environment"])
    sys.path[1:1] = [each for each in os.environ.get("PYTHONPATH", "").split(os.pathsep) if each not in ("", *sys.path)]
    sys.argv[1:] = request["words"]
    sys.orig_argv = [sys.executable, "-m", PROGRAM, *request["words"]]
    _show_command_line(sys.orig_argv)


def _show_command_line(words):
    """Overwrite what /proc shows as the command line. An in-place restart finds the node file there."""
    start, end = map(int, Path("/proc/self/stat").read_text().rpartition(")")[2].split()[45:47])
    line = b"\0".join(map(os.fsencode, words))
    if len(line) < end - start:
        ctypes.memmove(start, line.ljust(end - start, b"\0"), end - start)


def _wait_outside(machine, status_pipe):
    """Enter the machine, fork, and report the child's exit status. Returns only in the child."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    for file in [os.open(f"/proc/{machine}/ns/{kind}", os.O_RDONLY) for kind in NAMESPACES if machine]:
        assert not libc.setns(file, 0), os.strerror(ctypes.get_errno())
        os.close(file)
    if program := os.fork():
        os.write(status_pipe, os.getpid().to_bytes(4) + program.to_bytes(4))
        os.write(status_pipe, os.waitstatus_to_exitcode(os.waitpid(program, 0)[1]).to_bytes(4, signed=True))
        os._exit(0)
    os.close(status_pipe)
    os.setsid()


if __name__ == "__main__":
    _load()
    _serve()
    runpy.run_module(PROGRAM, run_name="__main__", alter_sys=True)
