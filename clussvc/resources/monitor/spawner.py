"""Starts the processes of resources, and knows how they ended.

All are forked by one thread that lives as long as the monitor, since the parent-death signal which they get is tied to
the thread that forked them. It is set by setpriv(1); where that is missing, what a killed monitor leaves is ended only
when the next one starts.

A process that was started here stays unreaped until its resource is terminated: as long as the zombie holds its number,
the session of that number can only be its own.
"""

from __future__ import annotations

import contextlib
import os
import queue
import select
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import IO, Any, TypeAlias

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.resources.monitor.kernel import other_host_name
from clussvc.resources.monitor.marks import Marks
from clussvc.resources.monitor.run_as import RunAs


class ManagedProcess:
    """A process that was started for a resource. ``pidfd`` becomes readable when it ends."""

    def __init__(self, popen: subprocess.Popen[bytes], words: Sequence[str]) -> None:
        self._popen = popen
        self.pid = popen.pid
        self.words = tuple(words)
        self.pidfd = os.pidfd_open(popen.pid)

    @property
    def ended(self) -> int | None:
        """None while it runs; its exit status, or minus the signal that ended it. Does not reap it."""
        if self._popen.returncode is not None:
            return self._popen.returncode
        try:
            status = os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        except ChildProcessError:
            return self._popen.returncode
        if status is None:
            return None
        return status.si_status if status.si_code == os.CLD_EXITED else -status.si_status

    def wait(self, limit_ms: int) -> int | None:
        """Wait for its end; None when the limit passed first."""
        if self.ended is None:
            poller = select.poll()
            poller.register(self.pidfd, select.POLLIN)
            poller.poll(max(limit_ms, 0))
        return self.ended

    def describe_end(self) -> str:
        """How it ended, for people."""
        status = self.ended
        if status is None:
            return f"process {self.pid} ({self.words[0]}) runs"
        if status >= 0:
            return f"process {self.pid} ({self.words[0]}) ended with exit status {status}"
        with contextlib.suppress(ValueError):
            return f"process {self.pid} ({self.words[0]}) was ended by {signal.Signals(-status).name}"
        return f"process {self.pid} ({self.words[0]}) was ended by signal {-status}"

    def reap(self) -> bool:
        """Take its exit status and give its number back; False while it still runs. The pidfd is closed."""
        if self._popen.poll() is None:
            return False
        if self.pidfd >= 0:
            os.close(self.pidfd)
            self.pidfd = -1
        return True


@dataclass(frozen=True, slots=True, kw_only=True)
class SpawnRequest:
    """What is to be started. ``allowed`` is asked under the lock of the gate."""

    resource: ResourceId
    words: Sequence[str]
    folder: str
    environment: Mapping[str, str]
    output: IO[Any] | int
    allowed: Callable[[], bool]
    run_as: RunAs = field(default_factory=RunAs)


_Answer: TypeAlias = queue.SimpleQueue[ManagedProcess | ClusterError]


class Spawner:
    """The thread that forks; see the module's docstring."""

    def __init__(self, gate_lock: threading.Lock, marks: Marks, started: Callable[[], None]) -> None:
        """``started`` is told after each start."""
        self._gate_lock = gate_lock
        self._marks = marks
        self._started = started
        self._requests: queue.SimpleQueue[tuple[SpawnRequest, _Answer]] = queue.SimpleQueue()
        setpriv = shutil.which("setpriv")
        self._setpriv = setpriv
        self._thread = threading.Thread(target=self._work, name="spawner", daemon=True)

    def start(self) -> None:
        """Begin to serve requests."""
        self._thread.start()

    def serves_here(self) -> bool:
        """Whether the calling thread is the one that forks."""
        return threading.current_thread() is self._thread

    def spawn(self, request: SpawnRequest) -> ManagedProcess:
        """Start a process. Raises ClusterError: ``not-permitted``, ``program-not-found``, ``start-failed``."""
        answer: _Answer = queue.SimpleQueue()
        self._requests.put((request, answer))
        outcome = answer.get()
        if isinstance(outcome, ClusterError):
            raise outcome
        return outcome

    def _work(self) -> None:
        while True:
            request, answer = self._requests.get()
            try:
                answer.put(self._spawn(request))
            except ClusterError as error:
                answer.put(error)
            except (OSError, ValueError) as error:
                answer.put(ClusterError("start-failed", f"cannot start {request.words[0]!r}: {error}"))

    def _spawn(self, request: SpawnRequest) -> ManagedProcess:
        program = shutil.which(request.words[0], path=request.environment.get("PATH"))
        if program is None:
            raise ClusterError(
                "program-not-found", f"there is no program {request.words[0]!r} that this node could start"
            )
        if not os.path.isdir(request.folder):
            raise ClusterError("folder-not-found", f"there is no folder {request.folder!r} on this node")
        prefix = self._prefix(request.run_as)
        with self._gate_lock, other_host_name(request.run_as.host_name):
            if not request.allowed():
                raise ClusterError(
                    "not-permitted",
                    "nothing may be started: the resource is being stopped or is not being brought online",
                )
            self._marks.wear(request.resource)
            popen = subprocess.Popen(
                [*prefix, os.path.abspath(program), *request.words[1:]],
                stdin=subprocess.DEVNULL,
                stdout=request.output,
                stderr=subprocess.STDOUT,
                cwd=request.folder,
                env=dict(request.environment),
                start_new_session=True,
                close_fds=True,
            )
        self._started()
        return ManagedProcess(popen, request.words)

    def _prefix(self, run_as: RunAs) -> tuple[str, ...]:
        """What makes itself the program, as that user and within those limits."""
        identity = run_as.identity()
        if self._setpriv is None:
            if identity:
                raise ClusterError("program-not-found", "another user needs the program setpriv (package util-linux)")
            return run_as.limiter()
        # The limits come first, since only root may raise them.
        return (*run_as.limiter(), self._setpriv, "--pdeathsig", "KILL", *identity, "--")
