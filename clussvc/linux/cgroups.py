"""Control groups (version 2) as sets of processes: whoever is born in one stays in it, whatever it does to itself.

No controller is needed, only the right to make groups below the one that this process is in. The file system is found
through ``/proc/self/mountinfo``, since it is mounted at ``/sys/fs/cgroup`` on some machines and below it on others.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
import select
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError

REMOVE_AGAIN_S: Final = 0.005
"""A process that was just killed may hold its group for a moment."""


class ControlGroup:
    """One group with all below it. Everything bears that the group does not exist (any more)."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def make(self) -> None:
        """Make it, unless it exists. Raises OSError."""
        self.path.mkdir(mode=0o755, exist_ok=True)

    def add(self, pid: int) -> bool:
        """Move a process here; what it has forked before stays where it is. False: it is gone, or cannot be moved.

        The kernel may take some 20 ms for the first move after a while.
        """
        try:
            (self.path / "cgroup.procs").write_text(str(pid))
        except OSError:
            return False
        return True

    def members(self) -> set[int]:
        """The living processes in it and below it, by the numbers that they have for this process."""
        if not self.populated():
            return set()
        groups = [ControlGroup(path) for path in self._all()]
        found = {pid for group in groups for pid in group.direct_members()}
        # One whose threads have all begun to end may be listed no more, while the last still has its files and ports.
        return found or {_process_of(thread) for group in groups for thread in group._listed("cgroup.threads")} - {0}

    def populated(self) -> bool:
        """Whether anybody lives in it or below it."""
        try:
            return b"populated 1" in (self.path / "cgroup.events").read_bytes()
        except OSError:
            return False

    def wait_empty(self, limit_ms: int) -> None:
        """Wait until nobody lives there, or the limit has passed."""
        deadline_s = time.monotonic() + limit_ms / 1000
        with contextlib.suppress(OSError), open(self.path / "cgroup.events", "rb", buffering=0) as events:
            # The kernel tells of changes as of an exceptional condition.
            poller = select.poll()
            poller.register(events, select.POLLPRI)
            while b"populated 1" in os.pread(events.fileno(), 256, 0):
                if (left_s := deadline_s - time.monotonic()) <= 0:
                    return
                poller.poll(left_s * 1000)

    def direct_members(self) -> set[int]:
        """The same without those below it."""
        return self._listed("cgroup.procs")

    def _listed(self, name: str) -> set[int]:
        try:
            with open(self.path / name, "rb", buffering=0) as listed:
                lines = b"".join(iter(lambda: listed.read(65536), b"")).split()
        except OSError:
            return set()
        # What lives in a PID namespace beside this one has no number here.
        return {int(line) for line in lines} - {0}

    def kill(self) -> bool:
        """Kill all in it and below it in one step, which nobody can outrun by forking; Linux 5.14 or newer.

        False: they have to be killed one by one.
        """
        try:
            (self.path / "cgroup.kill").write_text("1")
        except OSError:
            return not self.path.exists()
        return True

    def remove(self, limit_ms: int = 0) -> bool:
        """Remove it with all that its processes made below it; False when somebody is in it after the limit."""
        deadline_s = time.monotonic() + limit_ms / 1000
        while True:
            busy = False
            for group in reversed(list(self._all())):
                try:
                    group.rmdir()
                except FileNotFoundError:
                    pass
                except OSError:
                    busy = True
            if not busy or time.monotonic() >= deadline_s:
                return not busy
            time.sleep(REMOVE_AGAIN_S)

    def _all(self) -> Iterator[Path]:
        """The group and those below it, each before its own."""
        for folder, _, _ in os.walk(self.path):
            yield Path(folder)


def _process_of(thread: int) -> int:
    """0: it is gone."""
    with contextlib.suppress(OSError):
        if found := re.search(rb"^Tgid:\s*(\d+)$", Path(f"/proc/{thread}/status").read_bytes(), re.MULTILINE):
            return int(found[1])
    return 0


def own_group() -> ControlGroup:
    """The group that this process is in. Raises ClusterError(``no-cgroups``) with the reason when it cannot be used."""
    path = _own_path()
    if path is None or not any(_mounts()):
        raise _useless("no file system of type cgroup2 is mounted")
    for group in _places(path):
        # With namespaces around, a path may lead to a group of the same name and not to this one.
        if os.getpid() in group.direct_members():
            return _usable(group)
    raise _useless("the control group of this process cannot be seen in any file system of type cgroup2")


def find_group(name: str) -> ControlGroup | None:
    """The group that systemd calls by that name, such as ``/system.slice/cron.service``; it need not exist. None: this
    machine does not show its groups."""
    return next(_places(name), None)


def _places(path: str) -> Iterator[ControlGroup]:
    """Where a group of that path can be seen."""
    for root, place in _mounts():
        if path == root or root == "/" or path.startswith(f"{root}/"):
            yield ControlGroup(Path(place + "/" + path.removeprefix(root if root != "/" else "").lstrip("/")))


def _usable(group: ControlGroup) -> ControlGroup:
    trial = ControlGroup(group.path / f"clussvc-trial-{os.getpid()}")
    try:
        trial.make()
    except OSError as error:
        why = {errno.EROFS: "it is mounted read-only", errno.EACCES: "this user may not make groups"}
        raise _useless(f"{group.path}: {why.get(error.errno or 0, error.strerror)}") from error
    trial.remove()
    return group


def _useless(why: str) -> ClusterError:
    return ClusterError("no-cgroups", f"control groups cannot be used: {why}")


def _own_path() -> str | None:
    """What ``/proc/self/cgroup`` says of version 2, such as ``/system.slice/clussvc.service``."""
    with contextlib.suppress(OSError):
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            if line.startswith("0::"):
                return line.removeprefix("0::")
    return None


def _mounts() -> Iterator[tuple[str, str]]:
    """Which part of the hierarchy is mounted where."""
    with contextlib.suppress(OSError):
        for line in Path("/proc/self/mountinfo").read_text().splitlines():
            mount, _, file_system = line.partition(" - ")
            fields = mount.split(" ")
            if file_system.startswith("cgroup2 ") and len(fields) > 4:
                yield _plain(fields[3]), _plain(fields[4]).rstrip("/")


def _plain(field: str) -> str:
    r"""Blanks and the like are written as ``\040``."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), field)
