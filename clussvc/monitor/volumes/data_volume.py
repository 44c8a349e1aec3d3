"""The volume of a replica's data: it must be there at the start, stay in place, and not fill up with kept data.

The node records the mount point in its own directory, because a mark beside the data would disappear with them. There
is one record for each data directory.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from clussvc.model.errors import error_text
from clussvc.model.messages import encodable
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import command
from clussvc.model.user_input.phrases import abbreviated
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.monitor.volumes.required_mounts import await_volume
from clussvc.plugin.replication.kept_data import KeptData, has_lost_commits
from clussvc.plugin.replication.rebuild_mark import rebuild_mark
from clussvc.plugin.replication.replica_type import RebuildableType
from clussvc.plugin.types.base import update_warning, values_of
from clussvc.state.replication.takeover import KEPT_DATA
from clussvc.system.files import replace_file
from clussvc.system.guarded import GuardedPath
from clussvc.system.storage.mounts import mount_over

WATCH_INTERVAL_S: Final = 2.0
MEASURE_INTERVAL_S: Final = 600.0
"""Measuring kept data reads all their directories. A new or deleted set is measured at once."""
KEPT_SETS_MAX: Final = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Volume:
    """Where a replica has its data."""

    resource: str
    """The id that all instances share. A later resource with the same directory starts afresh."""
    point: str
    source: str


def data_volume(slot: ResourceSlot) -> DataVolume | None:
    """Return the volume of a replica whose type names its data directory."""
    replica = slot.instance
    if not slot.spec.copies or not isinstance(replica, RebuildableType):
        return None
    try:
        directory = GuardedPath(replica.data_directory(values_of(replica.resource)))
    except Exception:  # noqa: BLE001 -- the method is optional, and its errors concern only a rebuild
        return None
    return DataVolume(slot, replica, directory)


def kept_data_problem(kept: Sequence[KeptData], free_bytes: int) -> str:
    """Describe kept data that the primary lacks, that accumulate, or that are over half as large as the free space."""
    if labels := [data.label for data in kept if has_lost_commits(data.label)]:
        return f"the kept data {abbreviated(labels, KEPT_SETS_MAX)} may have commits that the primary lacks"
    size_bytes = sum(data.size_bytes for data in kept)
    if len(kept) <= KEPT_SETS_MAX and 2 * size_bytes <= free_bytes:
        return ""
    sets = "one set of kept data takes" if len(kept) == 1 else f"{len(kept)} sets of kept data take"
    return f"{sets} {size_bytes >> 20:,} MiB of disk space"


class DataVolume:
    """The volume during one run of a replica."""

    def __init__(self, slot: ResourceSlot, replica: RebuildableType, directory: GuardedPath) -> None:
        self._slot = slot
        self._handle = slot.handle
        self._replica = replica
        self._directory = directory
        self._run_number = slot.handle.run_number
        self._group = slot.spec.group_name.removesuffix(f"#{slot.spec.instance}")
        name = hashlib.sha256(os.fsencode(directory)).hexdigest()[:16]
        self._record = slot.handle.run_folder.parent / f"{name}.volume"
        self._kept: Sequence[KeptData] = ()
        self._neighbours: set[str] = set()
        self._measure_at_s = 0.0

    def await_mount(self) -> None:
        """Wait while a start would rebuild the data below another mount point than the recorded one."""
        recorded = self._recorded()
        if recorded is None:
            return
        rebuild = command("replica", "rebuild", self._group, self._handle.node_name)
        remedy = f"Restore that mount, or copy the data anew: {rebuild}"
        await_volume(self._handle, lambda: self._problem(recorded), remedy)
        present = self._present()
        # The name of a device may change at a reboot.
        if present.point != recorded.point or (present.source != recorded.source and not self._has_data()):
            self._handle.report_event(
                f"{self._directory} was on {recorded.source} at {recorded.point}, and is now on {present.source} at"
                f" {present.point}"
            )

    def watch(self) -> None:
        """Record the volume of the started replica, and watch it until the run ends."""
        present = self._present()
        try:
            if present != self._recorded():
                replace_file(self._record, msgspec.json.encode(present, enc_hook=encodable), mode=0o600, durable=True)
            rebuild_mark(self._directory).unlink(missing_ok=True)
        except OSError as error:
            self._handle.log_warning(f"the volume of its data was not recorded: {error_text(error)}")
        path = os.path.realpath(self._directory)
        threading.Thread(target=self._run, args=(path, _mount_id(path)), name="data volume", daemon=True).start()

    def _present(self) -> Volume:
        mount = mount_over(str(self._directory))
        resource = self._slot.spec.resource.removesuffix(f"#{self._slot.spec.instance}")
        return Volume(resource=resource, point=mount.point if mount else "/", source=mount.source if mount else "")

    def _recorded(self) -> Volume | None:
        try:
            recorded = msgspec.json.decode(self._record.read_bytes(), type=Volume)
        except FileNotFoundError, msgspec.DecodeError:
            return None
        return recorded if recorded.resource == self._present().resource else None

    def _has_data(self) -> bool:
        return self._directory.is_dir() and any(path.name != "lost+found" for path in self._directory.iterdir())

    def _problem(self, recorded: Volume) -> str:
        point = self._present().point
        if point == recorded.point or self._has_data() or rebuild_mark(self._directory).exists():
            return ""
        return f"{self._directory} had its data on the mount {recorded.point}, but is now empty and on {point}"

    def _run(self, path: str, mount_id: int | None) -> None:
        while True:
            time.sleep(WATCH_INTERVAL_S)
            is_active = self._slot.state in (ResourceState.ONLINE_PENDING, ResourceState.ONLINE)
            if not is_active or self._handle.run_number != self._run_number:
                return
            if self._handle.suspended:
                continue
            with contextlib.suppress(Exception):  # The health check reports data that cannot be read.
                if _mount_id(path) != mount_id:
                    self._handle.failed(f"the volume of {path} was unmounted, or covered by another mount")
                    return
                self._check_kept_data()

    def _check_kept_data(self) -> None:
        parent = self._directory.parent
        neighbours = {path.name for path in parent.iterdir()}
        if neighbours != self._neighbours or time.monotonic() >= self._measure_at_s:
            self._neighbours = neighbours
            self._measure_at_s = time.monotonic() + MEASURE_INTERVAL_S
            self._kept = self._replica.kept_data(values_of(self._replica.resource))
        problem = kept_data_problem(self._kept, parent.free_bytes()) if self._kept else ""
        remedy = f"Discard what you no longer need; see: {command('replica', 'kept', self._group)}"
        update_warning(self._replica.resource, KEPT_DATA, problem and f"{problem}. {remedy}")


def _mount_id(path: str) -> int | None:
    mount = mount_over(path)
    return mount.number if mount else None
