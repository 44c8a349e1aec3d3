"""The fork server, which creates the workers of one monitor and reports their exits.

It has a single thread, so a fork copies no lock that is held, and it has done the imports, so a worker starts in
milliseconds and shares most of its memory. It never loads a script or a package.
"""

from __future__ import annotations

import contextlib
import faulthandler
import gc
import os
import select
import signal
import socket
import sys
import traceback
from typing import Final, NoReturn

import msgspec

from clussvc.model.messages import encodable
from clussvc.monitor.workers.channel import receive_with_descriptors
from clussvc.monitor.workers.program import WorkerProgram
from clussvc.monitor.workers.server_messages import END_WITH_STACKS, MEMORY_BYTES_MAX, Exited, Fork, Forked, Notice
from clussvc.plugin.sdk.catalogue import TypeCatalogue
from clussvc.system.process.signals import let_forks_be_stopped
from clussvc.system.process.tree import RESOURCE_MARKER
from clussvc.system.syscalls import die_with_parent, monotonic_ms, pidfd_open

MEMORY_CHECK_MS: Final = 2_000
_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")


class ForkServer:
    """Serves one monitor."""

    def __init__(self, connection: socket.socket, catalogue: TypeCatalogue) -> None:
        self._connection = connection
        self._catalogue = catalogue
        self._numbers: dict[int, int] = {}
        """The monitor's number for each worker, by pid."""
        self._too_large: set[int] = set()
        self._signalled, self._signal_pipe = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)

    def run(self) -> None:
        """Serve until the monitor is gone. The workers die with this process."""
        signal.set_wakeup_fd(self._signal_pipe, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        gc.freeze()  # A collection in a worker would otherwise copy the shared pages.
        gc.enable()
        poller = select.poll()
        poller.register(self._connection, select.POLLIN)
        poller.register(self._signalled, select.POLLIN)
        check_ms = 0
        while True:
            for descriptor, _ in poller.poll(MEMORY_CHECK_MS if self._numbers else None):
                if descriptor == self._signalled:
                    self._reap()
                elif not self._handle_request():
                    return
            if monotonic_ms() >= check_ms:
                check_ms = monotonic_ms() + MEMORY_CHECK_MS
                self._limit_memory()

    def _handle_request(self) -> bool:
        message, descriptors = receive_with_descriptors(self._connection)
        if not message:
            return False
        request = msgspec.msgpack.decode(message, type=Fork)
        parent = os.getpid()
        try:
            pid = os.fork()
        except OSError as error:
            self._notify(Exited(request.number, 0, refusal=error.strerror or ""))
        else:
            if pid == 0:
                self._become_worker(parent, request, descriptors)
            self._numbers[pid] = request.number
            pidfd = pidfd_open(pid)
            descriptors.append(pidfd)
            self._notify(Forked(request.number, pid), pidfd)
        for descriptor in descriptors:
            os.close(descriptor)
        return True

    def _become_worker(self, parent: int, request: Fork, descriptors: list[int]) -> NoReturn:
        try:
            die_with_parent(parent)
            os.setsid()
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            self._connection.close()
            os.close(self._signalled)
            os.close(self._signal_pipe)
            control, *outputs = descriptors
            for output in outputs:
                os.dup2(output, 1)
                os.dup2(output, 2)
                os.close(output)
            let_forks_be_stopped()
            faulthandler.enable()
            faulthandler.register(END_WITH_STACKS, chain=True)
            if request.resource:
                os.environ[RESOURCE_MARKER] = request.resource
            WorkerProgram(socket.socket(fileno=control), self._catalogue, request.tag).run()
        except BaseException:  # noqa: BLE001 -- the child must never return into the server's loop
            traceback.print_exc()
            sys.stderr.flush()
        finally:
            os._exit(os.EX_SOFTWARE)

    def _reap(self) -> None:
        os.read(self._signalled, 4096)
        while self._numbers:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if not pid:
                return
            was_too_large = pid in self._too_large
            self._too_large.discard(pid)
            self._notify(Exited(self._numbers.pop(pid), os.waitstatus_to_exitcode(status), was_too_large))

    def _limit_memory(self) -> None:
        """Kill the workers that leak. A limit of the kernel would pass on to the programs that they start."""
        for pid in self._numbers:
            with open(f"/proc/{pid}/statm", "rb", buffering=0) as statistics:
                _, resident, shared = map(int, statistics.read(256).split()[:3])
            if (resident - shared) * _PAGE_BYTES > MEMORY_BYTES_MAX:
                self._too_large.add(pid)
                os.kill(pid, signal.SIGKILL)

    def _notify(self, notice: Notice, *descriptors: int) -> None:
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # The next read ends this process.
            socket.send_fds(self._connection, [msgspec.msgpack.encode(notice, enc_hook=encodable)], descriptors)
