"""Client side of a resource monitor: starts the process, exchanges messages, and detects crashes and hangs.

One thread does all I/O; ``send`` only queues. The monitor is deliberately not killed with the service: when the service
dies, the connection closes and the monitor terminates its resources before it exits.

A monitor is killed as hung if it does not read its commands, or if it has not answered a ping for ``hang_ms`` and is
neither busy nor starved (:mod:`.hang_watch`). Every unexpected exit is reported exactly once as MonitorDied, which
names the resource whose entry point was running if there was only one. The service decides whether and when to call
``start`` again. On TerminateEverything the new monitor cleans up after the old one, provided that it has the same run
directory. Two running monitors never share a directory.
"""

from __future__ import annotations

import contextlib
import os
import select
import selectors
import signal
import socket
import subprocess
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import structlog

from clussvc.groups.resources.monitor_session import ResourcesReleased
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import (
    DeadmanFired,
    EverythingTerminated,
    LeaseExtended,
    MonitorCommand,
    MonitorDied,
    MonitorReport,
    TerminateEverything,
)
from clussvc.model.waits import Waits
from clussvc.plugin.monitor_link.active_calls import read_active_calls
from clussvc.plugin.monitor_link.hang_watch import HangWatch
from clussvc.plugin.monitor_link.lease_shm import SharedLease, make_lease_memory
from clussvc.plugin.monitor_link.post_mortem import describe_hang, last_output
from clussvc.plugin.monitor_link.protocol import (
    HUNG_STATUS,
    FrameReader,
    Ping,
    Pong,
    command_codec,
    report_codec,
    send_queued,
)
from clussvc.plugin.monitor_link.release_watch import ReleaseWatch
from clussvc.system.clock import steady_ms
from clussvc.system.process.threads import sample_threads
from clussvc.system.syscalls import monotonic_ms, pidfd_open, pidfd_send_signal

COMMANDS_MAX: Final = 20_000
"""Maximum number of unread commands; beyond it the monitor counts as hung."""
LOG_NAME: Final = "monitor.log"
START_OUTPUT_BYTES_MAX: Final = 1 << 16
LOG_BYTES_MAX: Final = 1 << 20
PINGS_PER_HANG: Final = 4
"""Pings per ``hang_ms``, so that a single late reply does not matter."""
HANG_UP_MS: Final = 500
"""How long a monitor may take to exit after closing its connection."""
START_FACTOR: Final = 10
"""Timeout multiplier for the first reply, since the interpreter has to start."""

_log = structlog.get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class MonitorDescriptors:
    """The pid and descriptors of a running monitor, as handed over in an in-place restart."""

    pid: int
    connection: int
    lease_memory: int


@dataclass(frozen=True, slots=True, kw_only=True)
class OutsideRelease:
    """How the resources of a stuck or dead monitor are released without it."""

    make_harmless: Callable[[Path], bool]
    """Takes the monitor's run directory, and returns whether nothing of it can act any more."""
    report: Callable[[ResourcesReleased], None]


@dataclass(slots=True)
class _InheritedChild:
    """A child process inherited across the exec of an in-place restart."""

    pid: int
    returncode: int | None = None

    def wait(self) -> int:
        self.returncode = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        return self.returncode


class MonitorClient:
    """Controls one monitor process at a time. Thread-safe.

    ``command`` is the program and its first arguments; ``--fd N --lease-fd M --run-folder P`` is appended.
    ``on_report`` is called in the client's own thread, one report at a time, and should return quickly.

    With ``release``, a release does not depend on the monitor: one that is stuck meanwhile is killed early
    (:mod:`.release_watch`), and what a dead one has left is made harmless at once.

    ``uses_sysrq`` returns whether the monitor self-fences by sysrq. It learns that with every command and lease.
    """

    def __init__(
        self,
        command: Sequence[str],
        run_dir: Path,
        on_report: Callable[[MonitorReport], None],
        *,
        hang_ms: int = 2_000,
        release: OutsideRelease | None = None,
        uses_sysrq: Callable[[], bool] = lambda: False,
    ) -> None:
        self._uses_sysrq = uses_sysrq
        self._release = release
        self._command = tuple(command)
        self._run_dir = run_dir.resolve()
        self._on_report = on_report
        self._hang_ms = hang_ms
        self._lock = threading.Lock()
        self._current: _MonitorProcess | None = None

    @property
    def pid(self) -> int | None:
        """The pid of the running monitor, or None."""
        current = self._current
        return current.process.pid if current is not None else None

    def start(self, descriptors: MonitorDescriptors | None = None) -> None:
        """Start a monitor process, which then reports MonitorStarted, or adopt a running one by its descriptors.

        Raises ClusterError: ``monitor-runs`` if there already is one, ``monitor-start-failed`` if the system refuses.
        """
        with self._lock:
            if self._current is not None:
                raise ClusterError("monitor-runs", f"the resource monitor of {self._run_dir} is already running")
            self._current = _MonitorProcess(
                self._command,
                self._run_dir,
                self._hang_ms,
                self._on_report,
                self._handle_exit,
                descriptors,
                self._release,
            )
        self._current.thread.start()

    @contextlib.contextmanager
    def paused(self) -> Iterator[MonitorDescriptors | None]:
        """Suspend all I/O and yield the descriptors. Yields None if there is no monitor or a message is in transit."""
        current = self._current
        if current is None or not current.io_lock.acquire(blocking=False):
            yield None
            return
        try:
            yield current.descriptors()
        finally:
            current.io_lock.release()

    def send(self, command: MonitorCommand) -> None:
        """Queue a command without blocking. If no monitor is running it is dropped, since MonitorDied was reported.

        Raises ClusterError(``message-too-large``).
        """
        current = self._current
        if current is not None:
            current.use_sysrq(self._uses_sysrq())
            current.send(command)

    def stop(self, timeout_ms: int) -> bool:
        """Have the monitor terminate everything and exit, and kill it after ``timeout_ms``. MonitorDied is not
        reported.

        Returns True if it exited by itself and left nothing running. Must not be called from ``on_report``.
        """
        current = self._current
        if current is None:
            return True
        return current.stop(timeout_ms)

    def _handle_exit(self, current: _MonitorProcess) -> None:
        with self._lock:
            if self._current is current:
                self._current = None


class _MonitorProcess:
    """One monitor process from start to exit."""

    def __init__(
        self,
        command: Sequence[str],
        run_dir: Path,
        hang_ms: int,
        on_report: Callable[[MonitorReport], None],
        on_exit: Callable[[_MonitorProcess], None],
        descriptors: MonitorDescriptors | None,
        release: OutsideRelease | None,
    ) -> None:
        self.io_lock = threading.Lock()
        self._release = release
        self._watch: ReleaseWatch | None = None
        self._check_ms = 0
        """When the watch is due."""
        self._run_dir = run_dir
        self._active_calls_file = run_dir / "calls"
        self._hang_ms = hang_ms
        self._on_report = on_report
        self._on_exit = on_exit
        self._lock = threading.Lock()
        self._outbox: deque[bytes] = deque()
        self._encode = command_codec().encode
        self._decode = report_codec().decode
        self._frames = FrameReader()
        self._stopping = False
        self._killed_because = ""
        self._hang = ""
        """What the process was doing when it was killed as hung."""
        self._silence: HangWatch | None = None
        """Follows its threads since it last stopped responding."""
        self._answered = False
        self._log_start: int | None = None
        """Where its output begins in the log; None if it was inherited."""
        self._unanswered = 0
        self._pings = 0
        self._open = True
        self._gone = threading.Event()
        self._exited = False
        self.process: subprocess.Popen[bytes] | _InheritedChild
        if descriptors is None:
            self._launch(command)
        else:
            self._connection, self._lease_memory = (
                socket.socket(fileno=descriptors.connection),
                descriptors.lease_memory,
            )
            self.process = _InheritedChild(descriptors.pid)
        self._shared_lease = SharedLease(self._lease_memory)
        self._gaps, self._lease_until_ms = self._shared_lease.read()
        self._selector = selectors.DefaultSelector()
        self._wake = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self._pidfd = pidfd_open(self.process.pid)
        self._connection.setblocking(False)
        self.thread = threading.Thread(target=self._serve, name=f"monitor-{self.process.pid}", daemon=True)

    def _launch(self, command: Sequence[str]) -> None:
        self._connection, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
        self._lease_memory = make_lease_memory()
        try:
            with theirs:
                self.process, self._log_start = _start(command, self._run_dir, theirs, self._lease_memory)
        except OSError as error:
            self._connection.close()
            os.close(self._lease_memory)
            raise ClusterError(
                "monitor-start-failed", f"the resource monitor {command[0]!r} cannot be started: {error_text(error)}"
            ) from error

    def descriptors(self) -> MonitorDescriptors | None:
        """Return the descriptors if the connection is idle. The caller must hold ``io_lock``."""
        if self._exited or self._stopping or self._outbox or not (self._open and self._frames.is_empty):
            return None
        return MonitorDescriptors(
            pid=self.process.pid, connection=self._connection.fileno(), lease_memory=self._lease_memory
        )

    def use_sysrq(self, is_armed: bool) -> None:
        """Set whether the monitor self-fences by sysrq."""
        self._shared_lease.uses_sysrq = is_armed

    def send(self, message: MonitorCommand | Ping) -> None:
        """Queue a message and wake the I/O thread. Most lease extensions only need a write to shared memory."""
        if isinstance(message, LeaseExtended) and self._write_lease(message):
            return
        frame = self._encode(message)
        with self._lock:
            if self._gone.is_set() or self._stopping:
                return
            full, first = len(self._outbox) >= COMMANDS_MAX, not self._outbox
            if not full:
                self._outbox.append(frame)
            if isinstance(message, TerminateEverything) and self._begin_watch(message):
                first = True
        if full:
            self._kill(f"it has left {COMMANDS_MAX} commands unread")
        if first and not isinstance(message, Ping):
            # Wake only for the first message: waking may release the GIL, and commands come by the hundred. A ping
            # comes from the I/O thread itself.
            self._wake_thread()

    def _begin_watch(self, command: TerminateEverything) -> bool:
        """Watch the release if this monitor has had a lease, and return whether it has. The caller holds the lock."""
        budget_ms = self._shared_lease.budget_ms
        if self._release is None or command.piecemeal or not budget_ms:
            return False
        self._watch = ReleaseWatch(self.process.pid, command.ticket, budget_ms)
        return True

    def _write_lease(self, lease: LeaseExtended) -> bool:
        """Write the lease to shared memory. Returns False if the monitor also needs a command to set its timer."""
        until_ms = lease.until_ms
        with self._lock:
            gap = self._shared_lease.now_ms() >= self._lease_until_ms
            shorter = until_ms < self._lease_until_ms
            self._gaps += gap
            self._lease_until_ms = until_ms
            if lease.budget_ms:
                self._shared_lease.budget_ms = lease.budget_ms
            if lease.pause_ms:
                self._shared_lease.waits = Waits(pause_ms=lease.pause_ms, heartbeat_ms=lease.heartbeat_ms)
                self._shared_lease.common_time_ms = lease.common_time_ms
            self._shared_lease.write(self._gaps, until_ms)
        return not gap and not shorter

    def stop(self, timeout_ms: int) -> bool:
        """See :meth:`MonitorClient.stop`."""
        with self._lock:
            self._stopping = True
        self._wake_thread()
        if not self._gone.wait(timeout_ms / 1000):
            self._kill("it did not stop in time")
            self._gone.wait(10)
        return self.process.returncode == 0

    def _wake_thread(self) -> None:
        with contextlib.suppress(OSError):
            os.eventfd_write(self._wake, 1)

    def _kill(self, reason: str) -> None:
        if not self._killed_because:
            self._killed_because = reason
            with contextlib.suppress(OSError):
                pidfd_send_signal(self._pidfd, signal.SIGKILL)

    # --- The I/O thread -----------------------------------------------------------------------------------------------

    def _serve(self) -> None:
        self._selector.register(self._wake, selectors.EVENT_READ)
        self._selector.register(self._pidfd, selectors.EVENT_READ)
        self._selector.register(self._connection, selectors.EVENT_READ)
        period_ms = max(self._hang_ms // PINGS_PER_HANG, 1)
        ping_ms = monotonic_ms() + period_ms
        while not self._exited:
            due_ms = ping_ms if self._watch is None else min(ping_ms, self._check_ms)
            ready = self._selector.select(max(due_ms - monotonic_ms(), 0) / 1000)
            with self.io_lock:
                for key, events in ready:
                    if key.fileobj is self._connection:
                        self._transfer(events)
                    elif key.fd == self._wake:
                        with contextlib.suppress(BlockingIOError):
                            os.eventfd_read(self._wake)
                    else:
                        self._exited = True
                if monotonic_ms() >= ping_ms:
                    ping_ms = monotonic_ms() + period_ms
                    self._ping()
                if (watch := self._watch) is not None and monotonic_ms() >= self._check_ms:
                    self._check_release(watch)
                self._write()
        self._reap()

    def _check_release(self, watch: ReleaseWatch) -> None:
        self._check_ms = monotonic_ms() + watch.interval_ms
        if self._stopping or self._exited:
            return
        if not watch.silent_checks:
            self.send(Ping(number=self._pings))
        # If this thread was delayed, the monitor may be idle because it has answered meanwhile.
        if (stuck := watch.check()) and not self._selector.select(0):
            self._watch = None
            # The monitor's death would close the sockets of its children, and it may be unable to exit.
            assert self._release is not None
            self._release.make_harmless(self._run_dir)
            self._kill(f"it was {stuck} while its resources had to be stopped")

    def _follow_release(self, message: MonitorReport | Pong) -> None:
        with self._lock:
            if (watch := self._watch) is not None:
                watch.heard()
                if isinstance(message, EverythingTerminated) and message.ticket == watch.ticket:
                    self._watch = None
        released_ms = self._shared_lease.released_ms if isinstance(message, DeadmanFired) and not message.left else 0
        if released_ms and self._release is not None:
            self._release.report(ResourcesReleased(at_ms=released_ms))

    def _transfer(self, events: int) -> None:
        if not events & selectors.EVENT_READ:
            return
        try:
            chunk = self._connection.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError:
            chunk = b""
        if chunk:
            self._receive(chunk)
        else:
            self._hang_up()
            if not self._stopping and not self._exits_within(HANG_UP_MS):
                self._kill("it closed its connection")

    def _exits_within(self, limit_ms: int) -> bool:
        """Wait for the process to exit. An exiting process closes its files first, so EOF alone does not
        prove a fault.
        """
        poller = select.poll()
        poller.register(self._pidfd, select.POLLIN)
        return bool(poller.poll(limit_ms))

    def _receive(self, chunk: bytes) -> None:
        try:
            for body in self._frames.feed(chunk):
                message = self._decode(body)
                self._answered, self._unanswered = True, 0
                if not isinstance(message, Pong):
                    self._on_report(message)
                self._follow_release(message)
        except ClusterError as error:
            self._kill(error.message)
            self._hang_up()

    def _write(self) -> None:
        if not self._open:
            return
        if self._stopping:
            # Shut down only the write side, so that the last reports still arrive.
            with contextlib.suppress(OSError):
                self._connection.shutdown(socket.SHUT_WR)
            return
        with self._lock:
            send_queued(self._connection, self._outbox)
            events = selectors.EVENT_READ | (selectors.EVENT_WRITE if self._outbox else 0)
        if self._selector.get_key(self._connection).events != events:
            self._selector.modify(self._connection, events)

    def _ping(self) -> None:
        if self._stopping:
            return
        # Count unanswered pings rather than time. Otherwise a service that was itself stopped for a while would kill a
        # healthy monitor. A monitor that is still starting gets longer.
        allowed = PINGS_PER_HANG if self._answered else PINGS_PER_HANG * START_FACTOR
        if self._unanswered == 1:
            self._silence = HangWatch(self.process.pid, self._hang_ms, sample_threads(self.process.pid))
        if self._unanswered > allowed and (self._unanswered - 1) % PINGS_PER_HANG == 0:
            self._kill_if_hung()
        self._unanswered += 1
        self._pings += 1
        self.send(Ping(number=self._pings))

    def _kill_if_hung(self) -> None:
        silence = self._silence
        assert silence is not None
        # The answer may have arrived while this thread took the sample.
        if silence.is_hung(sample_threads(self.process.pid)) and not self._has_input():
            self._hang = self._hang or describe_hang(self.process.pid, silence.first, silence.latest)
            self._kill(f"it has not answered for {self._hang_ms * (self._unanswered // PINGS_PER_HANG)} ms")

    def _has_input(self) -> bool:
        ready = self._selector.select(0)
        return any(key.fileobj is self._connection and events & selectors.EVENT_READ for key, events in ready)

    def _hang_up(self) -> None:
        if self._open:
            self._open = False
            self._selector.unregister(self._connection)
            self._connection.close()

    def _reap(self) -> None:
        """Reap the exited process, read its remaining reports, and report its death."""
        status = self.process.wait()
        exited_ms = steady_ms()
        while self._open:
            self._transfer(selectors.EVENT_READ)
            with contextlib.suppress(BlockingIOError):
                if self._open and not self._connection.recv(1, socket.MSG_PEEK):
                    self._hang_up()
                continue
            break
        self._hang_up()
        with self._lock:
            was_stopped = self._stopping
            self._outbox.clear()
        # This must end before a successor can start.
        harmless = self._release is not None and not was_stopped and self._release.make_harmless(self._run_dir)
        output = last_output(self._run_dir / LOG_NAME, self._log_start or 0)
        self._on_exit(self)
        self._gone.set()
        self._selector.close()
        os.close(self._pidfd)
        os.close(self._lease_memory)
        os.close(self._wake)
        if not was_stopped:
            self._on_report(self._death_report(status, output, exited_ms))
        if harmless and self._release is not None:
            self._release.report(ResourcesReleased(at_ms=steady_ms()))

    def _death_report(self, status: int, output: list[str], exited_ms: int) -> MonitorDied:
        running = sorted(set(read_active_calls(self._active_calls_file).values()))
        how = f"exited with status {status}" if status >= 0 else f"was killed by signal {-status}"
        if status == HUNG_STATUS:
            how = "exited to stop an online call that hung while everything was being terminated"
        reason = f"process {self.process.pid} {how}"
        if self._killed_because:
            reason = f"process {self.process.pid} was killed because {self._killed_because}"
        elif status > 0 and status != HUNG_STATUS:
            reason += self._start_error() + f"; see {self._run_dir / LOG_NAME}"
        _log.warning("monitor.exited", because=reason, running=running, status=status, hang=self._hang, output=output)
        culprit = running[0] if len(running) == 1 else None
        return MonitorDied(why=reason, culprit=culprit, running=tuple(running), at_ms=exited_ms)

    def _start_error(self) -> str:
        """Return the error of a monitor that died at its start, as a suffix for the reason.

        Later errors stay in the log, because they might quote a resource's secrets.
        """
        if self._answered or self._log_start is None:
            return ""
        try:
            with open(self._run_dir / LOG_NAME, "rb") as log:
                log.seek(self._log_start)
                lines = log.read(START_OUTPUT_BYTES_MAX).decode(errors="replace").splitlines()
        except OSError:
            return ""
        # In a traceback, the first line that is not indented names the exception.
        errors = (line for line in lines if line and not line.startswith((" ", "Traceback ")))
        return next((f" at its start: {line[:300]}" for line in errors), "")


def _start(
    command: Sequence[str], run_dir: Path, connection: socket.socket, lease_memory: int
) -> tuple[subprocess.Popen[bytes], int]:
    """Start a monitor. Returns its process, and the offset in the log at which its output begins."""
    run_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    log_path = run_dir / LOG_NAME
    with contextlib.suppress(FileNotFoundError):
        if log_path.stat().st_size > LOG_BYTES_MAX:
            log_path.replace(run_dir / "monitor.log.1")
    with contextlib.suppress(FileNotFoundError):
        (run_dir / "calls").unlink()
    fd = connection.fileno()
    with open(log_path, "ab") as log:
        log_start = log.tell()
        process = subprocess.Popen(
            [*command, "--fd", str(fd), "--lease-fd", str(lease_memory), "--run-folder", str(run_dir)],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env={**os.environ, "CLUSSVC_RUN": str(run_dir)},
            pass_fds=(fd, lease_memory),
            start_new_session=True,
            close_fds=True,
        )
    return process, log_start
