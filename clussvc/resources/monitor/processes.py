"""The processes of a resource: how they are found, and ended so that none is left.

Every process is started in a session of its own, with two markers in its environment that its descendants inherit:
``CLUSSVC_RESOURCE`` (the resource) and ``CLUSSVC_RUN`` (the run folder of the monitor). What belongs to a resource is
found in five ways, and all count: members of its control group (``groups``), processes with its mark (``marks``),
descendants of what was started, members of the sessions that were started, and holders of the markers. The first two
leave no way out; where there are no control groups, the others have to do. Killing is repeated until a look at /proc
finds none, so a process that forks meanwhile is found by the next look. Signals go through pidfds, whose process has
been checked to be the one that was seen.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from clussvc.resources.monitor.kernel import monotonic_ms

RESOURCE_MARKER: Final = "CLUSSVC_RESOURCE"
RUN_MARKER: Final = "CLUSSVC_RUN"
KILL_ROUND_MS: Final = 50
"""How long one round of killing waits for the processes to be gone before it looks again."""
_PF_KTHREAD: Final = 0x0020_0000


@dataclass(frozen=True, slots=True, kw_only=True)
class SeenProcess:
    """One line of /proc/PID/stat."""

    pid: int
    parent: int
    session: int
    started: int
    """Clock ticks since boot; with the pid it names a process for ever."""
    dead: bool
    """It only waits to be reaped. What /proc calls a zombie is not, while another of its threads runs or ends."""
    environment_at: int
    """Under which number /proc has its environment. 0: it is dead, or a thread of the kernel, as most are."""


def look() -> dict[int, SeenProcess]:
    """All processes there are, by pid."""
    seen = {}
    for name in os.listdir("/proc"):
        if name.isdecimal():
            process = _look_at(int(name))
            if process is not None:
                seen[process.pid] = process
    return seen


def _look_at(pid: int) -> SeenProcess | None:
    try:
        stat = os.open(f"/proc/{pid}/stat", os.O_RDONLY | os.O_CLOEXEC)
        try:
            text = os.read(stat, 4096)
        finally:
            os.close(stat)
    except OSError:
        return None
    # The name of the program stands in parentheses and may hold anything, so fields are counted from the last one.
    fields = text[text.rfind(b")") + 2 :].split(maxsplit=20)
    if len(fields) < 20:
        return None
    headless = fields[0] in (b"Z", b"X")
    dead = headless and int(fields[17]) <= 1
    has_environment = not dead and not int(fields[6]) & _PF_KTHREAD
    return SeenProcess(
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
    """When the process was started, in clock ticks since boot; None: there is none, or it is dead."""
    process = _look_at(pid)
    return None if process is None or process.dead else process.started


def has_markers(pid: int, markers: Sequence[bytes]) -> bool:
    """Whether each ``NAME=value`` stands in the environment that the process was started with."""
    try:
        with open(f"/proc/{pid}/environ", "rb", buffering=0) as environ:
            text = b"".join(iter(lambda: environ.read(65536), b""))
    except OSError:
        return False
    entries = text.split(b"\0")
    return all(marker in entries for marker in markers)


def marker_of(pid: int, name: str) -> str | None:
    """The value of a marker in the environment of a process."""
    with contextlib.suppress(OSError):
        for entry in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"):
            if entry.startswith(name.encode() + b"="):
                return os.fsdecode(entry[len(name) + 1 :])
    return None


def descendants(seen: Mapping[int, SeenProcess], roots: Iterable[int]) -> set[int]:
    """``roots`` and everything below them."""
    children: dict[int, list[int]] = {}
    for process in seen.values():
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
    """What one thread of this process forked by itself and nobody has reaped; empty where the kernel does not tell."""
    # Read twice for every call of an entry point, and nearly always empty.
    try:
        listed = os.open(f"/proc/self/task/{native_id}/children", os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return set()
    try:
        text = b""
        while chunk := os.read(listed, 1 << 16):
            text += chunk
        return {int(word) for word in text.split()}
    except (OSError, ValueError):
        return set()
    finally:
        os.close(listed)


Chooser = Callable[[Mapping[int, SeenProcess]], set[int]]


class Origin(Protocol):
    """What the kernel knows of where processes come from, whatever they do to hide it."""

    def members(self) -> set[int]:
        """Those in the control groups."""

    def bears_mark(self, pid: int) -> bool | None:
        """Whether a descendant of this process has the mark, or that of another resource; None: it has none."""


def tree_of(roots: Callable[[], Iterable[int]], *markers: str, origin: Origin | None = None) -> Chooser:
    """Chooses the processes of one resource; see the module's docstring."""
    wanted = [os.fsencode(marker) for marker in markers]

    def choose(seen: Mapping[int, SeenProcess]) -> set[int]:
        started = set(roots())
        chosen = set(started)
        below: set[int] = set()
        if origin is not None:
            chosen |= origin.members()
            below = descendants(seen, {os.getpid()}) - {os.getpid()}
        for pid, process in seen.items():
            if process.session in started:
                chosen.add(pid)
            elif process.environment_at and pid not in chosen:
                # Reading an environment takes far longer, so whoever has a mark is believed.
                marked = origin.bears_mark(pid) if origin is not None and pid in below else None
                if marked or (marked is None and wanted and has_markers(process.environment_at, wanted)):
                    chosen.add(pid)
        return descendants(seen, chosen)

    return choose


def everything_of(
    run_folder: str, members: Callable[[], set[int]] = set, helpers: Callable[[], set[int]] = set
) -> Chooser:
    """Chooses all descendants of this process, and all that ever belonged to a monitor of that run folder.

    ``members`` tells who is in the control groups of these monitors; ``helpers`` are left alone with all below them.
    """
    wanted = [os.fsencode(f"{RUN_MARKER}={run_folder}")]

    def choose(seen: Mapping[int, SeenProcess]) -> set[int]:
        below = descendants(seen, {os.getpid(), *members()})
        others = (process for pid, process in seen.items() if process.environment_at and pid not in below)
        marked = {process.pid for process in others if has_markers(process.environment_at, wanted)}
        spared = {os.getpid(), *descendants(seen, helpers())}
        return (below | descendants(seen, marked)) - spared

    return choose


def living(choose: Chooser) -> tuple[SeenProcess, ...]:
    """The chosen processes that run, this one never among them."""
    seen = look()
    return tuple(seen[pid] for pid in sorted(choose(seen)) if pid in seen and not seen[pid].dead and pid != os.getpid())


def send_signal(process: SeenProcess, number: int) -> int | None:
    """Signal exactly the process that was seen; a pidfd that becomes readable at its end, or None when it is gone.

    The caller closes the pidfd.
    """
    try:
        pidfd = os.pidfd_open(process.pid)
    except OSError:
        return None
    now = _look_at(process.pid)
    if now is None or now.started != process.started:
        os.close(pidfd)
        return None
    with contextlib.suppress(OSError):
        signal.pidfd_send_signal(pidfd, number)
    return pidfd


def kill_all(choose: Chooser, limit_ms: int, at_once: Callable[[], None] = lambda: None) -> tuple[int, ...]:
    """Kill the chosen processes until none is found; the pids still there after ``limit_ms`` (normally none).

    ``at_once`` kills most of them in one step, before anybody has looked.
    """
    deadline_ms = monotonic_ms() + limit_ms
    found: tuple[SeenProcess, ...] = ()

    def with_dying(seen: Mapping[int, SeenProcess]) -> set[int]:
        # Their environment goes before their files do.
        dying = (each.pid for each in found if each.pid in seen and seen[each.pid].started == each.started)
        return choose(seen).union(dying)

    while True:
        at_once()
        found = living(with_dying)
        if not found:
            return ()
        pidfds = [pidfd for process in found if (pidfd := send_signal(process, signal.SIGKILL)) is not None]
        _wait_for_all(pidfds, KILL_ROUND_MS)
        if monotonic_ms() >= deadline_ms:
            return tuple(process.pid for process in living(with_dying))


def _wait_for_all(pidfds: list[int], limit_ms: int) -> None:
    """Wait until every pidfd is readable or the limit has passed, then close them all."""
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
