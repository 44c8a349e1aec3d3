"""Read-only inspection of the log on a quorum disk, for examining a damaged one.

A takeover refuses a damaged log entirely (:mod:`clussvc.quorum.disk.log`). This module reads everything up to the
damage, and describes it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from clussvc.model.ids import NodeId
from clussvc.quorum.disk import arbitration, encryption, layout
from clussvc.quorum.disk.encryption import DiskCipher
from clussvc.quorum.disk.layout import (
    BATCH_SECTORS_MAX,
    FIRST_SLOT_SECTOR,
    SECTOR_BYTES,
    SLOT_SECTORS,
    LogDamaged,
    LogLocation,
    Superblock,
)

READ_SECTORS = 256
"""Sectors per read."""

ReadSectors = Callable[[int, int], bytes]
"""Takes the first sector and a count, like QuorumDevice.read."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DiskContents:
    """The readable contents of the disk. An owner that writes at the same time can make them look damaged."""

    owner: NodeId | None
    """The last owner; None if there never was one, in which case there is no log."""
    epoch: int = 0
    image_index: int = 0
    image: bytes = b""
    """The snapshot after entry ``image_index``; empty if it is damaged."""
    commands: tuple[bytes, ...] = ()
    """The readable entries after the snapshot. They cannot be applied without it."""
    durable_index: int = 0
    """A lower bound on the durable index, from the owner's slot."""
    damage: str = ""
    """Description of the damage; empty if everything is readable."""

    @property
    def index(self) -> int:
        """The index of the last readable entry."""
        return self.image_index + len(self.commands)


def inspect_disk(read: ReadSectors, block: Superblock, cipher: DiskCipher) -> DiskContents:
    """Read the slots, the snapshot and the log. Exceptions from ``read`` propagate."""
    slots = layout.decode_slots(_read(read, FIRST_SLOT_SECTOR, SLOT_SECTORS), block.disk)
    owner, location = arbitration.owner_of(slots), arbitration.log_of(slots)
    if owner is None or location is None:
        return DiskContents(
            owner=owner.node if owner is not None else None, epoch=owner.epoch if owner is not None else 0
        )
    start = layout.area_start(block, location.area)
    stored = _read(read, start, location.log_start)[: location.image_bytes]
    try:
        image, damage = encryption.read_snapshot(cipher, location, stored), ""
    except LogDamaged as error:
        image, damage = b"", str(error)
    commands, found = _entries(read, block, location, cipher)
    return DiskContents(
        owner=owner.node,
        epoch=owner.epoch,
        image_index=location.image_index,
        image=image,
        commands=tuple(commands),
        durable_index=location.tail_index,
        damage="; ".join(filter(None, dict.fromkeys((damage, found)))),
    )


def _entries(
    read: ReadSectors, block: Superblock, location: LogLocation, cipher: DiskCipher
) -> tuple[list[bytes], str]:
    """Return the entries up to the end of the log or the first damage, and a description of that damage."""
    start = layout.area_start(block, location.area) + location.log_start
    capacity = block.area_sectors - location.log_start
    commands: list[bytes] = []
    position, data = 0, b""
    while True:
        batch = layout.decode_batch(data, location, position)
        if isinstance(batch, int):
            count = min(max(batch, READ_SECTORS), capacity - position)
            if count * SECTOR_BYTES <= len(data):
                break
            data = _read(read, start + position, count)
            continue
        if batch is None or batch.first_index != location.image_index + len(commands) + 1:
            break
        try:
            commands += encryption.read_commands(cipher, location, batch)
        except LogDamaged as damage:
            return commands, str(damage)
        position += batch.sectors
        data = data[batch.sectors * SECTOR_BYTES :]
    try:
        layout.check_end(
            _read(read, start + position, min(BATCH_SECTORS_MAX + 1, capacity - position)), location, position
        )
    except LogDamaged as damage:
        return commands, str(damage)
    return commands, ""


def _read(read: ReadSectors, sector: int, count: int) -> bytes:
    data = b""
    while len(data) < count * SECTOR_BYTES:
        done = len(data) // SECTOR_BYTES
        data += read(sector + done, min(READ_SECTORS, count - done))
    return data
