"""Encryption of the snapshot and the entries on the quorum disk. The superblock and the slots hold no secrets.

A log is encrypted with the one key that its location names, or not at all. An encrypted batch is stored as one entry.
Checksums cover the stored bytes, so a torn write is recognised without a key.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Final, Protocol

from clussvc.quorum.disk import layout
from clussvc.quorum.disk.layout import LogBatch, LogDamaged, LogLocation

ENCRYPTION_LEVEL: Final = 5
"""The functional level from which every node can read an encrypted log."""

_CONTEXT: Final = struct.Struct("<QQIQ")
_SNAPSHOT: Final = 0
"""Stands for the snapshot among the indexes of a log, which start at 1."""


class DiskCipher(Protocol):
    """Authenticated encryption with the keys that all nodes share. ``context`` says where the data belongs."""

    @property
    def key_id(self) -> int:
        """The key for new logs; never 0."""

    def encrypt(self, key_id: int, context: bytes, data: bytes) -> bytes:
        """Encrypt with a key that is or was the one for new logs."""

    def decrypt(self, key_id: int, context: bytes, data: bytes) -> bytes:
        """Decrypt. Raises LogDamaged if the key is unknown, or the data or their context were changed."""


def stored_snapshot(cipher: DiskCipher, location: LogLocation, snapshot: bytes) -> bytes:
    """Return a snapshot as it is stored."""
    if not location.key_id or not snapshot:
        return snapshot
    return cipher.encrypt(location.key_id, _context(location, _SNAPSHOT), snapshot)


def read_snapshot(cipher: DiskCipher, location: LogLocation, stored: bytes) -> bytes:
    """Return the snapshot in its stored form. Raises LogDamaged."""
    if layout.crc(stored) != location.image_crc:
        raise LogDamaged("the configuration snapshot is damaged (checksum mismatch)")
    if not location.key_id or not stored:
        return stored
    return cipher.decrypt(location.key_id, _context(location, _SNAPSHOT), stored)


def stored_commands(
    cipher: DiskCipher, location: LogLocation, first_index: int, commands: Sequence[bytes]
) -> Sequence[bytes]:
    """Return the entries of a batch as they are stored."""
    if not location.key_id:
        return commands
    return (cipher.encrypt(location.key_id, _context(location, first_index), layout.join_commands(commands)),)


def read_commands(cipher: DiskCipher, location: LogLocation, batch: LogBatch) -> Sequence[bytes]:
    """Return the entries of a stored batch. Raises LogDamaged."""
    if not location.key_id:
        return batch.commands
    joined = cipher.decrypt(location.key_id, _context(location, batch.first_index), b"".join(batch.commands))
    return layout.split_commands(joined)


def _context(location: LogLocation, index: int) -> bytes:
    return _CONTEXT.pack(location.disk, location.epoch, location.generation, index)
