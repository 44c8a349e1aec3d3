"""The multipath devices below a Physical Disk: their reservations, their queues, and the warning about lost paths.

The undo record lists each reserved map under ``multipath``, by its UUID and by the device through which it is used.
The volumes of a volume group share their disks, so they share one key, and the last of them releases the reservations.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import functools
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.base import Resource
from clussvc.system.storage.multipath import maps, registration
from clussvc.system.storage.multipath.gate import PathGate, path_problem, remove_gate
from clussvc.system.storage.multipath.keeper import PathKeeper
from clussvc.system.storage.multipath.maps import MultipathMap
from clussvc.system.storage.multipath.paths import paths_of, read_registrants
from clussvc.system.storage.multipath.queueing import QueueGuard

PATHS_WARNING: Final = "disk-paths"
RELEASE_STEP_S: Final = 1.0
"""The time limit for each step of releasing a reservation, unless the release as a whole has a shorter one."""


class MultipathDisks:
    """The threads that look after the maps of one resource while it is online."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._watched: list[MultipathMap] = []
        self._workers: list[PathKeeper | QueueGuard] = []
        self._is_stopped = False
        self.is_terminating = False
        """Set when the resource is terminated, so that requests no longer wait for a path."""

    def reserve(
        self, devices: Sequence[str], key: int, record_step: Callable[..., None], locks: contextlib.ExitStack
    ) -> bool:
        """Reserve the maps that these devices have to themselves. Returns whether all devices are now reserved.

        Until ``locks`` is closed, no other resource releases them.
        Raises ClusterError: ``owned-elsewhere``, ``no-disk``.
        """
        reserved: list[dict[str, str]] = []
        for device in sorted(devices):
            if (disk := maps.whole_map(device)) is None or not disk.is_scsi():
                continue
            if (gate := PathGate(disk)).has_own_key():
                self._resource.log_information(f"multipathd has a reservation_key for {disk.name}, so it is left alone")
                continue
            entry = {"uuid": disk.uuid, "device": device}
            try:
                self._resource.wait_until(functools.partial(_lock, disk, locks), retry_on=())
                record_step(multipath=[*reserved, entry], key=key)
                if self._take(gate, key):
                    reserved.append(entry)
            except OSError as error:
                text = f"the multipath device {disk.name} cannot be reserved: {error.strerror}"
                raise ClusterError("no-disk", f"{text}. Check that multipathd is running", retryable=True) from error
            record_step(multipath=list(reserved))
        return len(reserved) == len(devices)

    def _take(self, gate: PathGate, key: int) -> bool:
        gate.install()
        registered = registration.take_over(paths_of(gate.disk), gate.disk.stable_name, key)
        if not registered:
            remove_gate(gate.disk.uuid, RELEASE_STEP_S)
            return False
        self._start(PathKeeper(gate, key, registered, self._resource.log_information))
        return True

    def watch(self, device: str) -> None:
        """Begin to watch the maps below this device."""
        self._watched = maps.maps_under(device)
        self._start(QueueGuard(self._watched, lambda: self.is_terminating or self._resource.lease_overdue_ms > 0))

    def _start(self, worker: PathKeeper | QueueGuard) -> None:
        self._workers.append(worker)
        if not self._is_stopped:  # The resource may have been terminated during its start.
            worker.start()

    def update_warning(self) -> None:
        """Raise or clear the warning about lost paths."""
        if text := ". ".join(filter(None, map(path_problem, self._watched))):
            self._resource.raise_warning(PATHS_WARNING, text)
        elif self._watched:
            self._resource.clear_warning(PATHS_WARNING)

    def stop(self) -> None:
        """End the threads, once the disk is unmounted."""
        self._is_stopped = True
        for worker in self._workers:
            worker.stop()


def _lock(disk: MultipathMap, until: contextlib.ExitStack) -> bool:
    """Try to lock a map against the other resources of this node, which may be starting or stopping."""
    file = os.open(disk.directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)  # unguarded: a directory of sysfs
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(file)
        return False
    until.callback(os.close, file)
    return True


def lost_reservation(record: Mapping[str, Any], *, alone: bool = False) -> str:
    """Return the name of a map whose reservation this node no longer holds, or "". Raises OSError.

    With ``alone``, the registration of another node, which is about to take over, counts as a loss too.
    """
    for entry in record.get("multipath", ()):
        if (disk := maps.map_with_uuid(entry["uuid"])) is None:
            raise OSError(errno.ENODEV, "its multipath device has been removed")
        known = read_registrants(paths_of(disk))
        if known.holder != record["key"] or (alone and known.all != {record["key"]}):
            return disk.name
    return ""


def release(record: Mapping[str, Any], limit_s: float | None) -> None:
    """Release the reservations, unless another volume of the same volume group uses the disks or is about to."""
    step_s = RELEASE_STEP_S if limit_s is None else min(RELEASE_STEP_S, limit_s / 4)
    for entry in record.get("multipath", ()):
        with contextlib.ExitStack() as locked, contextlib.suppress(OSError):
            if disk := maps.map_with_uuid(entry["uuid"]):
                if record.get("volume") and (not _lock(disk, locked) or maps.has_holders(entry["device"])):
                    continue
                registration.release(paths_of(disk), record["key"], step_s)
            remove_gate(entry["uuid"], step_s)
