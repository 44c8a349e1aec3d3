"""Process trees: finds the processes of a resource and force-kills them so that none is left.

Every process is started in a new session, with two environment markers that its descendants inherit:
``CLUSSVC_RESOURCE`` (the resource) and ``CLUSSVC_RUN`` (the monitor's run directory). A process belongs to a resource
if any of five tests applies: it is in the resource's cgroup, carries its tag (see
:mod:`clussvc.monitor.process.tags`), descends from a started process, is in a started session, or has the
markers. The first two rely on the kernel and survive daemonising; without cgroups, the others have to suffice.

Killing is repeated until a scan finds nothing, so a process forked meanwhile is found by the next scan. A scan reads
all of /proc, unless the caller has a reader that narrows it (:mod:`clussvc.monitor.process.index`).
Signals are sent through pidfds, after checking that the process is the one that was seen.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from clussvc.system.process.pauses import Countdown
from clussvc.system.process.procfs import all_processes, environment_is_pending, environment_of
from clussvc.system.syscalls import monotonic_ms, pidfd_open, pidfd_send_signal

RESOURCE_MARKER: Final = "CLUSSVC_RESOURCE"
RUN_MARKER: Final = "CLUSSVC_RUN"
GROUP_MARKER: Final = "CLUSSVC_RESOURCE_GROUP"
KILL_ROUND_MS: Final = 10
"""How long one round of killing waits for the processes to exit before it scans again."""
EXEC_WAIT_MS: Final = 250
"""How long one scan may wait for processes in execve(2), whose markers are not visible yet."""
_PF_KTHREAD: Final = 0x0020_0000
_WNOTHREAD: Final = 0x2000_0000
_WALL: Final = 0x4000_0000
_ANY_OWN_CHILD: Final = os.WEXITED | os.WNOHANG | os.WNOWAIT | _WNOTHREAD | _WALL
"""Options of waitid(2) that look at all children of the calling thread, without waiting or reaping."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessInfo:
    """The fields of /proc/PID/stat that are used here."""

    pid: int
    parent: int
    session: int
    started: int
    """Start time in clock ticks since boot. Together with the pid it identifies a process uniquely."""
    dead: bool
    """The process only waits to be reaped. A zombie does not count as dead while another of its threads still
    exists.
    """
    environment_at: int
    """The pid or thread id under which /proc shows its environment; 0 for dead processes and kernel threads, which have
    none.
    """


def list_processes() -> dict[int, ProcessInfo]:
    """Return all processes by pid."""
    processes = map(read_process, all_processes())
    return {process.pid: process for process in processes if process is not None}


def read_process(pid: int) -> ProcessInfo | None:
    """Return one process, or None if it is gone."""
    try:
        stat = os.open(f"/proc/{pid}/stat", os.O_RDONLY | os.O_CLOEXEC)
        try:
            text = os.read(stat, 4096)
        finally:
            os.close(stat)
    except OSError:
        return None
    # The program name is in parentheses and may contain anything, so count fields from the last parenthesis.
    fields = text[text.rfind(b")") + 2 :].split(maxsplit=20)
    if len(fields) < 20:
        return None
    headless = fields[0] in (b"Z", b"X")
    dead = headless and int(fields[17]) <= 1
    has_environment = not dead and not int(fields[6]) & _PF_KTHREAD
    return ProcessInfo(
        pid=pid,
        parent=int(fields[1]),
        session=int(fields[3]),
        started=int(fields[19]),
        dead=dead,
        environment_at=(_other_thread(pid) if headless else pid) if has_environment else 0,
    )


def _other_thread(pid: int) -> int:
    with contextlib.suppress(OSError):
        return next((int(name) for name in os.listdir(f"/proc/{pid}/task") if int(name) != pid), pid)
    return pid


def started_at(pid: int) -> int | None:
    """Return the start time of a process in clock ticks since boot, or None if it is missing or dead."""
    process = read_process(pid)
    return None if process is None or process.dead else process.started


def is_kernel_thread(thread: int) -> bool:
    """Return whether a thread exists and belongs to the kernel."""
    process = read_process(thread)
    return process is not None and not process.dead and not process.environment_at


def command_name(pid: int) -> str:
    """Return the short name of a process's program, for messages."""
    try:
        return Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
    except OSError:
        return "gone"


def _find_marked(candidates: Sequence[ProcessInfo], markers: Sequence[bytes], *, wait: bool) -> set[int]:
    """Return the candidates that have every ``NAME=value`` in their initial environment.

    With ``wait``, the result is not empty merely because a process was in execve(2). A result that is not empty may
    lack such a process, so that no other user's process can delay a kill.
    """
    deadline_ms = monotonic_ms() + EXEC_WAIT_MS
    while True:
        marked: set[int] = set()
        pending: list[ProcessInfo] = []
        for process in candidates:
            entries = environment_of(process.environment_at)
            if all(marker in entries for marker in markers):
                marked.add(process.pid)
            elif wait and entries == [b""] and environment_is_pending(process.environment_at):
                pending.append(process)
        if marked or not pending or monotonic_ms() >= deadline_ms:
            return marked
        candidates = pending
        time.sleep(0.001)


def _any_alive(processes: Mapping[int, ProcessInfo], pids: Iterable[int]) -> bool:
    return any(pid in processes and not processes[pid].dead for pid in pids)


def marker_of(pid: int, name: str) -> str | None:
    """Return the value of a variable in the initial environment of a process."""
    for entry in environment_of(pid):
        if entry.startswith(name.encode() + b"="):
            return os.fsdecode(entry[len(name) + 1 :])
    return None


def descendants(processes: Mapping[int, ProcessInfo], roots: Iterable[int]) -> set[int]:
    """Return ``roots`` and all their descendants."""
    children: dict[int, list[int]] = {}
    for process in processes.values():
        children.setdefault(process.parent, []).append(process.pid)
    found: set[int] = set()
    ahead = list(roots)
    while ahead:
        pid = ahead.pop()
        if pid not in found:
            found.add(pid)
            ahead.extend(children.get(pid, ()))
    return found


def children_of_thread(native_id: int) -> set[int]:
    """Return the unreaped children of one thread of this process; empty if the kernel does not list them."""
    try:
        with open(f"/proc/self/task/{native_id}/children", "rb", buffering=0) as listed:
            return {int(token) for token in listed.read().split()}
    except OSError, ValueError:
        return set()


def own_children() -> set[int]:
    """Return the unreaped children of the calling thread. The usual case, none, costs a single system call."""
    try:
        os.waitid(os.P_ALL, 0, _ANY_OWN_CHILD)
    except ChildProcessError:
        return set()
    return children_of_thread(threading.get_native_id())


ProcessSelector = Callable[[Mapping[int, ProcessInfo]], set[int]]
ProcessReader = Callable[[], Mapping[int, ProcessInfo]]
"""Returns at least the processes that a selector would choose among all, and their ancestors."""


class ProcessOrigin(Protocol):
    """Kernel information about the origin of processes, which they cannot hide."""

    def members(self) -> set[int]:
        """Return the processes in the cgroups."""

    def has_tag(self, pid: int) -> bool | None:
        """Return True if ``pid``, a descendant of the monitor, has the resource's tag; False if it has another; else
        None.
        """


def tree_of(roots: Callable[[], Iterable[int]], *markers: str, origin: ProcessOrigin | None = None) -> ProcessSelector:
    """Return a selector for the processes of one resource; see the module docstring."""
    wanted = [os.fsencode(marker) for marker in markers]

    def select_pids(processes: Mapping[int, ProcessInfo]) -> set[int]:
        started = set(roots())
        chosen = set(started)
        below: set[int] = set()
        if origin is not None:
            chosen |= origin.members()
            below = descendants(processes, {os.getpid()}) - {os.getpid()}
        undecided: list[ProcessInfo] = []
        for pid, process in processes.items():
            if process.session in started:
                chosen.add(pid)
            elif process.environment_at and pid not in chosen:
                # Trust the tag if there is one, since reading the environment is much slower.
                tagged = origin.has_tag(pid) if origin is not None and pid in below else None
                if tagged:
                    chosen.add(pid)
                elif tagged is None:
                    undecided.append(process)
        if wanted:
            only_markers_left = origin is None and not _any_alive(processes, chosen)
            chosen |= _find_marked(undecided, wanted, wait=only_markers_left)
        return descendants(processes, chosen)

    return select_pids


def everything_of(
    run_dir: str, members: Callable[[], set[int]] = set, helpers: Callable[[], set[int]] = set, *, own: bool = True
) -> ProcessSelector:
    """Return a selector for all descendants of this process and all processes of any monitor with this run directory.

    ``members`` returns the processes in these monitors' cgroups. ``helpers`` and their descendants are excluded.
    Without ``own``, the caller is not a monitor, and being its descendant does not count.
    """
    wanted = [os.fsencode(f"{RUN_MARKER}={run_dir}")]

    def select_pids(processes: Mapping[int, ProcessInfo]) -> set[int]:
        below = descendants(processes, {os.getpid(), *members()} if own else members())
        others = [process for pid, process in processes.items() if process.environment_at and pid not in below]
        # A monitor adopts its orphans, and so finds them without their markers.
        only_markers_left = not own and not _any_alive(processes, below)
        marked = _find_marked(others, wanted, wait=only_markers_left)
        spared = {os.getpid(), *descendants(processes, helpers())}
        return (below | descendants(processes, marked)) - spared

    return select_pids


def living(select_pids: ProcessSelector, read: ProcessReader = list_processes) -> tuple[ProcessInfo, ...]:
    """Return the selected processes that are alive, excluding this one."""
    processes = read()
    if not processes:
        return ()
    return tuple(
        processes[pid]
        for pid in sorted(select_pids(processes))
        if pid in processes and not processes[pid].dead and pid != os.getpid()
    )


def send_signal(process: ProcessInfo, number: int) -> int | None:
    """Signal exactly the process that was seen. Returns a pidfd that becomes readable at its exit, or None if it is
    gone.

    The caller must close the pidfd.
    """
    try:
        pidfd = pidfd_open(process.pid)
    except OSError:
        return None
    now = read_process(process.pid)
    if now is None or now.started != process.started:
        os.close(pidfd)
        return None
    with contextlib.suppress(OSError):
        pidfd_send_signal(pidfd, number)
    return pidfd


def signal_all(processes: Iterable[ProcessInfo], number: int) -> None:
    """Signal exactly the processes that were seen."""
    for process in processes:
        if (pidfd := send_signal(process, number)) is not None:
            os.close(pidfd)


def kill_all(
    select_pids: ProcessSelector,
    limit_ms: int,
    at_once: Callable[[], None] = lambda: None,
    is_harmless: Callable[[ProcessInfo], bool] = lambda process: False,
    read: ProcessReader = list_processes,
) -> tuple[int, ...]:
    """Kill the selected processes until none is found. Returns the pids left after ``limit_ms``, normally none.

    ``at_once`` is called before each scan to kill most of them in one step. Processes for which ``is_harmless`` is
    true count as gone (:mod:`.exiting`).
    """
    countdown = Countdown(limit_ms)
    found: tuple[ProcessInfo, ...] = ()

    def remaining() -> tuple[ProcessInfo, ...]:
        # An exiting process loses its environment before it closes its files.
        dying = {process.pid: process for process in found if started_at(process.pid) == process.started}
        selected = {process.pid: process for process in living(select_pids, read)}
        return tuple(process for _, process in sorted((dying | selected).items()) if not is_harmless(process))

    while True:
        at_once()
        found = remaining()
        if not found:
            return ()
        pidfds = [pidfd for process in found if (pidfd := send_signal(process, signal.SIGKILL)) is not None]
        _wait_for_all(pidfds, KILL_ROUND_MS)
        if countdown.is_over():
            return tuple(process.pid for process in remaining())


def _wait_for_all(pidfds: list[int], limit_ms: int) -> None:
    """Wait until every pidfd is readable or the timeout has passed, then close them all."""
    deadline_ms = monotonic_ms() + limit_ms
    poller = select.poll()
    waiting = set(pidfds)
    for pidfd in waiting:
        poller.register(pidfd, select.POLLIN)
    while waiting and (left_ms := deadline_ms - monotonic_ms()) > 0:
        for pidfd, _ in poller.poll(left_ms):
            poller.unregister(pidfd)
            waiting.discard(pidfd)
    for pidfd in pidfds:
        os.close(pidfd)
