"""NVMe reservation commands and the parsing of their replies (NVM Express base specification).

This module is pure, like ``scsi``. Linux has no call that removes a registration: its "register nothing" leaves one
with key 0. That command is therefore sent to the disk directly, as is the query for registrants.

A host with a 128-bit identifier, as all have over a fabric, gets the extended form of the report. Others get the short
form.
"""

from __future__ import annotations

import struct
from typing import Final

from clussvc.model.ports.devices import Registrants

RESERVATION_REGISTER: Final = 0x0D
RESERVATION_REPORT: Final = 0x0E
EXTENDED: Final = 1
"""Requests a report with 128-bit host identifiers."""
UNREGISTER: Final = 1 | 1 << 3
"""The unregister action, ignoring the current key."""
TRY_AGAIN: Final = (0x21, 0x82, 0x303)
"""The statuses Command Interrupted, Namespace Not Ready and ANA Transition, without the do-not-retry flag."""
RETRY_HINTS: Final = 0x3800
"""The bits of a status that suggest a delay or announce a log entry."""
UNSUPPORTED: Final = (0x1, 0x2)
"""The status codes Invalid Opcode and Invalid Field."""
PATH_INACCESSIBLE: Final = 0x302
"""The status code Asymmetric Access Inaccessible."""
STATUS_CODE: Final = 0x7FF

_HEAD = struct.Struct("<IBH")
"""Generation, type of the reservation, number of registrants."""
_SHORT = struct.Struct("<HB5xQQ")
"""Controller, whether it holds the reservation, host, key."""
_LONG = struct.Struct("<HB5xQ16s32x")
"""Controller, whether it holds the reservation, key, host."""
_SHORT_HEAD_BYTES: Final = 24
_LONG_HEAD_BYTES: Final = 64


def no_key() -> bytes:
    """Return the data of an unregister command, in which neither key is used."""
    return bytes(16)


def registrants_of(report: bytes, *, extended: bool) -> Registrants:
    """Parse a reservation report."""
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
