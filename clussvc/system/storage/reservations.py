"""Persistent reservations through the kernel (linux/pr.h), with which a disk itself rejects other hosts' writes.

A reservation covers the whole disk; the kernel offers none on partitions. The kernel is the registrant, and remains
so however often the device is opened. For dm-multipath devices, see :mod:`clussvc.system.storage.multipath`.
"""

from __future__ import annotations

import ctypes
import errno
import struct
from collections.abc import Callable
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import Registrants
from clussvc.system.storage.protocols import nvme, scsi, scsi_generic
from clussvc.system.storage.protocols.scsi_generic import COMMAND_TIMEOUT_MS, Ioctl, ioctl_status
from clussvc.system.storage.retries import Retries

_REGISTRATION = struct.Struct("=QQII")
_RESERVATION = struct.Struct("=QII")
_PREEMPT = struct.Struct("=QQII")


def _iow(number: int, size: int) -> int:
    """_IOW('p', number, size) of asm-generic/ioctl.h."""
    return 1 << 30 | size << 16 | ord("p") << 8 | number


REGISTER: Final = _iow(200, _REGISTRATION.size)
RESERVE: Final = _iow(201, _RESERVATION.size)
RELEASE: Final = _iow(202, _RESERVATION.size)
PREEMPT: Final = _iow(203, _PREEMPT.size)
PREEMPT_ABORT: Final = _iow(204, _PREEMPT.size)
CLEAR: Final = _iow(205, _RESERVATION.size)
IGNORE_KEY: Final = 1
WRITE_EXCLUSIVE_REG_ONLY: Final = 3
"""The kernel's number for SCSI reservation type 5."""
CONFLICTS: Final = (0x18, 0x118, 0x83, 0x4083)
"""The SAM-5 status RESERVATION CONFLICT, the same with a flag that kernels 6.1 to 6.3 add, and the NVMe equivalent with
and without its do-not-retry flag.
"""
CHECK_CONDITIONS: Final = (0x2, 0x8000002)
"""The SAM-5 status CHECK CONDITION, as newer and older kernels return it. They do not return the sense data, and newer
ones also report a busy disk this way.
"""
RETRY_PATH_FAILURE: Final = 0xE0000
_NOT_OFFERED: Final = (errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL, errno.EPERM)
"""Partitions return EPERM or EINVAL, and devices that lack a call EOPNOTSUPP or ENOTTY."""
UNUSED_KEY: Final = 1

NVME_ID: Final = 0x4E40
NVME_IO: Final = 0xC0484E43


class NvmeCommand(ctypes.Structure):
    """struct nvme_passthru_cmd of linux/nvme_ioctl.h."""

    _fields_ = (
        ("opcode", ctypes.c_uint8),
        ("flags", ctypes.c_uint8),
        ("reserved", ctypes.c_uint16),
        ("namespace", ctypes.c_uint32),
        ("words2", ctypes.c_uint32 * 2),
        ("metadata", ctypes.c_uint64),
        ("data", ctypes.c_uint64),
        ("metadata_bytes", ctypes.c_uint32),
        ("data_bytes", ctypes.c_uint32),
        ("words10", ctypes.c_uint32 * 6),
        ("timeout_ms", ctypes.c_uint32),
        ("result", ctypes.c_uint32),
    )


class Reservations:
    """The reservations of one open disk. The methods behave and raise like those of
    :class:`clussvc.model.ports.devices.QuorumDevice`.
    """

    def __init__(
        self, file: int, name: str, lost: Callable[[OSError], ClusterError], ioctl: Ioctl | None = None
    ) -> None:
        """``name`` names the disk in messages. ``lost`` converts a failed call to a ClusterError."""
        self._file = file
        self._name = name
        self._lost = lost
        self._ioctl = ioctl or ioctl_status

    def are_supported(self) -> bool:
        """Return whether the disk supports reservations. Raises ClusterError(``device-lost``).

        The test is a release with an unregistered key. A device with reservation support refuses or ignores that, and
        no reservation is affected. Linux's own target rejects it like an unknown command, as does a SCSI disk without
        reservations; those are then queried for their registrants.
        """
        question = _RESERVATION.pack(UNUSED_KEY, WRITE_EXCLUSIVE_REG_ONLY, 0)
        status = self._try(RELEASE, question)
        if status is None:
            return False
        if status in (0, *CONFLICTS) or self.registrants() is not None:
            return True
        if not _may_be_unsupported(status):
            self._check(status, "examine")
        return False

    def register(self, key: int) -> None:
        try:
            self._request(REGISTER, _REGISTRATION.pack(0, key, IGNORE_KEY, 0), "register with")
        except ClusterError as error:
            if error.code != "reservation-conflict":
                raise
            # NVMe distinguishes a first registration, which has no old key, from one that replaces another.
            self._request(REGISTER, _REGISTRATION.pack(key, key, IGNORE_KEY, 0), "register with")

    def reserve(self, key: int) -> None:
        self._request(RESERVE, _RESERVATION.pack(key, WRITE_EXCLUSIVE_REG_ONLY, 0), "reserve")

    def preempt(self, key: int, victim: int) -> None:
        """Take over the victim's reservation, and cancel its outstanding commands if the disk can.

        The "old key" of linux/pr.h is the caller's and the "new key" is the victim's. The SCSI and NVMe drivers pass
        them on that way, whatever the kernel documentation says.
        """
        argument = _PREEMPT.pack(key, victim, WRITE_EXCLUSIVE_REG_ONLY, 0)
        status = None if scsi_generic.abort_may_hang(self._file) else self._try(PREEMPT_ABORT, argument)
        if status in CHECK_CONDITIONS:
            self.registrants()  # This waits for a disk that is only busy.
            status = self._try(PREEMPT_ABORT, argument)
        if status is None or _may_be_unsupported(status):
            self._request(PREEMPT, argument, "take over")
        else:
            self._check(status, "take over")

    def release(self, key: int) -> None:
        self._request(RELEASE, _RESERVATION.pack(key, WRITE_EXCLUSIVE_REG_ONLY, 0), "release", releasing=True)

    def clear(self, key: int) -> None:
        self._request(CLEAR, _RESERVATION.pack(key, 0, 0), "clear the reservations of")

    def unregister(self, key: int) -> None:
        keys = ctypes.create_string_buffer(nvme.no_key(), len(nvme.no_key()))
        try:
            self._nvme_command(nvme.RESERVATION_REGISTER, keys, nvme.UNREGISTER)
            return
        except OSError:
            pass  # Not an NVMe disk.
        self._request(REGISTER, _REGISTRATION.pack(key, 0, IGNORE_KEY, 0), "leave", releasing=True)

    def resume(self, key: int) -> None:
        """Do nothing, since the kernel has remained the registrant."""

    def registrants(self) -> Registrants | None:
        """Query the disk directly with SCSI or NVMe commands, since the kernel has no call for this.

        None means that the device has no such command. A disk that fails to answer causes an error instead.
        """
        for query in (self._scsi_registrants, self._nvme_registrants):
            try:
                return query()
            except OSError as error:
                if error.errno not in _NOT_OFFERED:
                    raise self._lost(error) from error
        return None

    def _scsi_registrants(self) -> Registrants:
        return scsi_generic.registrants(self._file, self._ioctl)

    def _nvme_registrants(self) -> Registrants:
        retries = Retries()
        while True:
            statuses = []
            for form in (nvme.EXTENDED, 0):
                answer = ctypes.create_string_buffer(scsi.PERSISTENT_RESERVE_IN_BYTES)
                # The buffer size in four-byte words, minus one.
                status = self._nvme_command(nvme.RESERVATION_REPORT, answer, len(answer) // 4 - 1, form)
                if not status:
                    return nvme.registrants_of(answer.raw, extended=bool(form))
                statuses.append(status)
            if not (any(map(_is_busy, statuses)) and retries.after_pause()):
                code = errno.EOPNOTSUPP if all(map(_may_be_unsupported, statuses)) else errno.EIO
                raise OSError(code, f"status {status:#x}")

    def _nvme_command(self, opcode: int, data: ctypes.Array[ctypes.c_char], *words: int) -> int:
        """Send an NVMe command and return its status. Raises OSError if this is not an NVMe disk."""
        header = NvmeCommand(
            opcode=opcode,
            namespace=self._ioctl(self._file, NVME_ID, bytearray()),
            data=ctypes.addressof(data),
            data_bytes=len(data),
            timeout_ms=COMMAND_TIMEOUT_MS,
        )
        header.words10[: len(words)] = words
        return self._ioctl(self._file, NVME_IO, bytearray(header))

    def _repeat(self, request: int, argument: bytes, retries: Retries, *, optional: bool = False) -> int:
        """Make a request until the disk no longer asks for a repetition, and return the status. Raises OSError.

        For an ``optional`` request, a lasting CHECK CONDITION is an expected answer, and is not waited out.
        """
        while True:
            status = self._ioctl(self._file, request, bytearray(argument))
            if status in CHECK_CONDITIONS:
                again = retries.at_once() or (not optional and retries.after_pause())
            else:
                again = _is_busy(status) and retries.after_pause()
            if not again:
                return status

    def _try(self, request: int, argument: bytes) -> int | None:
        """Return the status of a request that the disk may lack, or None if the kernel reports that it does."""
        try:
            return self._repeat(request, argument, Retries(), optional=True)
        except OSError as error:
            if error.errno in _NOT_OFFERED:
                return None
            raise self._lost(error) from error

    def _request(self, request: int, argument: bytes, what: str, *, releasing: bool = False) -> None:
        """Make a request. While ``releasing``, a conflict is harmless and a busy disk is not waited for."""
        try:
            status = self._repeat(request, argument, Retries(patient=not releasing))
        except OSError as error:
            raise self._lost(error) from error
        if not (releasing and status in CONFLICTS):
            self._check(status, what)

    def _check(self, status: int, what: str) -> None:
        if status in CONFLICTS:
            raise ClusterError("reservation-conflict", f"{self._name} refuses to let this node {what} it")
        if status:
            raise ClusterError("device-lost", f"{self._name} returned status {status:#x} when asked to {what} it")


def _is_busy(status: int) -> bool:
    """Return whether a status asks for a repetition. Older kernels return those of the disk and adapter unchanged."""
    return (
        status in (*scsi.TRY_AGAIN, RETRY_PATH_FAILURE)
        or status >> 16 in scsi_generic.HOST_TRY_AGAIN
        or status & ~nvme.RETRY_HINTS in nvme.TRY_AGAIN
    )


def _may_be_unsupported(status: int) -> bool:
    if status & nvme.STATUS_CODE == nvme.PATH_INACCESSIBLE:
        return False
    # Kernels add flags of their own above the status byte of a SCSI disk.
    return status & 0xFF == scsi.CHECK_CONDITION or status & nvme.STATUS_CODE in nvme.UNSUPPORTED
