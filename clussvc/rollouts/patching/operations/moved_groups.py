"""The groups that a run has moved, as one bit each."""

from __future__ import annotations

import zlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class MovedGroups:
    """A set of positions among the groups in order of creation. ``groups`` has their names by id, in that order.

    New and renamed groups do not affect it. After a deletion the positions are lost, and any group may have moved.
    """

    bits: str = "0"
    """A hexadecimal number."""
    checksum: int | None = 0
    """Of the ids up to the last position, or None if the positions are lost."""

    def names(self, groups: Mapping[str, str]) -> set[str] | None:
        """Return the moved groups, or None if they are unknown."""
        bits = int(self.bits, 16)
        if self.checksum != _checksum(groups, bits):
            return None
        return {name for position, name in enumerate(groups.values()) if bits >> position & 1}

    def including(self, names: Collection[str], groups: Mapping[str, str]) -> MovedGroups:
        """Return the set with these groups added."""
        moved = self.names(groups)
        if moved is None:
            return UNKNOWN
        moved.update(names)
        bits = sum(1 << position for position, name in enumerate(groups.values()) if name in moved)
        return MovedGroups(bits=f"{bits:x}", checksum=_checksum(groups, bits))


UNKNOWN = MovedGroups(checksum=None)


def _checksum(groups: Mapping[str, str], bits: int) -> int:
    ids = list(groups)[: bits.bit_length()]
    return zlib.crc32(" ".join(ids).encode())
