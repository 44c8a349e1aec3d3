"""Erases a quorum disk that the cluster has left.

The superblock first gets another disk id. A node that still has the old quorum then finds a foreign disk, and never an
empty one, on which it would start the old log again.

Anybody may take the disk meanwhile. The superblock is therefore read again before each write, and whoever prepares a
former quorum disk removes its superblock and waits for :data:`HANDOVER_MS`.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import QuorumDevice
from clussvc.quorum.disk.layout import CHUNK_SECTORS, SECTOR_BYTES, decode_superblock, encode_superblock
from clussvc.system.clock import steady_ms

HANDOVER_MS: Final = 2_000
_CHECK_VALID_MS: Final = HANDOVER_MS // 2
_ERASING: Final = 1 << 63
"""Set in the disk id while the disk is erased. No prepared disk has such an id."""


def erase_released(device: QuorumDevice, disk: int) -> bool:
    """Overwrite the disk with zeros if it has this id and is marked as left. Return whether it was erased.

    An interrupted call can be repeated. Raises ClusterError.
    """
    first = device.read(0, 1)
    block = decode_superblock(first)
    if block is None or not block.left or block.disk not in (disk, disk ^ _ERASING):
        return False
    marked = encode_superblock(replace(block, disk=disk ^ _ERASING))
    if not _write_if(device, first, 0, marked):
        return False
    for sector in range(1, block.sectors, CHUNK_SECTORS):
        data = device.read(sector, min(CHUNK_SECTORS, block.sectors - sector))
        zeros = bytes(len(data))
        if data != zeros and not _write_if(device, marked, sector, zeros):
            return False
    return _write_if(device, marked, 0, bytes(SECTOR_BYTES))


def _write_if(device: QuorumDevice, superblock: bytes, sector: int, data: bytes) -> bool:
    """Write if the disk still has this superblock, and return whether it had."""
    began_ms = steady_ms()
    if device.read(0, 1) != superblock:
        return False
    if steady_ms() - began_ms > _CHECK_VALID_MS:
        raise ClusterError("device-lost", "the disk responds too slowly to be erased safely")
    device.write(sector, data)
    return True
