"""SCSI commands and the parsing of their replies (SPC-4, SBC-3), independent of the transport.

This module is pure. Other modules send the commands over the network or through the kernel.
"""

from __future__ import annotations

import re
import struct
from dataclasses import dataclass
from typing import Final

GOOD: Final = 0x00
CHECK_CONDITION: Final = 0x02
BUSY: Final = 0x08
CONFLICT: Final = 0x18
"""RESERVATION CONFLICT."""
TASK_SET_FULL: Final = 0x28
ACA_ACTIVE: Final = 0x30
TASK_ABORTED: Final = 0x40
TRY_AGAIN: Final = (BUSY, TASK_SET_FULL, ACA_ACTIVE, TASK_ABORTED)
"""The statuses after which a command should be repeated a little later."""

NOT_READY: Final = 0x2
ILLEGAL_REQUEST: Final = 0x5
UNIT_ATTENTION: Final = 0x6
ABORTED_COMMAND: Final = 0xB
"""Sense keys: not ready, unsupported request, a pending notification, and an aborted command."""

REGISTER: Final = 0
RESERVE: Final = 1
RELEASE: Final = 2
CLEAR: Final = 3
PREEMPT: Final = 4
PREEMPT_AND_ABORT: Final = 5
"""Also cancels the commands that the disk has already accepted from the victim. Some targets, such as tgt, lack it."""
REGISTER_AND_IGNORE: Final = 6
READ_KEYS: Final = 0
READ_RESERVATION: Final = 1
WRITE_EXCLUSIVE_REGISTRANTS: Final = 5
"""Anyone may read; only registrants may write."""

CACHING_PAGE: Final = 0x08
PERSISTENT_RESERVE_IN_BYTES: Final = 8_192
"""Room for the keys of a thousand registrants. A quorum disk has at most 127."""
MODE_SENSE_BYTES: Final = 192
CAPACITY_BYTES: Final = 32

_READY_SOON: Final = (0x0401, 0x0407, 0x040A)
"""Becoming ready, an operation in progress, and a change of the path's access state (ALUA)."""
_RESERVE_OUT = struct.Struct(">QQIBBH")
_SENSE = re.compile(r"SENSE KEY:.*?\((?P<key>\d+)\) ASCQ:.*?\(0x(?P<ascq>[0-9a-fA-F]+)\)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Sense:
    """The sense data of a CHECK CONDITION."""

    key: int
    ascq: int
    """Additional sense code and qualifier, such as 0x2000 for an unknown command."""

    @property
    def is_retryable(self) -> bool:
        """True if the same command may succeed when repeated."""
        return self.key in (UNIT_ATTENTION, ABORTED_COMMAND) or (self.key == NOT_READY and self.ascq in _READY_SOON)


@dataclass(frozen=True, slots=True, kw_only=True)
class Caching:
    """The write caching behaviour of a disk."""

    fua: bool
    """The disk honours force unit access on single writes (DPOFUA)."""
    volatile: bool
    """The disk has a volatile write cache (WCE)."""


def sense_of(text: str) -> Sense | None:
    """Parse the sense data in an error text of libiscsi; None if it has none."""
    found = _SENSE.search(text)
    return Sense(key=int(found["key"]), ascq=int(found["ascq"], 16)) if found else None


def parse_sense(sense: bytes) -> Sense:
    """Parse raw sense data, which have the descriptor or the fixed format."""
    key_at, code_at = (1, 2) if sense[0] & 0x7E == 0x72 else (2, 12)
    return Sense(key=sense[key_at] & 0x0F, ascq=int.from_bytes(sense[code_at : code_at + 2]))


# --- Commands ---------------------------------------------------------------------------------------------------------


def read_capacity() -> bytes:
    """READ CAPACITY (16)."""
    return struct.pack(">BBQIBB", 0x9E, 0x10, 0, CAPACITY_BYTES, 0, 0)


def mode_sense(page: int) -> bytes:
    """MODE SENSE (6), without block descriptors."""
    return struct.pack(">BBBBBB", 0x1A, 0x08, page, 0, MODE_SENSE_BYTES, 0)


def read(block: int, blocks: int) -> bytes:
    """READ (16)."""
    return struct.pack(">BBQIBB", 0x88, 0, block, blocks, 0, 0)


def write(block: int, blocks: int, *, fua: bool) -> bytes:
    """WRITE (16). With ``fua``, the data is on the medium when the command completes."""
    return struct.pack(">BBQIBB", 0x8A, 0x08 if fua else 0, block, blocks, 0, 0)


def synchronize_cache(*, short: bool = False) -> bytes:
    """SYNCHRONIZE CACHE (16) for the whole disk, or its older 10-byte form with ``short``."""
    if short:
        return struct.pack(">BBIBHB", 0x35, 0, 0, 0, 0, 0)
    return struct.pack(">BBQIBB", 0x91, 0, 0, 0, 0, 0)


def persistent_reserve_in(action: int) -> bytes:
    """PERSISTENT RESERVE IN, which reads the registrants or the reservation holder."""
    return struct.pack(">BBBBBBBHB", 0x5E, action, 0, 0, 0, 0, 0, PERSISTENT_RESERVE_IN_BYTES, 0)


def persistent_reserve_out(action: int) -> bytes:
    """PERSISTENT RESERVE OUT. Its data comes from :func:`reserve_parameters`."""
    return struct.pack(">BBBBBIB", 0x5F, action, WRITE_EXCLUSIVE_REGISTRANTS, 0, 0, _RESERVE_OUT.size, 0)


def reserve_parameters(key: int, other: int, *, persistent: bool) -> bytes:
    """Encode the caller's key, the new or the victim's key, and whether registrations survive a power failure
    (APTPL).
    """
    return _RESERVE_OUT.pack(key, other, 0, int(persistent), 0, 0)


# --- Replies ----------------------------------------------------------------------------------------------------------


def capacity_of(answer: bytes) -> tuple[int, int]:
    """Return the block size in bytes and the number of blocks."""
    last, size = struct.unpack_from(">QI", answer)
    return size, last + 1


def caching_of(answer: bytes) -> Caching | None:
    """Parse the caching mode page; None if the reply is not understood."""
    if len(answer) < 4:
        return None
    at = 4 + answer[3]
    if len(answer) < at + 3 or answer[at] & 0x3F != CACHING_PAGE:
        return None
    return Caching(fua=bool(answer[2] & 0x10), volatile=bool(answer[at + 2] & 0x04))


def keys_of(answer: bytes) -> tuple[int, tuple[int, ...]]:
    """Parse READ KEYS into the generation, which every change increments, and the keys of all registrants."""
    generation, length = struct.unpack_from(">II", answer)
    count = min(length, len(answer) - 8) // 8
    return generation, struct.unpack_from(f">{count}Q", answer, 8)


def holder_of(answer: bytes) -> int:
    """Parse READ RESERVATION into the holder's key, or 0 if there is none."""
    _, length = struct.unpack_from(">II", answer)
    return int(struct.unpack_from(">Q", answer, 8)[0]) if length >= 16 else 0
