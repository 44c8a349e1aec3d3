"""The control groups of one resource monitor, by which nothing that it ever started can get lost.

```
  the group in which the service is
    clussvc-1f0c7a92         one life of a monitor
      monitor                the monitor itself, and for a moment what was just forked from it
      resources
        r-<resource>         everything that belongs to the resource
```

A process is born in the group of the one that forks it, so what comes from the monitor itself is *sorted*: moved to the
group of the resource whose mark it bears (:mod:`clussvc.resources.monitor.marks`). Sorting is not urgent. Until then
the mark says whose the process is; and if the monitor dies before, the process is found in the group ``monitor``, where
nothing else is by then. A number that is sorted may have died and been given out anew in theory; since numbers are
given out in turn, that takes a whole round of them within a few milliseconds.

Which groups there are stands in a file of the monitor's folder, written before they are made. So the next monitor of
that folder finds those of dead ones, ends what is in them, and removes them. A systemd unit that a resource has started
is in none of these groups: it belongs to systemd.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import threading
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clussvc.linux.cgroups import ControlGroup, own_group
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.resources.monitor.marks import Marks
from clussvc.resources.monitor.processes import KILL_ROUND_MS, RESOURCE_MARKER, marker_of
from clussvc.resources.monitor.strays import Strays

SORT_AFTER_S: Final = 0.05
"""Most commands have ended by then, and need not be moved."""
REMOVE_LIMIT_MS: Final = 200
FORMER_MAX: Final = 1_000

_FILE = "groups"


class ResourceOrigin:
    """What the kernel knows of where the processes of one resource come from. Without control groups, the marks."""

    def __init__(self, groups: MonitorGroups, resource: ResourceId) -> None:
        self._groups = groups
        self._resource = resource

    def members(self) -> set[int]:
        """Those in its control group."""
        group = self._groups.of(self._resource)
        return group.members() if group is not None else set()

    def bears_mark(self, pid: int) -> bool | None:
        """Whether a descendant of this process comes from the resource; None: it has no mark."""
        owner = self._groups.marks.owner(pid)
        if owner != self._resource:
            return None if owner is None else False
        # A monitor that runs as a resource of this one gives out marks of its own.
        return not self._groups.is_elsewhere(pid, self._resource)

    def kill(self) -> None:
        """Kill the members in one step, where the kernel can do that."""
        group = self._groups.of(self._resource)
        if group is not None:
            _kill(group)

    def forget(self) -> None:
        """Remove the group, if nobody is in it."""
        group = self._groups.of(self._resource)
        if group is not None:
            group.remove()


class MonitorGroups:
    """See the module's docstring. Without control groups all of it does nothing. May be used from any thread."""

    def __init__(self, run_folder: Path, marks: Marks) -> None:
        self._file = run_folder / _FILE
        self.marks = marks
        self._lock = threading.Lock()
        self._home: ControlGroup | None = None
        """Where this process came from."""
        self._base: ControlGroup | None = None
        self._former = [ControlGroup(Path(line)) for line in self._read()]
        self._strays = Strays(run_folder)
        self._wanted = threading.Event()

    def enter(self) -> None:
        """Make the groups of this monitor and go there; once, before anything is started."""
        if self._base is not None:
            return
        try:
            home = own_group()
            base = ControlGroup(home.path / f"clussvc-{secrets.token_hex(4)}")
            self._write([*self._former, base])
            base.make()
            monitor = ControlGroup(base.path / "monitor")
            monitor.make()
            ControlGroup(base.path / "resources").make()
        except (ClusterError, OSError):
            return  # The service has said so.
        if not monitor.add(os.getpid()):
            base.remove()
            return
        self._home, self._base = home, base
        threading.Thread(target=self._sort_when_wanted, name="sorter", daemon=True).start()

    def leave(self) -> None:
        """Nothing runs any more, and this process is about to end: leave no group behind."""
        self._strays.note(())
        if self._base is None or self._home is None or not self._home.add(os.getpid()):
            return
        self._write([group for group in (*self._former, self._base) if not group.remove(REMOVE_LIMIT_MS)])

    def of(self, resource: ResourceId) -> ControlGroup | None:
        """The group of a resource, which may not exist at this moment; None without control groups."""
        if self._base is None:
            return None
        return ControlGroup(self._base.path / "resources" / _name(resource))

    def members(self) -> set[int]:
        """All that resources of this monitor run, and what dead monitors have left."""
        return self._strays.left().union(*(group.members() for group in self._all()))

    def kill(self) -> None:
        """Kill them in one step, where the kernel can do that."""
        for group in self._all():
            _kill(group)

    def _all(self) -> list[ControlGroup]:
        own = [ControlGroup(self._base.path / "resources")] if self._base is not None else []
        return own + self._former

    def tidy(self) -> None:
        """Remove the groups of dead monitors, after their processes have been ended."""
        if self._former:
            self._former = [group for group in self._former if not group.remove(REMOVE_LIMIT_MS)]
            self._write([*self._former, *([self._base] if self._base is not None else [])])

    def sort_soon(self) -> None:
        """Something was forked from this process."""
        self._wanted.set()

    def sort(self) -> None:
        """Move what was forked from this process to the groups of the resources; see the module's docstring."""
        if self._base is None:
            return
        monitor = ControlGroup(self._base.path / "monitor")
        for pid in monitor.direct_members() - {os.getpid()}:
            resource = self.marks.owner(pid) or marker_of(pid, RESOURCE_MARKER)
            group = self.of(ResourceId(resource)) if resource else None
            if group is not None:
                with contextlib.suppress(OSError):
                    group.make()
                    group.add(pid)

    def note_strays(self, orphans: set[int]) -> None:
        """Which of the adopted orphans are in none of these groups; see :mod:`clussvc.resources.monitor.strays`."""
        if self._base is not None:
            self._strays.note(pid for pid in orphans if f"/{self._base.path.name}/" not in _group_of(pid))

    def is_elsewhere(self, pid: int, resource: ResourceId) -> bool:
        """Whether a process is in the group of another resource of this monitor."""
        if self._base is None:
            return False
        _, here, below = _group_of(pid).partition(f"/{self._base.path.name}/resources/")
        return bool(here) and below.split("/")[0] != _name(resource)

    def _sort_when_wanted(self) -> None:
        while True:
            self._wanted.wait()
            threading.Event().wait(SORT_AFTER_S)
            self._wanted.clear()
            self.sort()

    def _read(self) -> list[str]:
        with contextlib.suppress(OSError):
            return [line for line in self._file.read_text().splitlines()[:FORMER_MAX] if "/clussvc-" in line]
        return []

    def _write(self, groups: list[ControlGroup]) -> None:
        """Raises OSError."""
        if not groups:
            self._file.unlink(missing_ok=True)
            return
        fresh = self._file.with_suffix(".new")
        fresh.write_text("".join(f"{group.path}\n" for group in groups))
        fresh.replace(self._file)


def _kill(group: ControlGroup) -> None:
    if group.populated() and group.kill():
        group.wait_empty(KILL_ROUND_MS)


def _group_of(pid: int) -> str:
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
            if line.startswith("0::"):
                return line
    return ""


def _name(resource: ResourceId) -> str:
    # Letters before it keep it apart from the files of the kernel.
    return f"r-{quote(resource, safe='')}"
