"""Reaps adopted orphans at once, and never a process whose exit status somebody waits for.

Until a dead process is reaped it answers to ``kill -0`` like a living one, so an agent that waits for the end of its
daemon would wait for the monitor. But a child that a script has started through ``subprocess`` must be left to that
script.

The kernel tells them apart: a thread is the parent of what it forks, while orphans are given to the first thread, which
is the monitor's main loop and forks nothing. Only the children of a thread that has ended come to it as well. Workers
do not end while they have any. So what is left are threads that a script has made itself, and that have started
something: once there was one, a child is an orphan for certain only in a session that neither this process nor the
child itself leads, since one that was forked here cannot have entered it.
"""

from __future__ import annotations

import contextlib
import os
import sys
import threading
from collections.abc import Callable
from typing import Any, Final

from clussvc.resources.monitor.processes import children_of_thread

_WNOTHREAD: Final = 0x20000000
"""Wait for children of the calling thread alone."""

_STARTS: Final = frozenset(
    {"subprocess.Popen", "os.fork", "os.forkpty", "os.posix_spawn", "os.system", "_posixsubprocess.fork_exec"}
)
"""Audit events that are raised before something is forked."""


class OrphanReaper:
    """Made and used in the first thread of the process."""

    def __init__(self, is_ours: Callable[[], bool]) -> None:
        """``is_ours`` tells whether the calling thread is one that outlives its children."""
        self._is_ours = is_ours
        self._strangers = False
        """A thread has started something that may end before it."""
        sys.addaudithook(self._hear)

    def _hear(self, event: str, _: tuple[Any, ...]) -> None:
        if event in _STARTS and not self._strangers and not self._is_ours():
            self._strangers = True

    def reap(self) -> None:
        """Call it when a child has ended (SIGCHLD)."""
        assert threading.current_thread() is threading.main_thread()
        with contextlib.suppress(ChildProcessError):
            while ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT | _WNOTHREAD):
                if not self._is_orphan(ended.si_pid):
                    break
                os.waitpid(ended.si_pid, os.WNOHANG)
            else:
                return
            # One that is left alone hides those behind it.
            for pid in children_of_thread(threading.get_native_id()):
                dead = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
                if dead and self._is_orphan(pid):
                    os.waitpid(pid, os.WNOHANG)

    def _is_orphan(self, pid: int) -> bool:
        return not self._strangers or os.getsid(pid) not in (os.getsid(0), pid)
