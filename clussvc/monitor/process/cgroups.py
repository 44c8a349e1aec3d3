"""Control groups (cgroups) of one resource monitor, which keep track of every process that it has started.

```
  the cgroup of the service
    clussvc-1f0c7a92         one monitor process
      monitor                the monitor and its workers, and briefly their new children
      resources
        r-<resource>         all processes of the resource
```

If the service's systemd unit has started a unit for its monitors, ``clussvc-1f0c7a92/monitor`` is in that one instead.
A monitor then survives a kill of the service's whole unit, and terminates its resources as after any crash (rule R4).

A process starts in its parent's cgroup, so the monitor's children are *sorted*: moved to the cgroup of the resource
whose tag they carry (:mod:`clussvc.monitor.process.tags`). Sorting is not urgent. Until then the tag
identifies the resource, and if the monitor crashes first, the process is found in ``monitor``, which by then contains
nothing else. In theory a pid could be reused before it is sorted, but pids are assigned in sequence, so they would have
to wrap around within milliseconds.

The cgroups are listed in a file in the monitor's directory before they are created. The next monitor with that
directory finds the cgroups of crashed monitors there, kills their processes and removes them. A systemd unit started by
a resource is in none of these cgroups; it belongs to systemd.

The cgroup of a suspended resource is frozen. It is thawed only to resume the resource, or once it is empty. Programs
that the type runs meanwhile, to suspend or to terminate the resource, are not sorted into it.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import threading
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.monitor.isolation.threads import start_shared, surviving
from clussvc.monitor.process.escaped_pids import EscapedPids
from clussvc.monitor.process.index import ProcessIndex
from clussvc.monitor.process.tags import ProcessTags
from clussvc.monitor.suspension.held_sockets import HeldSockets
from clussvc.system.files import replace_file
from clussvc.system.process.cgroups import (
    MONITORS_UNIT_PREFIX,
    NO_FREEZER,
    SERVICE_LEAF,
    ControlGroup,
    find_group,
    own_group,
)
from clussvc.system.process.exiting import ExitingProcesses
from clussvc.system.process.limits import V1_PREFIX_FILE, Limits, remove_v1_groups
from clussvc.system.process.procfs import cgroup_of
from clussvc.system.process.send_queues import list_queues, queues_of
from clussvc.system.process.tree import KILL_ROUND_MS, RESOURCE_MARKER, ProcessInfo, marker_of

SORT_AFTER_S: Final = 0.05
"""Delay before sorting. Most commands have exited by then and need not be moved."""
REMOVE_TIMEOUT_MS: Final = 200
FORMER_MAX: Final = 1_000
MOVE_ROUNDS_MAX: Final = 10

_FILE = "groups"


class ResourceOrigin:
    """Identifies the processes of one resource by cgroup, or by tag where there are no cgroups."""

    def __init__(self, groups: MonitorCgroups, resource: ResourceId) -> None:
        self._cgroups = groups
        self._resource = resource
        self._known_group: ControlGroup | None = None

    def _group(self) -> ControlGroup | None:
        self._known_group = self._known_group or self._cgroups.of(self._resource)
        return self._known_group

    def members(self) -> set[int]:
        """Return the processes in the resource's cgroup."""
        group = self._group()
        return group.members() if group is not None else set()

    def has_tag(self, pid: int) -> bool | None:
        """Return whether a descendant of the monitor belongs to the resource, or None if it has no tag."""
        owner = self._cgroups.tags.owner(pid)
        if owner != self._resource:
            return None if owner is None else False
        # The process may belong to a nested monitor that runs as another resource and assigns its own tags.
        return not self._cgroups.is_elsewhere(pid, self._resource)

    def kill(self) -> None:
        """Kill the members atomically, if the kernel supports that."""
        group = self._group()
        if group is not None:
            self._cgroups.held.destroy(self._resource)
            _kill(group)

    @property
    def exiting(self) -> ExitingProcesses:
        """The killed processes of all resources whose memory is still being freed."""
        return self._cgroups.exiting

    def wait_for_exits(self) -> None:
        """Wait for those processes, and remove the frozen cgroup that they may have occupied."""
        self.exiting.wait()
        if self._cgroups.is_frozen(self._resource):
            self.forget()

    def forget(self) -> None:
        """Remove the cgroup if it is empty."""
        self._cgroups.remove(self._resource)


class MonitorCgroups:
    """The cgroups of one monitor; see the module docstring. Does nothing without cgroup support. Thread-safe."""

    def __init__(self, run_dir: Path, tags: ProcessTags, workers: Callable[[], set[int]] = set) -> None:
        """``workers`` returns the processes that stay in ``monitor``."""
        self._workers = workers
        self._file = run_dir / _FILE
        self.tags = tags
        self.index = ProcessIndex(tags)
        self._lock = threading.Lock()
        self._original: ControlGroup | None = None
        """The cgroup in which this process started."""
        self._base: ControlGroup | None = None
        self._home: ControlGroup | None = None
        """The parent of ``monitor``: ``_base``, or its namesake in the monitors' unit."""
        self._former = [ControlGroup(Path(line)) for line in self._read()]
        self._escaped = EscapedPids(run_dir)
        self._wanted = threading.Event()
        self._frozen: set[ResourceId] = set()
        self._limits: dict[ResourceId, Limits] = {}
        self._has_used_limits = False
        self._v1_file, self._v1_prefix = run_dir / V1_PREFIX_FILE, secrets.token_hex(4)
        self.exiting = ExitingProcesses()
        self.held = HeldSockets()
        self.freezer_problem = "control groups cannot be used"
        """Why resources cannot be frozen; empty if they can."""

    def enter(self) -> None:
        """Create this monitor's cgroups and move into them. Call it before starting anything; later calls do
        nothing.
        """
        if self._base is not None:
            return
        try:
            own = own_group()
            base = ControlGroup(own.path / f"clussvc-{secrets.token_hex(4)}")
            homes = [*_in_monitors_unit(base), base]
            self._write([*self._former, *homes])
            base.make()
            ControlGroup(base.path / "resources").make()
        except (ClusterError, OSError) as error:
            if isinstance(error, ClusterError):
                self.freezer_problem = error.message
            return  # The service has already logged a warning.
        for home in homes:
            if _move_in(home):
                break
            home.remove()
        else:
            return
        self._original, self._home, self._base = own, home, base
        self.freezer_problem = "" if base.can_freeze() else NO_FREEZER
        start_shared(self._sort_when_wanted, "sorter")

    def leave(self) -> None:
        """Remove all cgroups just before the process exits, when nothing runs any more."""
        self._escaped.record(())
        for limits in list(self._limits.values()):
            limits.remove()
        if self._base is None or self._original is None:
            return
        leaf = ControlGroup(self._original.path / SERVICE_LEAF)
        if not (leaf.add(os.getpid()) or self._original.add(os.getpid())):
            return
        self._write([group for group in (*self._former, *self._own()) if not group.remove(REMOVE_TIMEOUT_MS)])

    def _own(self) -> list[ControlGroup]:
        return [group for group in dict.fromkeys((self._home, self._base)) if group is not None]

    def of(self, resource: ResourceId) -> ControlGroup | None:
        """Return the cgroup of a resource, which may not exist yet; None without cgroup support."""
        if self._base is None:
            return None
        return ControlGroup(self._base.path / "resources" / _name(resource))

    def new_limits(self, resource: ResourceId) -> Limits:
        """Return the limits for one run of a resource. They end with its cgroup."""
        if not self._has_used_limits:
            with contextlib.suppress(OSError):
                remove_v1_groups(self._v1_file)
                replace_file(self._v1_file, self._v1_prefix.encode())
        group, top = self.of(resource), self._original
        limits = Limits(
            group.path if group else None, top.path if top else None, f"clussvc-{self._v1_prefix}-{_name(resource)}"
        )
        self._limits[resource] = limits
        self._has_used_limits = True
        return limits

    def forget_limits(self, resource: ResourceId) -> None:
        """Drop the limits of a closed resource."""
        self._limits.pop(resource, None)

    def members(self) -> set[int]:
        """Return the processes of this monitor's resources and those left by crashed monitors."""
        return self._escaped.left().union(*(group.members() for group in self._all()))

    def ids(self, spared: Collection[ResourceId] = ()) -> set[int]:
        """Return the ids of the cgroups that ``kill`` empties."""
        kept = (group.ids() for resource in spared if (group := self.of(resource)) is not None)
        return {number for group in self._all() for number in group.ids()}.difference(*kept)

    def hold_sockets(self, resources: Collection[ResourceId]) -> None:
        """Keep the kernel from sending what these frozen resources have written to their connections."""
        if self._base is None or not resources or not (queues := list_queues()):
            return
        # A socket stays in the cgroup in which it was created, which is ``monitor`` before its process is sorted.
        ancestor = Path(os.path.commonpath([group.path for group in self._own()]))
        for resource in resources:
            if (group := self.of(resource)) is not None:
                self.held.hold(resource, queues_of(queues, group.members(), group.ids()), ancestor)

    def kill(self, spared: Collection[ResourceId] = ()) -> None:
        """Kill all members atomically, if the kernel supports that, except those of the ``spared`` resources."""
        for resource in self._frozen.difference(spared):
            self.held.destroy(resource)
        if not spared or self._base is None:
            for group in self._all():
                _kill(group)
            return
        names = {_name(resource) for resource in spared}
        with contextlib.suppress(OSError):
            for path in (self._base.path / "resources").glob("r-*"):
                if path.name not in names:
                    ControlGroup(path).kill()
        for group in self._former:
            group.kill()

    def kill_without_waiting(self, resources: Iterable[ResourceId]) -> None:
        """Send SIGKILL to the processes in the cgroups of these resources, if the kernel supports that."""
        for resource in resources:
            if (group := self.of(resource)) is not None:
                self.held.destroy(resource)
                group.kill()

    def members_of(self, resources: Iterable[ResourceId]) -> dict[int, ResourceId]:
        """Return the processes in the cgroups of these resources."""
        return {pid: each for each in resources if (group := self.of(each)) is not None for pid in group.members()}

    def owners(
        self, processes: Mapping[int, ProcessInfo], pids: Collection[int], members: Mapping[int, ResourceId]
    ) -> dict[int, ResourceId]:
        """Return the resources to which the live ones among ``pids`` belong, as far as that is known.

        ``members`` is a result of ``members_of``. Other processes are identified by tag, environment or ancestry.
        """
        known: dict[int, ResourceId | None] = dict(members)
        for pid in pids:
            lineage = []
            while pid not in known and pid in pids and pid in processes:
                lineage.append(pid)
                known[pid] = self._owner(pid)
                if known[pid] is None:
                    pid = processes[pid].parent
            known.update(dict.fromkeys(lineage, known.get(pid)))
        return {pid: owner for pid, owner in known.items() if owner and pid in processes and not processes[pid].dead}

    def freeze(self, resources: Iterable[ResourceId]) -> dict[ResourceId, ControlGroup]:
        """Ask the kernel to freeze the cgroups of these resources, and return those that it has not yet confirmed."""
        waiting = {}
        for resource in resources:
            self._frozen.add(resource)
            if (group := self.of(resource)) is not None and group.path.exists() and not group.freeze():
                waiting[resource] = group
        return waiting

    def is_frozen(self, resource: ResourceId) -> bool:
        """Return whether the resource's cgroup was frozen, and has been neither thawed nor removed."""
        return resource in self._frozen

    def thaw(self, resource: ResourceId) -> None:
        """Let the processes of a resource continue. Raises ClusterError(``not-thawed``)."""
        group = self.of(resource)
        if group is not None and not group.thaw() and group.path.exists():
            raise ClusterError("not-thawed", f"the control group {group.path} cannot be thawed")
        self.held.release(resource)
        self._frozen.discard(resource)

    def remove(self, resource: ResourceId) -> None:
        """Remove the cgroup of a resource if it is empty."""
        if (limits := self._limits.get(resource)) is not None:
            limits.remove()
        group = self.of(resource)
        if group is not None and (group.remove() or (not group.populated() and group.thaw())):
            self._frozen.discard(resource)

    def remove_frozen(self, spared: Collection[ResourceId]) -> None:
        """Remove the frozen cgroups that are empty, except those of the ``spared`` resources."""
        for resource in self._frozen.difference(spared):
            self.remove(resource)

    def _all(self) -> list[ControlGroup]:
        own = [ControlGroup(self._base.path / "resources")] if self._base is not None else []
        return own + self._former

    def of_former_monitors(self) -> list[tuple[ResourceId, ControlGroup]]:
        """Return the resources of crashed monitors with their cgroups."""
        paths = (path for group in self._former for path in group.path.glob("resources/r-*"))
        return [(ResourceId(unquote(path.name.removeprefix("r-"))), ControlGroup(path)) for path in paths]

    def freeze_former(self) -> None:
        """Ask the kernel to freeze all that is left of crashed monitors."""
        for group in self._former:
            group.freeze()

    def remove_stale(self) -> None:
        """Remove the cgroups of crashed monitors after their processes were killed."""
        if self._former and not self.exiting.remain():
            if not self._has_used_limits:
                remove_v1_groups(self._v1_file)
            self._former = [group for group in self._former if not group.remove(REMOVE_TIMEOUT_MS)]
            self._write([*self._former, *self._own()])

    def sort_soon(self) -> None:
        """Schedule sorting after this process has forked."""
        self._wanted.set()

    def sort(self) -> None:
        """Move the monitor's children to the cgroups of their resources; see the module docstring."""
        with self._lock:
            for pid, resource in self._unsorted():
                if resource not in self._frozen:
                    self._move(pid, resource)

    def retag(self, resource: ResourceId, successor: ResourceId) -> bool:
        """Begin a handover of processes. The successor's cgroup is made now, so that a suspension freezes it."""
        if (group := self.of(successor)) is not None:
            group.make()
        return self.tags.hand_over(resource, successor)

    def move_members(self, resource: ResourceId, successor: ResourceId) -> None:
        """Complete a handover. Processes that fork meanwhile need another round."""
        with self._lock:
            for _ in range(MOVE_ROUNDS_MAX):
                members = self.members_of([resource])
                if not members:
                    return
                for pid in members:
                    self._move(pid, successor)

    def sort_frozen(self, resources: Collection[ResourceId]) -> set[ResourceId]:
        """Sort the processes of resources that are being frozen, and return the resources that had any to sort."""
        found = [(pid, resource) for pid, resource in self._unsorted() if resource in resources]
        for pid, resource in found:
            self._move(pid, resource)
        return {resource for _, resource in found}

    def _unsorted(self) -> list[tuple[int, ResourceId]]:
        if self._home is None:
            return []
        pids = ControlGroup(self._home.path / "monitor").direct_members() - {os.getpid()} - self._workers()
        return [(pid, resource) for pid in pids if (resource := self._owner(pid))]

    def _owner(self, pid: int) -> ResourceId | None:
        resource = self.tags.owner(pid) or marker_of(pid, RESOURCE_MARKER)
        return ResourceId(resource) if resource else None

    def _move(self, pid: int, resource: ResourceId) -> None:
        if (group := self.of(resource)) is not None:
            with contextlib.suppress(OSError):
                group.make()
                group.add(pid)

    def record_escaped(self, orphans: set[int]) -> None:
        """Record the adopted orphans that are outside these cgroups; see
        :mod:`clussvc.monitor.process.escaped_pids`.
        """
        if self._base is not None:
            self._escaped.record(pid for pid in orphans if f"/{self._base.path.name}/" not in cgroup_of(pid))

    def is_elsewhere(self, pid: int, resource: ResourceId) -> bool:
        """Return whether a process is in the cgroup of another resource of this monitor."""
        if self._base is None:
            return False
        _, here, below = cgroup_of(pid).partition(f"/{self._base.path.name}/resources/")
        return bool(here) and below.split("/")[0] != _name(resource)

    def resource_of(self, pid: int) -> ResourceId | None:
        """Return the resource of this monitor in whose cgroup a process is, or into which it will be sorted."""
        if self._base is None:
            return None
        _, here, below = cgroup_of(pid).partition(f"/{self._base.path.name}/")
        if below.startswith("resources/r-"):
            return ResourceId(unquote(below.split("/")[1].removeprefix("r-")))
        return self._owner(pid) if here and pid != os.getpid() else None

    def _sort_when_wanted(self) -> None:
        while True:
            self._wanted.wait()
            threading.Event().wait(SORT_AFTER_S)
            self._wanted.clear()
            with surviving():
                self.sort()

    def _read(self) -> list[str]:
        with contextlib.suppress(OSError):
            return [line for line in self._file.read_text().splitlines()[:FORMER_MAX] if "/clussvc-" in line]
        return []

    def _write(self, groups: list[ControlGroup]) -> None:
        """Write the list of cgroups. Raises OSError."""
        if not groups:
            self._file.unlink(missing_ok=True)
            return
        replace_file(self._file, "".join(f"{group.path}\n" for group in groups).encode())


def _in_monitors_unit(base: ControlGroup) -> list[ControlGroup]:
    """Return the namesake of a monitor's cgroup in the monitors' unit, if that unit is running."""
    unit = find_group(f"/system.slice/{MONITORS_UNIT_PREFIX}{base.path.parent.name}")
    return [ControlGroup(unit.path / base.path.name)] if unit is not None and unit.populated() else []


def _move_in(home: ControlGroup) -> bool:
    monitor = ControlGroup(home.path / "monitor")
    with contextlib.suppress(OSError):
        home.make()
        monitor.make()
    return monitor.add(os.getpid())


def _kill(group: ControlGroup) -> None:
    if group.populated() and group.kill():
        group.wait_empty(KILL_ROUND_MS)


def _name(resource: ResourceId) -> str:
    # The prefix avoids collisions with the kernel's own files.
    return f"r-{quote(resource, safe='')}"
