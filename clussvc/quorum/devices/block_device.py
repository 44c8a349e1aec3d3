"""A block device of the kernel as a quorum disk, with its persistent reservations where it has them
(:mod:`clussvc.linux.reservations`).

The device is claimed (``O_EXCL``): while it is open, this machine mounts nothing of it, and what is mounted cannot be
opened.
"""

from __future__ import annotations

import errno
import os

from clussvc.linux.reservations import Ioctl, Reservations
from clussvc.model.errors import ClusterError
from clussvc.ports import Registrants
from clussvc.quorum.devices.facts import examine
from clussvc.quorum.devices.shared_file import SharedFile, lost


class BlockDevice(SharedFile):
    """See the module and :class:`clussvc.ports.QuorumDevice`."""

    def __init__(self, path: str, ioctl: Ioctl | None = None) -> None:
        """Raises ClusterError: ``device-lost``, ``device-unsuitable``."""
        try:
            super().__init__(path, os.O_EXCL)
        except ClusterError as error:
            if isinstance(error.__cause__, OSError) and error.__cause__.errno == errno.EBUSY:
                used_by = examine(path).used_by or "another program, or this node's cluster service, has it open"
                raise ClusterError(
                    "device-unsuitable",
                    f"{path} is in use on this node: {used_by}. End that use, or choose another disk",
                ) from error
            raise
        self._kernel = Reservations(self._file, f"quorum disk {path}", lambda error: lost(path, error), ioctl)
        try:
            self.reservations = self._kernel.are_known()
        except ClusterError:
            self.close()
            raise

    def register(self, key: int) -> None:
        """See QuorumDevice."""
        self._kernel.register(key)

    def reserve(self, key: int) -> None:
        """See QuorumDevice."""
        self._kernel.reserve(key)

    def preempt(self, key: int, victim: int) -> None:
        """See QuorumDevice."""
        self._kernel.preempt(key, victim)

    def release(self, key: int) -> None:
        """See QuorumDevice."""
        self._kernel.release(key)

    def clear(self, key: int) -> None:
        """See QuorumDevice."""
        self._kernel.clear(key)

    def unregister(self, key: int) -> None:
        """See QuorumDevice."""
        self._kernel.unregister(key)

    def resume(self, key: int) -> None:
        """See QuorumDevice; nothing to do, since the kernel was the registrant all the time."""

    def registrants(self) -> Registrants | None:
        """See QuorumDevice."""
        return self._kernel.registrants() if self.reservations else None
