"""The monitor's view of its fork server and its workers.

One thread starts the server when it is first needed, and reads its notices and the control sockets. It lives as long as
the monitor, so the server never passes to the main thread, whose children count as orphans.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import select
import selectors
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from clussvc.model.errors import error_text
from clussvc.model.ids import ResourceId
from clussvc.model.messages import encodable
from clussvc.monitor.isolation.threads import start_shared
from clussvc.monitor.main_loop import LOOP_MS_MAX, MainLoop
from clussvc.monitor.process.tags import ProcessTags
from clussvc.monitor.workers.channel import (
    CHANNELS_MAX,
    Channel,
    ChannelClosedError,
    Side,
    accept_channel,
    open_channel,
    receive_with_descriptors,
)
from clussvc.monitor.workers.server_messages import Exited, Fork, Forked, Notice
from clussvc.system.process.tree import RUN_MARKER, ProcessInfo
from clussvc.system.syscalls import monotonic_ms, pidfd_send_signal

IDLE_CHANNELS_MAX: Final = 2
"""How many of its channels to a worker the monitor keeps open between calls."""
EXIT_WAIT_MS: Final = 2_000
"""How long a monitor that exits waits for its workers."""


class Worker:
    """One worker process. Thread-safe."""

    def __init__(self, control: socket.socket, side: Side, on_exit: Callable[[Worker], None]) -> None:
        """``on_exit`` is called in the supervisor's thread, and must not block."""
        self.control = control
        self.pid = 0
        self.exit: Exited | None = None
        self.was_killed = False
        """Whether the monitor has ended it on purpose."""
        self._side = side
        self._on_exit = on_exit
        self._lock = threading.Lock()
        self._pidfd = -1
        self._is_answered = threading.Event()
        self._has_exited = threading.Event()
        self._channels: set[Channel] = set()
        self._idle: list[Channel] = []
        self._served = 0

    @property
    def is_usable(self) -> bool:
        """Whether it has neither ended nor been killed."""
        return self.exit is None and not self.was_killed

    @contextlib.contextmanager
    def channel(self) -> Iterator[Channel]:
        """Lend a channel for one call. Raises ChannelClosedError and OSError."""
        with self._lock:
            if not self.is_usable:
                raise ChannelClosedError
            channel = self._idle.pop() if self._idle else open_channel(self.control, self._side)
            self._channels.add(channel)
        is_intact = True
        try:
            yield channel
        except ChannelClosedError:
            is_intact = False
            raise
        finally:
            with self._lock:
                self._channels.discard(channel)
                if is_intact and self.is_usable and len(self._idle) < IDLE_CHANNELS_MAX:
                    self._idle.append(channel)
                else:
                    channel.close()

    def kill(self, number: int = signal.SIGKILL) -> None:
        """Send a fatal signal. A process that does not exist yet gets SIGKILL as soon as it does."""
        with self._lock:
            self.was_killed = self.exit is None
        self.send_signal(number)

    def send_signal(self, number: int) -> None:
        """Signal the process, if it exists."""
        with self._lock, contextlib.suppress(OSError):
            pidfd_send_signal(self._pidfd, number)

    def await_fork(self, limit_ms: int) -> bool:
        """Wait until the fork server has created the process or has failed to. Returns False on timeout."""
        return self._is_answered.wait(limit_ms / 1000)

    def await_exit(self, limit_ms: int | None = None) -> Exited | None:
        """Wait until the process is gone. A killed one may first have to finish a system call."""
        self._has_exited.wait(None if limit_ms is None else limit_ms / 1000)
        return self.exit

    def note_forked(self, pid: int, pidfd: int) -> None:
        """Record the process."""
        with self._lock:
            self.pid = pid
            self._pidfd = pidfd
        self._is_answered.set()
        if self.was_killed:
            self.send_signal(signal.SIGKILL)

    def note_exit(self, notice: Exited) -> None:
        """Record the end of the process, and end the calls that wait for it. Its children may hold their channels."""
        self.send_signal(signal.SIGKILL)  # It may have survived the fork server.
        with self._lock:
            self.exit = notice
            for channel in self._channels:
                channel.shut_down()
            while self._idle:
                self._idle.pop().close()
            self.control.close()
            if self._pidfd >= 0:
                os.close(self._pidfd)
                self._pidfd = -1
        self._on_exit(self)
        self._is_answered.set()
        self._has_exited.set()

    def accept(self) -> bool:
        """Serve a channel that one of the worker's own threads has opened. Returns False if no more can come."""
        try:
            channel = accept_channel(self.control, self._side)
        except ChannelClosedError:
            return False
        self._served += 1
        if self._served > CHANNELS_MAX:
            channel.close()
            return False
        with self._lock:
            self._channels.add(channel)
        try:
            threading.Thread(target=channel.serve, name="handle", daemon=True).start()
        except RuntimeError:  # No thread is left. The worker's call fails.
            channel.close()
        return True


class WorkerSupervisor:
    """Creates workers. Thread-safe."""

    def __init__(self, command: Sequence[str], run_dir: Path, tags: ProcessTags) -> None:
        """``command`` runs the fork server, with its connection as standard input."""
        self._command = command
        self._run_dir = run_dir
        self._server_ended = f"the fork server has ended; see {run_dir / 'monitor.log'}"
        self._tags = tags
        self._loop = MainLoop()
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()
        """Held while the server is started, so that no kill can find it before its pid is known."""
        self._server: subprocess.Popen[bytes] | None = None
        self._connection: socket.socket | None = None
        self._workers: dict[int, Worker] = {}
        self._numbers = itertools.count(1)
        self._is_closed = False

    def prepare(self) -> None:
        """Start the fork server ahead of need."""
        self._post(self._prepare)

    def fork(
        self, resource: ResourceId | None, output: int | None, side: Side, on_exit: Callable[[Worker], None]
    ) -> Worker:
        """Request a worker, which can be called at once. The descriptor ``output`` is closed afterwards."""
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        worker = Worker(ours, side, on_exit)
        request = Fork(next(self._numbers), resource or "", self._tags.slack_for(resource))
        descriptors = [theirs.detach()] if output is None else [theirs.detach(), output]
        self._post(lambda: self._request(worker, request, descriptors))
        return worker

    def pids(self) -> set[int]:
        """Return the server and the workers that it has reported."""
        server = self._server
        return set() if server is None else {server.pid, *(worker.pid for worker in list(self._workers.values()))}

    def pids_among(self, processes: Mapping[int, ProcessInfo]) -> set[int]:
        """Return the server and all workers in a list of processes, including those that it has just forked.

        Killed workers are left out, so that one that is stuck in a system call counts like any other process.
        """
        with self._lock:
            server = self._server
        if server is None:
            return set()
        forked = {pid for pid, process in processes.items() if process.parent == server.pid}
        killed = {worker.pid for worker in list(self._workers.values()) if worker.was_killed}
        return {server.pid, *(forked - killed)}

    def is_current_thread(self) -> bool:
        """Return whether the caller is the thread that starts the server."""
        return threading.current_thread() is self._thread

    def kill_workers(self) -> None:
        """Kill all workers. None can act afterwards, and no further one is created."""
        self._is_closed = True
        for worker in list(self._workers.values()):
            worker.kill()

    def stop(self) -> None:
        """End the workers and the server and wait for them, just before the monitor exits."""
        self.kill_workers()
        deadline_ms = monotonic_ms() + EXIT_WAIT_MS
        for worker in list(self._workers.values()):
            worker.await_exit(max(deadline_ms - monotonic_ms(), 0))
        if (server := self._server) is not None:
            server.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                server.wait(EXIT_WAIT_MS / 1000)

    def _post(self, work: Callable[[], None]) -> None:
        with self._lock:
            if self._thread is None:
                self._thread = start_shared(self._run, "workers")
        self._loop.post(work)

    # --- The supervisor's thread --------------------------------------------------------------------------------------

    def _run(self) -> None:
        while True:
            self._loop.run_once(monotonic_ms() + LOOP_MS_MAX)

    def _prepare(self) -> None:
        with contextlib.suppress(OSError):  # The first worker reports the error.
            self._connect()

    def _connect(self) -> socket.socket:
        if self._is_closed:
            raise ConnectionError("the resource monitor is exiting")
        if self._connection is not None:
            return self._connection
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        environment = {**os.environ, RUN_MARKER: str(self._run_dir)}
        with self._lock, theirs:
            self._server = subprocess.Popen(
                self._command, stdin=theirs.fileno(), env=environment, start_new_session=True
            )
        self._connection = ours
        self._loop.selector.register(ours, selectors.EVENT_READ, self._read_notice)
        return ours

    def _request(self, worker: Worker, request: Fork, descriptors: list[int]) -> None:
        self._workers[request.number] = worker
        try:
            self._send(request, descriptors)
        except OSError as error:
            if worker.exit is None:
                self._note_exit(Exited(request.number, 0, refusal=error_text(error)))
        else:
            self._loop.selector.register(worker.control, selectors.EVENT_READ, lambda: self._accept(worker))
        finally:
            for descriptor in descriptors:
                os.close(descriptor)

    def _send(self, request: Fork, descriptors: list[int]) -> None:
        """Send a request. Notices are read meanwhile, because the server may be waiting to send one."""
        while True:
            connection = self._connect()
            poller = select.poll()
            poller.register(connection, select.POLLIN | select.POLLOUT)
            ((_, events),) = poller.poll()
            if events != select.POLLOUT:
                self._read_notice()
                if self._connection is None:
                    raise ConnectionError(self._server_ended)
                continue
            socket.send_fds(connection, [msgspec.msgpack.encode(request, enc_hook=encodable)], descriptors)
            return

    def _accept(self, worker: Worker) -> None:
        if worker.exit is None and not worker.accept():
            self._loop.selector.unregister(worker.control)

    def _read_notice(self) -> None:
        assert self._connection is not None
        message, descriptors = receive_with_descriptors(self._connection)
        if not message:
            self._handle_server_exit()
            return
        match msgspec.msgpack.decode(message, type=Notice):
            case Forked(number=number, pid=pid):
                self._workers[number].note_forked(pid, descriptors[0] if descriptors else -1)
            case Exited() as notice:
                self._note_exit(notice)

    def _note_exit(self, notice: Exited) -> None:
        worker = self._workers.pop(notice.number)
        with contextlib.suppress(KeyError):
            self._loop.selector.unregister(worker.control)
        worker.note_exit(notice)

    def _handle_server_exit(self) -> None:
        """Forget the server, with which all workers have died. The next request starts another."""
        assert self._server is not None
        assert self._connection is not None
        self._loop.selector.unregister(self._connection)
        self._connection.close()
        self._connection = None
        self._server.kill()
        self._server.wait()
        self._server = None
        for number, worker in list(self._workers.items()):
            self._note_exit(Exited(number, -signal.SIGKILL, refusal="" if worker.pid else self._server_ended))
