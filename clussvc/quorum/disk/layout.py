"""On-disk format of the quorum disk: superblock, node slots, and areas for snapshot and log.

Layout::

    sector 0          superblock: cluster and geometry; written once, and again when the cluster leaves the disk
    sectors 1..508    one slot for each of 127 nodes, in four copies, written only by that node
    sectors 512..     eight areas, each with a snapshot of the configuration and the log that follows it

A sector has 4096 bytes and a checksum. The device writes it atomically, and it can be decoded without any other sector.
The format calls a snapshot an *image*.

**Slots.** A node writes its slot to one of its four sectors, never over the newest copy, and readers use the newest. A
write that failed, or whose process has exited, may still take effect later and replace newer content. Such a sector is
therefore not reused for :data:`LATE_WRITE_MS`, and a restarted node writes nothing for :data:`PREVIOUS_BOOT_WRITE_MS`.

No record is written by two nodes. The owner and the location of the log follow from the slots
(:mod:`clussvc.quorum.disk.arbitration`). An owner writes only the *pair* of areas that it names in its claim, and the
next owner chooses another pair. On a device without reservations, a late write from an earlier owner therefore hits
nothing that is in use.

**Log.** A batch of entries occupies whole sectors, and no sector is rewritten with different content. A torn or lost
write can only damage its own batch, which has not been acknowledged. Each sector names the disk id, the epoch, the
area's generation and its own position, so stale data is never mistaken for a new entry.

From format version 2 on, a location names a key (:mod:`clussvc.quorum.disk.encryption`). The fields of that version
follow the others, so they are zero on a disk of version 1.

Reading stops at the first sector that is not the expected one. That is the end of the log, unless the owner's slot
records a longer log or a later batch follows. In those cases acknowledged entries are damaged, and no node may
continue.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Sequence
from dataclasses import dataclass

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import AREAS, AREAS_FROM_SECTOR, NODE_NUMBER_MAX, SECTOR_KB

SECTOR_BYTES = SECTOR_KB * 1024
CHUNK_SECTORS = 256
"""Snapshots and logs are transferred in chunks of 1 MiB, so that lease renewal never waits long."""
FIRST_SLOT_SECTOR = 1
SLOT_COPIES = 4
SLOT_SECTORS = NODE_NUMBER_MAX * SLOT_COPIES
FIRST_AREA_SECTOR = AREAS_FROM_SECTOR
LATE_WRITE_MS = 30_000
"""Time after which an unanswered write has either taken effect or never will. SCSI aborts commands after 30 s."""
PREVIOUS_BOOT_WRITE_MS = 5_000
"""Time after which a write from a dead process or machine has either taken effect or never will."""
PAIRS = AREAS // 2
DISK_BYTES_MIN = 50 * 1024 * 1024
"""As in MSCS, the quorum disk must be larger than 50 MB."""
SNAPSHOT_BYTES_MAX = 256 * 1024 * 1024
BATCH_BYTES_MAX = 1024 * 1024
"""Size limit for the entries of one batch, including their length fields. A single command is smaller."""

_SUPERBLOCK = struct.Struct("<8sII36s64sQQQQQ?")
_SLOT = struct.Struct("<8sIHHQQQQQHQHHIQQ")
_LOCATION = struct.Struct("<QIHQIQIQ")
_VERSION_2 = struct.Struct("<Q?B")
_SECTOR = struct.Struct("<4sIQQIIIIH")
_ENTRY = struct.Struct("<I")
_FIRST = struct.Struct("<Q")
_SUPERBLOCK_MAGIC, _SLOT_MAGIC, _SECTOR_MAGIC = b"CLQDISK\x01", b"CLQSLOT\x01", b"CLQL"
_LEFT_MAGIC = b"CLQLEFT\x01"
"""Replaces the superblock's magic once the cluster has switched to another quorum. Releases that do not know it treat
the disk as foreign.
"""
_PAYLOAD = SECTOR_BYTES - _SECTOR.size

BATCH_SECTORS_MAX = -(-(BATCH_BYTES_MAX + _FIRST.size) // _PAYLOAD)
"""The last sector has room for what encryption adds."""


class LogDamaged(Exception):
    """Acknowledged entries are no longer readable."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Superblock:
    """The first sector, which identifies the disk and its cluster."""

    cluster: str
    """The cluster id."""
    cluster_name: str
    disk: int
    """The disk id, drawn at random each time the disk is initialized."""
    sectors: int
    """The number of sectors in use."""
    prepared_ms: int
    """Wall-clock time, for display only."""
    base_index: int = 0
    """The index of the previous log that a node must have applied to start the log on the empty disk."""
    generation: int = 0
    """The quorum generation for which the disk was initialized."""
    left: bool = False
    """Whether the cluster has switched to another quorum. Nodes that missed the switch can still read the log, and the
    disk may be reused.
    """
    residue: bool = False
    """Whether the areas had content when the disk was prepared."""

    @property
    def area_sectors(self) -> int:
        """The size of one area."""
        return (self.sectors - FIRST_AREA_SECTOR) // AREAS


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLocation:
    """Location of a snapshot and the log that follows it."""

    disk: int
    """The disk id from the superblock."""
    epoch: int
    """The ownership epoch in which it was written."""
    generation: int
    """Incremented with every snapshot within the epoch."""
    area: int
    image_bytes: int
    image_crc: int
    image_index: int
    """The log index of the snapshot."""
    tail: int = 0
    """A lower bound on the number of durable log sectors when this was written."""
    tail_index: int = 0
    """The index of the last entry in those sectors."""
    key_id: int = 0
    """The key with which the snapshot and the log are encrypted; 0 if they are not."""
    residue: bool = False
    """Whether the disk may also have earlier logs in clear or under another key."""

    @property
    def log_start(self) -> int:
        """The first sector of the log within the area."""
        return -(-self.image_bytes // SECTOR_BYTES)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSlot:
    """One node's record on the disk. :mod:`clussvc.quorum.disk.arbitration` explains the election fields."""

    node: NodeId
    boot: int = 0
    counter: int = 0
    """Incremented with every write."""
    contested: int = 0
    """The epoch of the node's current or last election."""
    ballot: int = 0
    accepted: int = 0
    choice: NodeId | None = None
    epoch: int = 0
    """The last epoch in which the node was the owner; 0 if it never was."""
    held: bool = False
    """Whether the node has not yet released that ownership."""
    hold_ms: int = 0
    """The length of the disk lease that this write gives."""
    pair: int = 0
    """The pair of areas that the node writes as owner."""
    wants: bool = False
    """Whether the node cannot reach the owner and would take over."""
    client_networks: int = 0
    """Number of client networks that work on the node, at most 65535."""
    key: int = 0
    """The node's persistent reservation key; 0 if it uses none."""
    log: LogLocation | None = None
    scrubbed_pair: int | None = None
    """A further pair that the node writes as owner; see :mod:`clussvc.quorum.disk.scrubber`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogBatch:
    """Entries that are written and become durable together."""

    first_index: int
    commands: tuple[bytes, ...]
    sectors: int


# --- superblock ------------------------------------------------------------------------------------------------------


def used_sectors(device_sectors: int) -> int:
    """Return how many sectors of a device to use. No area needs more than the largest snapshot plus the largest log.

    Raises ClusterError(``device-unsuitable``) if the device is too small.
    """
    if device_sectors * SECTOR_BYTES < DISK_BYTES_MIN:
        raise ClusterError(
            "device-unsuitable",
            f"the device has {device_sectors * SECTOR_BYTES} bytes, but a quorum disk needs at least {DISK_BYTES_MIN} "
            "(50 MB); choose a larger one",
        )
    most = FIRST_AREA_SECTOR + AREAS * 2 * (SNAPSHOT_BYTES_MAX // SECTOR_BYTES)
    return min(device_sectors, most)


def encode_superblock(block: Superblock) -> bytes:
    """Encode the superblock as one sector."""
    body = _SUPERBLOCK.pack(
        _LEFT_MAGIC if block.left else _SUPERBLOCK_MAGIC,
        0,
        SECTOR_BYTES,
        block.cluster.encode()[:36],
        block.cluster_name.encode()[:64],
        block.disk,
        block.sectors,
        block.prepared_ms,
        block.base_index,
        block.generation,
        block.residue,
    )
    return _with_checksum(body, 8)


def decode_superblock(sector: bytes) -> Superblock | None:
    """Decode the first sector. Return None if it is not a quorum disk superblock.

    Raises ClusterError(``quorum-damaged``) if its checksum is wrong.
    """
    magic, _, _, cluster, name, *numbers, residue = _SUPERBLOCK.unpack_from(sector)
    disk, sectors, prepared_ms, base_index, generation = numbers
    if magic not in (_SUPERBLOCK_MAGIC, _LEFT_MAGIC):
        return None
    if not _checksum_matches(sector, 8):
        raise ClusterError("quorum-damaged", "the superblock of the quorum disk is damaged (checksum mismatch)")
    return Superblock(
        cluster=cluster.rstrip(b"\0").decode("utf-8", "replace"),
        cluster_name=name.rstrip(b"\0").decode("utf-8", "replace"),
        disk=disk,
        sectors=sectors,
        prepared_ms=prepared_ms,
        base_index=base_index,
        generation=generation,
        left=magic == _LEFT_MAGIC,
        residue=residue,
    )


# --- slots -----------------------------------------------------------------------------------------------------------


def slot_sector(node: NodeId, copy: int) -> int:
    """Return the sector that holds one copy of a node's slot."""
    assert 1 <= node <= NODE_NUMBER_MAX, node
    assert 0 <= copy < SLOT_COPIES, copy
    return FIRST_SLOT_SECTOR + (node - 1) * SLOT_COPIES + copy


def encode_slot(slot: NodeSlot, disk: int) -> bytes:
    """Encode a slot as one sector. ``disk`` is the disk id from the superblock."""
    flags = slot.held | slot.wants << 1 | (slot.log is not None) << 2
    body = _SLOT.pack(
        _SLOT_MAGIC,
        0,
        slot.node,
        flags,
        disk,
        slot.boot,
        slot.counter,
        slot.contested,
        slot.ballot,
        slot.choice or 0,
        slot.accepted,
        min(slot.client_networks, 65535),
        slot.pair,
        slot.hold_ms,
        slot.epoch,
        slot.key,
    )
    if slot.log is not None:
        log = slot.log
        body += _LOCATION.pack(
            log.epoch,
            log.generation,
            log.area,
            log.image_bytes,
            log.image_crc,
            log.image_index,
            log.tail,
            log.tail_index,
        )
        body += _VERSION_2.pack(log.key_id, log.residue, 0 if slot.scrubbed_pair is None else slot.scrubbed_pair + 1)
    return _with_checksum(body, 8)


def decode_slot(sector: bytes, node: NodeId, disk: int) -> NodeSlot | None:
    """Decode a slot. Return None if it was never written, is torn, or has another disk id."""
    (magic, _, stored, flags, of_disk, *numbers) = _SLOT.unpack_from(sector)
    if magic != _SLOT_MAGIC or not _checksum_matches(sector, 8) or stored != node or of_disk != disk:
        return None
    boot, counter, contested, ballot, choice, accepted, networks, pair, hold_ms, epoch, key = numbers
    location = None
    key_id, residue, scrubbed = _VERSION_2.unpack_from(sector, _SLOT.size + _LOCATION.size)
    if flags & 4:
        where = _LOCATION.unpack_from(sector, _SLOT.size)
        names = ("epoch", "generation", "area", "image_bytes", "image_crc", "image_index", "tail", "tail_index")
        location = LogLocation(disk=disk, key_id=key_id, residue=residue, **dict(zip(names, where, strict=True)))
    return NodeSlot(
        node=node,
        boot=boot,
        counter=counter,
        contested=contested,
        ballot=ballot,
        accepted=accepted,
        choice=NodeId(choice) if choice else None,
        epoch=epoch,
        held=bool(flags & 1),
        wants=bool(flags & 2),
        hold_ms=hold_ms,
        pair=pair,
        client_networks=networks,
        key=key,
        log=location,
        scrubbed_pair=scrubbed - 1 if scrubbed else None,
    )


def decode_copies(data: bytes, node: NodeId, disk: int) -> list[NodeSlot | None]:
    """Decode all copies of one node's slot. ``data`` starts at the first slot sector."""
    begin = (node - 1) * SLOT_COPIES * SECTOR_BYTES
    offsets = range(begin, begin + SLOT_COPIES * SECTOR_BYTES, SECTOR_BYTES)
    return [
        decode_slot(data[at : at + SECTOR_BYTES], node, disk) if data.startswith(_SLOT_MAGIC, at) else None
        for at in offsets
    ]


def newest_copy(copies: Sequence[NodeSlot | None]) -> int | None:
    """Return the position of the newest copy, or None if the node has never written its slot."""
    stored = [number for number, slot in enumerate(copies) if slot is not None]
    return max(stored, key=lambda number: _age(copies[number]), default=None)


def _age(slot: NodeSlot | None) -> tuple[int, int]:
    assert slot is not None
    return slot.boot, slot.counter


def decode_slots(data: bytes, disk: int) -> dict[NodeId, NodeSlot]:
    """Decode the newest slot of each node. ``data`` starts at the first slot sector."""
    found = {}
    first_bytes = data[: len(data) - len(data) % (SLOT_COPIES * SECTOR_BYTES) : SECTOR_BYTES]
    for number in sorted({sector // SLOT_COPIES + 1 for sector, first in enumerate(first_bytes) if first}):
        copies = decode_copies(data, NodeId(number), disk)
        newest = newest_copy(copies)
        if newest is not None and (slot := copies[newest]) is not None:
            found[NodeId(number)] = slot
    return found


# --- the log ---------------------------------------------------------------------------------------------------------


def area_start(block: Superblock, area: int) -> int:
    """Return the first sector of an area."""
    return FIRST_AREA_SECTOR + area * block.area_sectors


def encode_batch(location: LogLocation, position: int, first_index: int, commands: Sequence[bytes]) -> bytes:
    """Encode the entries from ``first_index`` on as whole sectors, to be written at ``position`` in the log."""
    payload = _FIRST.pack(first_index) + join_commands(commands)
    count = -(-len(payload) // _PAYLOAD)
    assert commands
    assert count <= BATCH_SECTORS_MAX, len(payload)
    sectors = []
    for number in range(count):
        part = payload[number * _PAYLOAD : (number + 1) * _PAYLOAD]
        head = _SECTOR.pack(
            *(_SECTOR_MAGIC, 0, location.disk, location.epoch, location.generation),
            *(position + number, position, count, len(part)),
        )
        sectors.append(_with_checksum(head + part, 4))
    return b"".join(sectors)


def join_commands(commands: Sequence[bytes]) -> bytes:
    """Concatenate commands, each after its length."""
    return b"".join(_ENTRY.pack(len(command)) + command for command in commands)


def split_commands(joined: bytes) -> tuple[bytes, ...]:
    """Split the result of :func:`join_commands`."""
    commands, at = [], 0
    while at < len(joined):
        (length,) = _ENTRY.unpack_from(joined, at)
        at += _ENTRY.size
        commands.append(joined[at : at + length])
        at += length
    assert at == len(joined), "a batch with a correct checksum is incomplete"
    return tuple(commands)


def batch_bytes(commands: Sequence[bytes]) -> int:
    """Return how many bytes these commands count towards BATCH_BYTES_MAX."""
    return sum(_ENTRY.size + len(each) for each in commands)


def batch_sectors(commands: Sequence[bytes]) -> int:
    """Return the number of sectors in a batch of these commands."""
    return -(-(_FIRST.size + batch_bytes(commands)) // _PAYLOAD)


def _log_sector(sector: bytes, location: LogLocation, position: int) -> tuple[int, int, bytes] | None:
    """Decode a log sector into its batch's start, the batch's length in sectors, and its content.

    Return None if it is not the sector that belongs at ``position``.
    """
    magic, _, disk, epoch, generation, stored, start, count, length = _SECTOR.unpack_from(sector)
    wanted = _SECTOR_MAGIC, location.disk, location.epoch, location.generation, position
    fits = (magic, disk, epoch, generation, stored) == wanted
    if not fits or length > _PAYLOAD or not _checksum_matches(sector, 4):
        return None
    return start, count, sector[_SECTOR.size : _SECTOR.size + length]


def decode_batch(data: bytes, location: LogLocation, position: int) -> LogBatch | int | None:
    """Decode the batch at ``position``, where ``data`` starts.

    Return the number of sectors needed if ``data`` is too short, or None if no complete batch starts there.
    """
    if len(data) < SECTOR_BYTES:
        return 1
    first = _log_sector(data[:SECTOR_BYTES], location, position)
    if first is None or first[0] != position or not 1 <= first[1] <= BATCH_SECTORS_MAX:
        return None
    count = first[1]
    if len(data) < count * SECTOR_BYTES:
        return count
    payload = first[2]
    for number in range(1, count):
        part = _log_sector(data[number * SECTOR_BYTES : (number + 1) * SECTOR_BYTES], location, position + number)
        if part is None or part[:2] != (position, count):
            return None
        payload += part[2]
    commands = split_commands(payload[_FIRST.size :])
    return LogBatch(first_index=_FIRST.unpack_from(payload)[0], commands=commands, sectors=count)


def check_end(data: bytes, location: LogLocation, position: int) -> None:
    """Verify that the log ends at ``position``. Raises LogDamaged if there is evidence that more was acknowledged.

    ``data`` starts there and has BATCH_SECTORS_MAX + 1 sectors, or the rest of the area.
    """
    if position < location.tail:
        raise LogDamaged(f"sector {position} of the log cannot be read, although {location.tail} were durable")
    for number in range(len(data) // SECTOR_BYTES):
        found = _log_sector(data[number * SECTOR_BYTES : (number + 1) * SECTOR_BYTES], location, position + number)
        if found is not None and found[0] > position:
            raise LogDamaged(f"sector {position} of the log cannot be read, but a later batch can")


def crc(data: bytes) -> int:
    """Return the checksum used on the disk (CRC-32 of ISO 3309)."""
    return zlib.crc32(data)


def _with_checksum(body: bytes, crc_at: int) -> bytes:
    """Pad ``body`` to a sector and insert the checksum, which is computed with its own field zeroed."""
    assert len(body) <= SECTOR_BYTES
    sector = bytearray(body.ljust(SECTOR_BYTES, b"\0"))
    sector[crc_at : crc_at + 4] = zlib.crc32(sector).to_bytes(4, "little")
    return bytes(sector)


def _checksum_matches(sector: bytes, crc_at: int) -> bool:
    stored = sector[crc_at : crc_at + 4]
    return stored == zlib.crc32(sector[:crc_at] + b"\0\0\0\0" + sector[crc_at + 4 :]).to_bytes(4, "little")
