"""A set of the TCP connections of one address, packed into buckets.

An *entry* is the local port, the peer's port and the peer's address, in network byte order. A hash assigns it to one of
256 buckets, and a bucket is the concatenation of its sorted entries. Nodes send each other whole buckets, so a receiver
only stores bytes. No operation works on more than one bucket at a time, so none holds the interpreter lock for long.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

BUCKETS: Final = 256
BUCKET_ENTRIES_MAX: Final = 4_096
"""The most entries of a bucket that a node sends or accepts. It is several times what the limits on a table allow."""
ENTRY_BYTES: Final = {4: 8, 6: 20}
"""The size of an entry, by IP version."""


@dataclass(frozen=True, slots=True)
class Table:
    """An immutable set of connections."""

    entry_bytes: int
    buckets: Mapping[int, bytes] = field(default_factory=dict)
    """The buckets that are not empty, by number."""

    @classmethod
    def of(cls, entry_bytes: int, entries: Iterable[bytes]) -> Table:
        """Build a table from entries, which may repeat."""
        found: dict[int, set[bytes]] = {}
        for entry in entries:
            found.setdefault(zlib.crc32(entry) % BUCKETS, set()).add(entry)
        return cls(entry_bytes, {number: b"".join(sorted(found.pop(number))) for number in sorted(found)})

    def __len__(self) -> int:
        return sum(map(len, self.buckets.values())) // self.entry_bytes

    def __iter__(self) -> Iterator[bytes]:
        for number in self.buckets:
            yield from self.entries_of(number)

    def __or__(self, other: Table) -> Table:
        if not (self.buckets and other.buckets):
            return self if self.buckets else other
        buckets = {**self.buckets, **other.buckets}
        for number in self.buckets.keys() & other.buckets.keys():
            buckets[number] = b"".join(sorted({*self.entries_of(number), *other.entries_of(number)}))
        return Table(self.entry_bytes, buckets)

    def __sub__(self, other: Table) -> Table:
        buckets = dict(self.buckets)
        for number in self.buckets.keys() & other.buckets.keys():
            removed = set(other.entries_of(number))
            buckets[number] = b"".join([each for each in self.entries_of(number) if each not in removed])
        return Table(self.entry_bytes, {number: data for number, data in buckets.items() if data})

    def entries_of(self, number: int) -> list[bytes]:
        """Return the entries of one bucket."""
        data, size = self.buckets.get(number, b""), self.entry_bytes
        return [data[at : at + size] for at in range(0, len(data), size)]

    def limited(self, most: int) -> Table:
        """Return at most that many of the entries."""
        buckets, room = {}, max(most, 0) * self.entry_bytes
        for number, data in self.buckets.items():
            if kept := data[: min(room, BUCKET_ENTRIES_MAX * self.entry_bytes)]:
                buckets[number] = kept
                room -= len(kept)
        return Table(self.entry_bytes, buckets)
