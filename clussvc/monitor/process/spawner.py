"""Process spawner, the basis of process supervision: starts the processes of resources and reports how they exited.

One thread that lives as long as the monitor forks all of them, because the parent-death signal is tied to the forking
thread. setpriv(1) sets that signal. Without setpriv, the processes of a killed monitor run until the next monitor
starts.

A process started here is not reaped when it exits. While the zombie holds its pid, no unrelated process can get that
id, so the resource type can still signal it, and the session id still identifies the process's descendants. It is
reaped when its resource is terminated, or at a later start once neither needs the id.
"""

from __future__ import annotations

import contextlib
import os
import queue
import select
import shutil
import signal
import threading
import weakref
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ProcessExited, ProcessKilled
from clussvc.model.ids import ResourceId
from clussvc.monitor.process.tags import ProcessTags
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.process.launch import Launch
from clussvc.system.process.load import wait_step_ms, work_ms
from clussvc.system.process.run_as import RunAs, owner_ids
from clussvc.system.process.spawn import spawn
from clussvc.system.syscalls import pidfd_open, private_host_name

_SETPRIV: Final = shutil.which("setpriv")


class ManagedProcess:
    """A process started for a resource. ``pidfd`` becomes readable when it exits."""

    def __init__(self, pid: int, argv: Sequence[str]) -> None:
        self.pid = pid
        self.argv = tuple(argv)
        self.pidfd = pidfd_open(pid)
        self._status: int | None = None
        self._reaping = threading.Lock()
        self._lent: weakref.ref[ManagedProcess] | None = None

    def lend(self) -> ManagedProcess:
        """Return a second object with the same state for the resource type. Its lifetime decides ``is_abandoned``."""
        lent = object.__new__(ManagedProcess)
        lent.__dict__ = self.__dict__
        self._lent = weakref.ref(lent)
        return lent

    @property
    def is_abandoned(self) -> bool:
        """Whether the process has exited, and the resource type no longer refers to it."""
        return self._lent is not None and self._lent() is None and self.ended is not None

    @property
    def ended(self) -> int | None:
        """The exit status, the negated signal number, or None while it runs. Does not reap the process."""
        if self._status is not None:
            return self._status
        try:
            status = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        except ChildProcessError:
            return self._status or 0  # Another thread has just reaped it.
        if status is not None:
            self._status = status.si_status if status.si_code == os.CLD_EXITED else -status.si_status
        return self._status

    def wait(self, limit_ms: int) -> int | None:
        """Wait for the process to exit. Returns None on timeout."""
        if self.ended is None:
            poller = select.poll()
            poller.register(self.pidfd, select.POLLIN)
            deadline_ms = work_ms() + limit_ms
            while not poller.poll(wait_step_ms(limit_ms)) and limit_ms > 0:
                limit_ms = deadline_ms - work_ms()
        raise_if_aborted()
        return self.ended

    def send_signal(self, number: int) -> None:
        """Signal the process, but not its children, unless it has exited."""
        if self.ended is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def describe_end(self) -> str:
        """Describe how the process exited."""
        status = self.ended
        if status is None:
            return f"process {self.pid} ({self.argv[0]}) runs"
        if status >= 0:
            return ProcessExited(pid=self.pid, program=self.argv[0], status=status)
        name = f"signal {-status}"
        with contextlib.suppress(ValueError):
            name = signal.Signals(-status).name
        return ProcessKilled(pid=self.pid, program=self.argv[0], signal=name)

    def reap(self) -> bool:
        """Reap the process and close its pidfd. Returns False if it is still running."""
        if self.ended is None:
            return False
        with self._reaping:
            if self.pidfd >= 0:
                with contextlib.suppress(ChildProcessError):
                    os.waitpid(self.pid, os.WNOHANG)
                os.close(self.pidfd)
                self.pidfd = -1
        return True


@dataclass(frozen=True, slots=True, kw_only=True)
class SpawnRequest:
    """A process to start. ``allowed`` is called under the start gate's lock."""

    resource: ResourceId
    argv: Sequence[str]
    directory: str
    environment: Mapping[str, str]
    output: int
    allowed: Callable[[], bool]
    run_as: RunAs = field(default_factory=RunAs)
    wrapper: Sequence[str] = ()
    """A command that prepares the process as root, and then executes its arguments."""


type _Answer = queue.SimpleQueue[ManagedProcess | ClusterError]


class Spawner:
    """The thread that forks; see the module docstring."""

    def __init__(self, gate_lock: threading.Lock, tags: ProcessTags, started: Callable[[], None]) -> None:
        """``started`` is called after each start."""
        self._gate_lock = gate_lock
        self._tags = tags
        self._started = started
        self._requests: queue.SimpleQueue[tuple[SpawnRequest, Launch, _Answer]] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._work, name="spawner", daemon=True)

    def start(self) -> None:
        """Start the spawner thread."""
        self._thread.start()

    def is_current_thread(self) -> bool:
        """Return whether the caller is the spawner thread."""
        return threading.current_thread() is self._thread

    def spawn(self, request: SpawnRequest, record: Callable[[ManagedProcess], None]) -> ManagedProcess:
        """Start a process. Raises ClusterError: ``not-permitted``, ``program-not-found``, ``start-failed``.

        A process that has started is passed to ``record``.
        """
        raise_if_aborted()
        answer: _Answer = queue.SimpleQueue()
        self._requests.put((request, launch_of(request), answer))
        outcome = answer.get()
        if isinstance(outcome, ClusterError):
            raise outcome
        record(outcome)
        return outcome

    def _work(self) -> None:
        while True:
            request, launch, answer = self._requests.get()
            try:
                answer.put(self._spawn(request, launch))
            except ClusterError as error:
                answer.put(error)
            except BaseException as error:  # noqa: BLE001 -- the end of this thread would kill all its children
                answer.put(ClusterError("start-failed", f"cannot start {request.argv[0]!r}: {describe_error(error)}"))

    def _spawn(self, request: SpawnRequest, launch: Launch) -> ManagedProcess:
        with self._gate_lock, private_host_name(request.run_as.host_name):
            if not request.allowed():
                raise ClusterError(
                    "not-permitted",
                    "nothing may be started: the resource is being stopped or is not being brought online",
                )
            self._tags.tag_thread(request.resource)
            pid = spawn(launch, request.output)
        self._started()
        return ManagedProcess(pid, request.argv)


def launch_of(request: SpawnRequest) -> Launch:
    """Return the full command. This runs in the caller's thread, since looking up a path or user may hang."""
    name = os.path.join(request.directory, request.argv[0]) if "/" in request.argv[0] else request.argv[0]
    program = shutil.which(name, path=request.environment.get("PATH"))
    if program is None and "/" in name and os.path.isfile(name):
        raise ClusterError("program-not-found", f"there is no program {name!r}: that file is not executable")
    if program is None:
        raise ClusterError("program-not-found", f"there is no program {request.argv[0]!r} that this node could start")
    _require_directory(request.directory, request.run_as)
    argv = [os.path.abspath(program), *request.argv[1:]]
    launch = Launch(argv=argv, directory=request.directory, environment=request.environment)
    if request.run_as.user != "":
        launch = launch.for_another_user()
    return replace(launch, argv=[*request.wrapper, *_prefix(request.run_as), *launch.argv])


def _prefix(run_as: RunAs) -> tuple[str, ...]:
    """Return the command prefix that applies the user and the limits and then executes the program."""
    identity = run_as.setpriv_options()
    if _SETPRIV is None:
        if identity:
            raise ClusterError(
                "program-not-found", "running as another user needs the program setpriv (package util-linux)"
            )
        return run_as.prlimit_command()
    # Apply the limits first, since only root may raise them.
    return (*run_as.prlimit_command(), _SETPRIV, "--pdeathsig", "KILL", *identity, "--")


def _require_directory(directory: str, run_as: RunAs) -> None:
    try:
        with GuardedPath(directory).pinned(os.X_OK) as pinned:
            exists = os.path.isdir(pinned)
    except UnsafePathError as error:
        uid, _ = owner_ids(str(run_as.user), "")
        if uid not in (0, error.uid):
            return  # It is the link of a third user, and the program enters the directory with its own rights.
        raise ClusterError("folder-not-found", f"{directory} cannot be entered: {error}") from error
    except OSError:
        exists = False
    if not exists:
        raise ClusterError("folder-not-found", f"there is no directory {directory!r}")
