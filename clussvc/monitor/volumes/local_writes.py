"""Notices the programs that write data to their node's own disks, which the next owner of their group would lack.

A visit reads how many bytes the program's processes have written to any disk. Only if that has grown, it examines their
open files, and searches the program's directories for files that its user has changed since the last visit. The cluster
decides which of the reported directories are a problem (:mod:`clussvc.state.paths.local_data`).
"""

from __future__ import annotations

import contextlib
import os
import posixpath
import threading
import time
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.local_writes import WritesLocally
from clussvc.model.ids import ResourceId
from clussvc.model.resources.claims import normal_path
from clussvc.model.resources.data.local_writes import LOCAL_WRITES, LOCAL_WRITES_LEVEL
from clussvc.model.states import ResourceState
from clussvc.monitor.resource_slot import ResourceSlot, WritesFiles
from clussvc.monitor.volumes.data_paths import may_be_data, may_hold_data, summarized
from clussvc.state.paths.known_paths import is_inside, is_within
from clussvc.system.guarded import GuardedPath
from clussvc.system.process import written_files
from clussvc.system.process.procfs import age_s
from clussvc.system.process.written_files import LOCAL_FILE_SYSTEMS, MountTable, ProgramFiles
from clussvc.system.storage.mounts import mounts

PAUSE_MIN_S: Final = 1.0
PAUSE_MAX_S: Final = 60.0
"""The pause between two visits to a program doubles up to this."""
VISITS_MAX: Final = 4
"""How many programs one call visits. With many programs, each is visited less often."""
PROCESSES_MAX: Final = 64
BLOCK_BYTES: Final = 512
"""A process that changes a file writes at least this much."""
CLOCK_TICK_S: Final = 0.02
"""The times of files come from a coarse clock."""


@dataclass(slots=True)
class _Watch:
    """What is known about one run of a resource."""

    run_number: int
    due_s: float
    pause_s: float = PAUSE_MIN_S
    visited_at_s: float | None = None
    """On the wall clock, like the times of files."""
    written_bytes: dict[int, int] = field(default_factory=dict)
    directories: tuple[str, ...] = ()


class LocalWrites:
    """Watches the programs of one monitor. Thread-safe."""

    def __init__(self) -> None:
        self._watches: dict[ResourceId, _Watch] = {}
        self._lock = threading.Lock()
        self._searchable = {(mount.device, mount.point) for mount in mounts() if mount.kind in LOCAL_FILE_SYSTEMS}
        """A later mount may belong to a resource, and a search must not keep it from being unmounted."""

    def forget(self, resource: ResourceId) -> None:
        """Release the memory for a closed resource."""
        self._watches.pop(resource, None)

    def visit_due(self, slots: Sequence[ResourceSlot], now_s: float) -> None:
        """Visit the programs that have waited longest, unless an earlier call is still running."""
        if not self._lock.acquire(blocking=False):
            return
        try:
            watches = ((self._watch_of(slot, now_s), slot) for slot in slots if slot.state is ResourceState.ONLINE)
            due = [(watch, slot) for watch, slot in watches if watch.due_s <= now_s]
            due.sort(key=lambda pair: pair[0].due_s)
            for watch, slot in due[:VISITS_MAX]:
                watch.due_s = now_s + watch.pause_s
                watch.pause_s = min(2 * watch.pause_s, PAUSE_MAX_S)
                with contextlib.suppress(OSError, ClusterError):  # The next visit tries again.
                    self._visit(slot, watch, slots)
        finally:
            self._lock.release()

    def _watch_of(self, slot: ResourceSlot, now_s: float) -> _Watch:
        watch = self._watches.get(slot.spec.resource)
        if watch is None or watch.run_number != slot.handle.run_number:
            can_move = _as_writer(slot.instance) is not None and not slot.spec.instance
            watch = _Watch(run_number=slot.handle.run_number, due_s=now_s if can_move else float("inf"))
            self._watches[slot.spec.resource] = watch
        return watch

    def _visit(self, slot: ResourceSlot, watch: _Watch, slots: Sequence[ResourceSlot]) -> None:
        instance = _as_writer(slot.instance)
        if slot.spec.level < LOCAL_WRITES_LEVEL or slot.handle.suspended or instance is None:
            return
        program, visited_at_s = instance.program_files(), time.time()
        pids = list(islice(slot.handle.living_pids() if program.pids is None else program.pids, PROCESSES_MAX))
        new_bytes = _count_new_bytes(watch, pids)
        if new_bytes != 0:
            since_s = watch.visited_at_s or visited_at_s - max(map(age_s, pids), default=0)
            files = self._written(slot, program, pids, since_s, new_bytes, slots)
            watch.directories = summarized((*watch.directories, *map(posixpath.dirname, files)))
        watch.visited_at_s = visited_at_s - CLOCK_TICK_S
        # The note is repeated, because a change of its text may have been put off.
        if watch.directories and slot.state is ResourceState.ONLINE and watch.run_number == slot.handle.run_number:
            note = WritesLocally(node=slot.spec.node_name, directories=watch.directories)
            slot.handle.raise_warning(LOCAL_WRITES, note)

    def _written(
        self,
        slot: ResourceSlot,
        program: ProgramFiles,
        pids: Sequence[int],
        since_s: float,
        new_bytes: int | None,
        slots: Sequence[ResourceSlot],
    ) -> list[str]:
        """Return the local files with data that the program has changed since then."""
        table = MountTable(mounts())
        checkpoints = (checkpoint.path for checkpoint in slot.spec.checkpoints)
        provided = {*_disks(slot, slots, table), *checkpoints, *program.declared}

        def is_wanted(file: str) -> bool:
            return may_be_data(file) and not is_within(file, provided)

        def may_enter(directory: str) -> bool:
            mount = table.holder(directory)
            is_searchable = mount is not None and (mount.device, mount.point) in self._searchable
            return is_searchable and may_hold_data(directory) and not is_within(directory, provided)

        owners = {owner for owner in map(written_files.file_owner, pids) if owner is not None}
        directories = _directories(program, pids)
        changed = written_files.changed_below(directories, table, owners=owners, since_s=since_s, may_enter=may_enter)
        if new_bytes is not None and len(changed) * BLOCK_BYTES > new_bytes:
            changed = []  # Another process of that user has written them, such as the installation of a release.
        return [*written_files.open_for_writing(pids, table, since_s, is_wanted), *filter(is_wanted, changed)]


def _as_writer(instance: object) -> WritesFiles | None:
    return instance if isinstance(instance, WritesFiles) else None


def _count_new_bytes(watch: _Watch, pids: Sequence[int]) -> int | None:
    """Return how much the processes have written since the last visit; None if the kernel does not count that."""
    counts = {pid: written_files.written_bytes(pid) for pid in pids}
    former = watch.written_bytes
    watch.written_bytes = {pid: count for pid, count in counts.items() if count is not None}
    if pids and not os.path.exists("/proc/self/io"):
        return None
    return sum(max(count - former.get(pid, 0), 0) for pid, count in watch.written_bytes.items())


def _disks(slot: ResourceSlot, slots: Iterable[ResourceSlot], table: MountTable) -> set[str]:
    """Return the mount points of the resource's disks, and of all others in this monitor."""
    points = {normal_path(point) for point in slot.handle.mount_points}
    for point in points - table.by_point.keys():
        with contextlib.suppress(OSError):
            points.add(str(GuardedPath(point).checked_target()))
    others = (str(other.spec.private.get("MountPoint", "")) for other in slots)
    return points.union(normal_path(point) for point in others if point.startswith("/"))


def _directories(program: ProgramFiles, pids: Collection[int]) -> list[str]:
    """Return the directories to search. One above a working directory may have other releases of the program."""
    working = sorted({written_files.working_directory(pid) for pid in pids} - {"", "/"})
    named = (normal_path(directory) for directory in program.directories)
    return [*working, *(path for path in named if path != "/" and not any(is_inside(own, path) for own in working))]
