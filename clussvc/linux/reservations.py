"""Persistent reservations of a disk, as the kernel offers them (linux/pr.h): the disk itself keeps others from writing.

They are of the whole disk: the kernel offers none on partitions. A device mapper with several paths passes them to all
of its paths. The kernel is the registrant and remains it however often the device is opened.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import struct
from collections.abc import Callable
from typing import Final

from clussvc.linux import nvme, scsi
from clussvc.model.errors import ClusterError
from clussvc.ports import Registrants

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
CLEAR: Final = _iow(205, _RESERVATION.size)
IGNORE_KEY: Final = 1
WRITE_EXCLUSIVE_REG_ONLY: Final = 3
"""The kernel's number for what SCSI calls type 5."""
CONFLICTS: Final = (0x18, 0x118, 0x83, 0x4083)
"""SAM-5 status RESERVATION CONFLICT, the same with a mark that kernels from 6.1 to 6.3 add for themselves, and the same
of NVMe, with and without its mark that repeating is of no use."""
CHECK_CONDITIONS: Final = (0x2, 0x8000002)
"""SAM-5 status CHECK CONDITION, as newer and older kernels give it. What it is about they keep to themselves."""
ATTENTIONS_MAX: Final = 8
"""A SCSI disk has this many things to say at most before it does what it is asked for (unit attentions): that others
have changed registrations, that it was reset. After each it wants to be asked again."""
NOBODYS_KEY: Final = 1

SG_IO: Final = 0x2285
NVME_ID: Final = 0x4E40
NVME_IO: Final = 0xC0484E43
_FROM_DEVICE: Final = -3
_SENSE_BYTES: Final = 96
ASK_TIMEOUT_MS: Final = 5_000

Ioctl = Callable[[int, int, bytearray], int]
"""As ioctl(2): the argument may be changed, and what the call returns is returned."""


class ScsiCommand(ctypes.Structure):
    """struct sg_io_hdr of scsi/sg.h."""

    _fields_ = (
        ("interface", ctypes.c_int),
        ("direction", ctypes.c_int),
        ("command_bytes", ctypes.c_ubyte),
        ("sense_bytes", ctypes.c_ubyte),
        ("pieces", ctypes.c_ushort),
        ("data_bytes", ctypes.c_uint),
        ("data", ctypes.c_void_p),
        ("command", ctypes.c_void_p),
        ("sense", ctypes.c_void_p),
        ("timeout_ms", ctypes.c_uint),
        ("flags", ctypes.c_uint),
        ("pack", ctypes.c_int),
        ("user", ctypes.c_void_p),
        ("status", ctypes.c_ubyte),
        ("masked_status", ctypes.c_ubyte),
        ("message_status", ctypes.c_ubyte),
        ("sense_written", ctypes.c_ubyte),
        ("host_status", ctypes.c_ushort),
        ("driver_status", ctypes.c_ushort),
        ("residual", ctypes.c_int),
        ("duration", ctypes.c_uint),
        ("info", ctypes.c_uint),
    )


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
    """Those of one open disk. The methods are those of :class:`clussvc.ports.QuorumDevice`, and raise the same."""

    def __init__(
        self, file: int, name: str, lost: Callable[[OSError], ClusterError], ioctl: Ioctl | None = None
    ) -> None:
        """``name`` is what messages call the disk; ``lost`` says what a failed call means."""
        self._file = file
        self._name = name
        self._lost = lost
        self._ioctl = ioctl or _ioctl_status

    def are_known(self) -> bool:
        """Whether the disk has any. Raises ClusterError(``device-lost``).

        Asked by releasing under a key that nobody has registered: a device that knows reservations refuses that, or
        takes no notice; nobody's reservation ends with it. Linux' own target refuses it as it would refuse an unknown
        command, and so does a SCSI disk without reservations; those are asked who is registered.
        """
        try:
            question = _RESERVATION.pack(NOBODYS_KEY, WRITE_EXCLUSIVE_REG_ONLY, 0)
            status = self._ioctl(self._file, RELEASE, bytearray(question))
        except OSError as error:
            # Partitions answer EPERM or EINVAL, devices without reservations EOPNOTSUPP or ENOTTY.
            if error.errno in (errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL, errno.EPERM):
                return False
            raise self._lost(error) from error
        if status in (0, *CONFLICTS):
            return True
        try:
            self._scsi_registrants()
        except OSError:
            return False
        return True

    def register(self, key: int) -> None:
        """See QuorumDevice."""
        try:
            self._ask(REGISTER, _REGISTRATION.pack(0, key, IGNORE_KEY, 0), "register with")
        except ClusterError as error:
            if error.code != "reservation-conflict":
                raise
            # NVMe tells a first registration, which has no old key, from one that takes the place of another.
            self._ask(REGISTER, _REGISTRATION.pack(key, key, IGNORE_KEY, 0), "register with")

    def reserve(self, key: int) -> None:
        """See QuorumDevice."""
        self._ask(RESERVE, _RESERVATION.pack(key, WRITE_EXCLUSIVE_REG_ONLY, 0), "reserve")

    def preempt(self, key: int, victim: int) -> None:
        """What linux/pr.h calls the old key is that of whoever asks, and its new key is the victim's:
        so the drivers for SCSI and NVMe hand them on, whatever the kernel's documents say."""
        self._ask(PREEMPT, _PREEMPT.pack(key, victim, WRITE_EXCLUSIVE_REG_ONLY, 0), "take over")

    def release(self, key: int) -> None:
        """See QuorumDevice."""
        self._ask(RELEASE, _RESERVATION.pack(key, WRITE_EXCLUSIVE_REG_ONLY, 0), "release", harmless=True)

    def clear(self, key: int) -> None:
        """See QuorumDevice."""
        self._ask(CLEAR, _RESERVATION.pack(key, 0, 0), "clear the reservations of")

    def unregister(self, key: int) -> None:
        """See QuorumDevice."""
        keys = ctypes.create_string_buffer(nvme.no_key(), len(nvme.no_key()))
        try:
            self._nvme_said(nvme.RESERVATION_REGISTER, keys, nvme.UNREGISTER)
            return
        except OSError:
            pass  # It is no NVMe disk.
        self._ask(REGISTER, _REGISTRATION.pack(key, 0, IGNORE_KEY, 0), "leave", harmless=True)

    def resume(self, key: int) -> None:
        """Nothing to do, since the kernel was the registrant all the time."""

    def registrants(self) -> Registrants | None:
        """The kernel has no call for this, so the disk is asked itself, in the words of SCSI or of
        NVMe."""
        try:
            return self._scsi_registrants()
        except OSError:
            pass
        try:
            return self._nvme_registrants()
        except OSError:
            return None

    def _scsi_registrants(self) -> Registrants:
        generation, keys = scsi.keys_of(self._scsi_told(scsi.persistent_reserve_in(scsi.READ_KEYS)))
        holder = scsi.holder_of(self._scsi_told(scsi.persistent_reserve_in(scsi.READ_RESERVATION)))
        return Registrants(keys=keys, holder=holder, generation=generation)

    def _scsi_told(self, command: bytes) -> bytes:
        """Raises OSError when it is no SCSI disk, or does not answer the question."""
        answer = ctypes.create_string_buffer(scsi.PERSISTENT_RESERVE_IN_BYTES)
        sense = ctypes.create_string_buffer(_SENSE_BYTES)
        words = ctypes.create_string_buffer(command, len(command))
        asked = ScsiCommand(
            interface=ord("S"),
            direction=_FROM_DEVICE,
            command_bytes=len(command),
            sense_bytes=_SENSE_BYTES,
            data_bytes=len(answer),
            data=ctypes.addressof(answer),
            command=ctypes.addressof(words),
            sense=ctypes.addressof(sense),
            timeout_ms=ASK_TIMEOUT_MS,
        )
        for _ in range(ATTENTIONS_MAX + 1):
            argument = bytearray(asked)
            failed = self._ioctl(self._file, SG_IO, argument)
            said = ScsiCommand.from_buffer(argument)
            if not (failed or said.status or said.host_status):
                return answer.raw
            if said.status not in CHECK_CONDITIONS:
                break
        raise OSError(errno.EIO, f"status {said.status:#x}, host status {said.host_status:#x}")

    def _nvme_registrants(self) -> Registrants:
        for form in (nvme.EXTENDED, 0):
            answer = ctypes.create_string_buffer(scsi.PERSISTENT_RESERVE_IN_BYTES)
            # How many words of four bytes fit, less one.
            status = self._nvme_said(nvme.RESERVATION_REPORT, answer, len(answer) // 4 - 1, form)
            if not status:
                return nvme.registrants_of(answer.raw, extended=bool(form))
        raise OSError(errno.EIO, f"status {status:#x}")

    def _nvme_said(self, opcode: int, data: ctypes.Array[ctypes.c_char], *words: int) -> int:
        """The status that the disk answers with. Raises OSError when it is no NVMe disk."""
        asked = NvmeCommand(
            opcode=opcode,
            namespace=self._ioctl(self._file, NVME_ID, bytearray()),
            data=ctypes.addressof(data),
            data_bytes=len(data),
            timeout_ms=ASK_TIMEOUT_MS,
        )
        asked.words10[: len(words)] = words
        return self._ioctl(self._file, NVME_IO, bytearray(asked))

    def _ask(self, request: int, argument: bytes, what: str, *, harmless: bool = False) -> None:
        for _ in range(ATTENTIONS_MAX + 1):
            try:
                status = self._ioctl(self._file, request, bytearray(argument))
            except OSError as error:
                raise self._lost(error) from error
            if status not in CHECK_CONDITIONS:
                break
        if status in CONFLICTS:
            if harmless:
                return
            raise ClusterError("reservation-conflict", f"{self._name} refuses to let this node {what} it")
        if status:
            raise ClusterError("device-lost", f"{self._name} answers with status {status:#x} when asked to {what} it")


def _ioctl_status(file: int, request: int, argument: bytearray) -> int:
    """Zero, or the status that the device has answered with.

    fcntl.ioctl gives either the changed argument or the status, never both; a buffer that may be changed makes it the
    status.
    """
    if not argument:
        return int(fcntl.ioctl(file, request))
    return int(fcntl.ioctl(file, request, argument, True))
