"""What is said to NVMe disks about reservations, and how their answers are read (NVM Express base specification).

Values only, as in ``scsi``. Linux offers no call that ends a registration: its own "register nothing" leaves one behind
with the key 0. So that is said to the disk itself, like the question who is registered.

A host whose identifier has 128 bits, as all have over a fabric, gets the extended form of the report; others the short
one.
"""

from __future__ import annotations

import struct
from typing import Final

from clussvc.ports import Registrants

RESERVATION_REGISTER: Final = 0x0D
RESERVATION_REPORT: Final = 0x0E
EXTENDED: Final = 1
"""Wanted of a report: identifiers of 128 bits."""
UNREGISTER: Final = 1 | 1 << 3
"""The action, whatever the present key is."""

_HEAD = struct.Struct("<IBH")
"""Generation, type of the reservation, number of registrants."""
_SHORT = struct.Struct("<HB5xQQ")
"""Controller, whether it holds the reservation, host, key."""
_LONG = struct.Struct("<HB5xQ16s32x")
"""Controller, whether it holds the reservation, key, host."""
_SHORT_HEAD_BYTES: Final = 24
_LONG_HEAD_BYTES: Final = 64


def no_key() -> bytes:
    """The data of a command that ends a registration: neither key counts."""
    return bytes(16)


def registrants_of(report: bytes, *, extended: bool) -> Registrants:
    """Who is registered, as the report says."""
    generation, kind, count = _HEAD.unpack_from(report)
    form, at = (_LONG, _LONG_HEAD_BYTES) if extended else (_SHORT, _SHORT_HEAD_BYTES)
    keys, holder = [], 0
    for number in range(min(count, (len(report) - at) // form.size)):
        fields = form.unpack_from(report, at + number * form.size)
        key = fields[2] if extended else fields[3]
        keys.append(key)
        if kind and fields[1] & 1:
            holder = key
    return Registrants(keys=tuple(keys), holder=holder, generation=generation)
