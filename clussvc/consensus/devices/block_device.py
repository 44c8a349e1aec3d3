"""Quorum disk on a kernel block device, with SCSI or NVMe persistent reservations where the device supports them.

The device is opened exclusively (``O_EXCL``). It cannot be mounted on this machine while it is open, and cannot be
opened while it is mounted. See :mod:`clussvc.system.storage.reservations`.
"""

from __future__ import annotations

import errno
import os

from clussvc.consensus.devices.discovery import examine
from clussvc.consensus.devices.shared_file import SharedFile, device_error
from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import Registrants
from clussvc.system.storage.protocols.scsi_generic import Ioctl
from clussvc.system.storage.reservations import Reservations


class ExclusiveDevice(SharedFile):
    """A block device that is opened exclusively, without reservations."""

    def __init__(self, path: str) -> None:
        """Raises ClusterError: ``device-lost``, ``device-unsuitable``."""
        try:
            super().__init__(path, os.O_EXCL)
        except ClusterError as error:
            if isinstance(error.__cause__, OSError) and error.__cause__.errno == errno.EBUSY:
                used_by = examine(path).used_by or "another program or this node's cluster service has it open"
                raise ClusterError(
                    "device-unsuitable",
                    f"{path} is in use on this node: {used_by}. Free it, or choose another disk",
                ) from error
            raise


class BlockDevice(ExclusiveDevice):
    """A :class:`clussvc.model.ports.devices.QuorumDevice` on a block device."""

    def __init__(self, path: str, ioctl: Ioctl | None = None) -> None:
        """Raises ClusterError: ``device-lost``, ``device-unsuitable``."""
        super().__init__(path)
        self._kernel = Reservations(self._file, f"quorum disk {path}", lambda error: device_error(path, error), ioctl)
        try:
            self.reservations = self._kernel.are_supported()
        except ClusterError:
            self.close()
            raise

    def register(self, key: int) -> None:
        self._kernel.register(key)

    def reserve(self, key: int) -> None:
        self._kernel.reserve(key)

    def preempt(self, key: int, victim: int) -> None:
        self._kernel.preempt(key, victim)

    def release(self, key: int) -> None:
        self._kernel.release(key)

    def clear(self, key: int) -> None:
        self._kernel.clear(key)

    def unregister(self, key: int) -> None:
        self._kernel.unregister(key)

    def resume(self, key: int) -> None:
        """Do nothing: the kernel's registration survives reopening the device."""

    def registrants(self) -> Registrants | None:
        return self._kernel.registrants() if self.reservations else None
