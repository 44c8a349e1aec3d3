"""Limits on the memory and processor time of a set of processes, by the controllers of cgroup v2 or v1.

With v2, the limits go on the cgroup that tracks the processes anyway. A controller that is bound to a v1 hierarchy gets
a cgroup of its own there, below that of this process.
"""

from __future__ import annotations

import contextlib
import errno
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.system.files import read_or_empty
from clussvc.system.process.cgroups import SERVICE_LEAF, ControlGroup, group_of_process, own_group
from clussvc.system.storage.mounts import mounts

MEMORY: Final = "memory"
CPU: Final = "cpu"
CPU_PERIOD_US: Final = 100_000
MOVE_ROUNDS_MAX: Final = 5
V1_PREFIX_FILE: Final = "limit-groups"

_STOP_COMMANDS: Final = ".control"
"""The child of a delegated unit's cgroup in which systemd runs ExecStopPost."""
_JOIN: Final = 'while [ "$1" != -- ]; do echo $$ >"$1" || exit 126; shift; done; shift; exec "$@"'


class Limits:
    """The limits of one resource. ``unified`` is its v2 cgroup, ``top`` the service's, ``name`` that of its v1 ones."""

    def __init__(self, unified: Path | None, top: Path | None, name: str) -> None:
        self._unified, self._top, self._name = unified, top, name
        self._groups: dict[str, Path] = {}
        self._earlier_kills = 0
        self.reported_kills = 0
        """How many of ``memory_kills`` are in the event history."""

    def apply(self, memory_bytes: int, cpu_percent: int) -> None:
        """Set the limits; 0 is none. Raises ClusterError(``limit-not-enforced``)."""
        quota_us = CPU_PERIOD_US * cpu_percent // 100
        for controller, limit, write in ((MEMORY, memory_bytes, _limit_memory), (CPU, quota_us, _limit_cpu)):
            if not limit:
                continue
            try:
                group = self._groups[controller] = self._make_group(controller)
                write(group, limit)
            except OSError as error:
                raise ClusterError("limit-not-enforced", _not_enforced(controller, error_text(error))) from error
        self._earlier_kills += self.memory_kills()

    def _make_group(self, controller: str) -> Path:
        if (parent := own_v1_group(controller)) is not None:
            ControlGroup(parent / self._name).make()
            return parent / self._name
        if self._unified is None or self._top is None or controller not in _words(self._top / "cgroup.controllers"):
            raise ClusterError("limit-not-enforced", _not_enforced(controller, _NO_CONTROLLER))
        for ancestor in reversed(self._unified.parents):
            if ancestor.is_relative_to(self._top):
                _enable(ancestor, controller)
        ControlGroup(self._unified).make()
        return self._unified

    def command_prefix(self) -> tuple[str, ...]:
        """Return a command that enters the cgroups and executes its arguments. A later move would miss early forks."""
        files = sorted({str(group / "cgroup.procs") for group in self._groups.values()})
        # The shell runs as root with the program's environment. With -p, bash takes no functions or options from it.
        return ("/bin/sh", "-pc", _JOIN, "clussvc", *files, "--") if files else ()

    def memory_kills(self) -> int:
        """Return how many processes the kernel has killed for lack of memory since ``apply``."""
        for name in ("memory.events", "memory.oom_control") if MEMORY in self._groups else ():
            with contextlib.suppress(OSError):
                if count := re.search(r"^oom_kill (\d+)", (self._groups[MEMORY] / name).read_text(), re.MULTILINE):
                    return int(count[1]) - self._earlier_kills
        return 0

    def remove(self) -> None:
        """Remove the v1 cgroups, once they are empty."""
        for group in self._groups.values():
            if group != self._unified:
                ControlGroup(group).remove()


_NO_CONTROLLER: Final = "the cluster service has no such cgroup controller; run it from its systemd unit, as root"


def limit_problem(controller: str) -> str:
    """Return why this node cannot enforce a limit, or "". It changes nothing."""
    if (group := own_v1_group(controller)) is not None:
        return "" if os.access(group, os.W_OK) else _not_enforced(controller, f"{group} cannot be written")
    try:
        available = _words(own_group().path / "cgroup.controllers")
    except ClusterError as error:
        return _not_enforced(controller, error.message)
    return "" if controller in available else _not_enforced(controller, _NO_CONTROLLER)


def remove_v1_groups(prefix_file: Path) -> None:
    """Remove the empty v1 cgroups that a crashed monitor has left, whose names begin with the text in this file."""
    for prefix in _words(prefix_file):
        for parent in filter(None, map(own_v1_group, (MEMORY, CPU))):
            for group in parent.glob(f"clussvc-{prefix}-*"):
                ControlGroup(group).remove()


def withdraw_controllers() -> None:
    """As a stop command of the service's unit, stop passing controllers on. Anywhere else, do nothing.

    If a process is left in the unit, systemd keeps its cgroup and starts the next service directly in it. The kernel
    refuses that while the cgroup passes a controller on, so the node could not start again.
    """
    own = group_of_process(os.getpid())
    if own is None or own.path.name != _STOP_COMMANDS or not (own.path.parent / SERVICE_LEAF).is_dir():
        return
    for directory, _, _ in os.walk(own.path.parent, topdown=False):
        control = Path(directory, "cgroup.subtree_control")
        for controller in _words(control):
            with contextlib.suppress(OSError):
                control.write_text(f"-{controller}")


def _not_enforced(controller: str, reason: str) -> str:
    return f"the {controller} limit cannot be enforced: {reason}"


def _limit_memory(group: Path, limit_bytes: int) -> None:
    """Limit the memory. Swap is ruled out, since the program would otherwise crawl on instead of being killed."""
    if (group / "memory.limit_in_bytes").exists():
        swap = group / "memory.memsw.limit_in_bytes"
        if swap.exists():
            swap.write_text("-1")  # It must never be below the other limit.
        (group / "memory.limit_in_bytes").write_text(str(limit_bytes))
        swap_bytes = limit_bytes
    else:
        (group / "memory.max").write_text(str(limit_bytes))
        swap, swap_bytes = group / "memory.swap.max", 0
    if swap.exists():
        swap.write_text(str(swap_bytes))


def _limit_cpu(group: Path, quota_us: int) -> None:
    if (group / "cpu.cfs_quota_us").exists():
        (group / "cpu.cfs_period_us").write_text(str(CPU_PERIOD_US))
        (group / "cpu.cfs_quota_us").write_text(str(quota_us))
    else:
        (group / "cpu.max").write_text(f"{quota_us} {CPU_PERIOD_US}")


def _enable(group: Path, controller: str) -> None:
    """Pass a v2 controller on to the children of a cgroup, which must then have no processes of its own."""
    control = group / "cgroup.subtree_control"
    if controller in _words(control):
        return
    # A scope is a login session, whose other processes are not the cluster's.
    is_ours = (group / "cgroup.type").exists() and group.suffix != ".scope"
    for _ in range(MOVE_ROUNDS_MAX):
        pids = ControlGroup(group).direct_members() if (group / "cgroup.type").exists() else set()
        if not pids:
            control.write_text(f"+{controller}")
            return
        if not is_ours:
            break
        leaf = ControlGroup(group / SERVICE_LEAF)
        leaf.make()
        for pid in pids:
            leaf.add(pid)
    raise OSError(errno.EBUSY, "other processes share the service's cgroup; run it from its systemd unit", str(group))


def _words(path: Path) -> list[str]:
    return read_or_empty(path).split()


def own_v1_group(controller: str) -> Path | None:
    """Return this process's cgroup in the v1 hierarchy of a controller; None if that is not mounted."""
    with contextlib.suppress(OSError):
        return next((path for path in _v1_paths(controller) if path.is_dir()), None)
    return None


def _v1_paths(controller: str) -> Iterator[Path]:
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if controller not in controllers.split(","):
            continue
        for mount in mounts():
            if mount.kind == "cgroup" and controller in mount.options and Path(path).is_relative_to(mount.root):
                yield Path(mount.point) / Path(path).relative_to(mount.root)
