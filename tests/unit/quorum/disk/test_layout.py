"""Tests of the on-disk format: a record is either intact or rejected, however it was torn."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import AREAS
from clussvc.quorum.disk import layout
from clussvc.quorum.disk.layout import (
    BATCH_BYTES_MAX,
    DISK_BYTES_MIN,
    SECTOR_BYTES,
    LogBatch,
    LogDamaged,
    LogLocation,
    NodeSlot,
    Superblock,
)

DISK = 77
NUMBERS = st.integers(0, 2**63)
PLACE = LogLocation(disk=DISK, epoch=5, generation=2, area=1, image_bytes=10, image_crc=3, image_index=40)

places = st.builds(
    LogLocation,
    disk=st.just(DISK),
    epoch=NUMBERS,
    generation=st.integers(0, 2**32 - 1),
    area=st.integers(0, AREAS - 1),
    image_bytes=NUMBERS,
    image_crc=st.integers(0, 2**32 - 1),
    image_index=NUMBERS,
    tail=st.integers(0, 2**32 - 1),
    tail_index=NUMBERS,
)
slots = st.builds(
    NodeSlot,
    node=st.integers(1, 255).map(NodeId),
    boot=NUMBERS,
    counter=NUMBERS,
    contested=NUMBERS,
    ballot=NUMBERS,
    accepted=NUMBERS,
    choice=st.none() | st.integers(1, 255).map(NodeId),
    epoch=NUMBERS,
    held=st.booleans(),
    hold_ms=st.integers(0, 2**32 - 1),
    pair=st.integers(0, 3),
    wants=st.booleans(),
    client_networks=st.integers(0, 65535),
    key=NUMBERS,
    log=st.none() | places,
)
commands = st.lists(st.binary(max_size=3 * SECTOR_BYTES), min_size=1, max_size=6)


@given(slots)
def test_slot_round_trip(slot: NodeSlot) -> None:
    sector = layout.encode_slot(slot, DISK)
    assert len(sector) == SECTOR_BYTES
    assert layout.decode_slot(sector, slot.node, DISK) == slot


@given(slots, st.integers(0, SECTOR_BYTES - 1), st.integers(1, 255))
def test_a_damaged_slot_is_ignored(slot: NodeSlot, at: int, change: int) -> None:
    sector = bytearray(layout.encode_slot(slot, DISK))
    sector[at] ^= change
    assert layout.decode_slot(bytes(sector), slot.node, DISK) is None


@given(slots)
def test_a_slot_of_another_disk_or_node_is_ignored(slot: NodeSlot) -> None:
    """Such a slot can be left over from before the disk was initialized."""
    sector = layout.encode_slot(slot, DISK)
    assert layout.decode_slot(sector, slot.node, DISK + 1) is None
    assert layout.decode_slot(sector, NodeId(slot.node % 255 + 1), DISK) is None


@given(st.text(max_size=16), st.integers(0, 2**32), NUMBERS)
def test_superblock_round_trip(name: str, sectors: int, number: int) -> None:
    name = name.replace("\0", "")
    block = Superblock(
        cluster="c" * 36, cluster_name=name, disk=number, sectors=sectors, prepared_ms=number, base_index=number
    )
    sector = layout.encode_superblock(block)
    assert layout.decode_superblock(sector) == block
    damaged = sector[:-1] + b"x"
    with pytest.raises(ClusterError, match="damaged"):
        layout.decode_superblock(damaged)


def test_foreign_data_is_not_a_superblock() -> None:
    assert layout.decode_superblock(bytes(SECTOR_BYTES)) is None
    assert layout.decode_superblock(b"\xeb\x3c\x90mkfs" + bytes(SECTOR_BYTES)) is None


def test_a_device_that_is_too_small_is_refused() -> None:
    with pytest.raises(ClusterError, match="50 MB") as refused:
        layout.used_sectors(DISK_BYTES_MIN // SECTOR_BYTES - 1)
    assert refused.value.code == "device-unsuitable"


@given(commands, st.integers(0, 1_000), NUMBERS)
def test_batch_round_trip(batch: list[bytes], position: int, index: int) -> None:
    data = layout.encode_batch(PLACE, position, index, batch)
    sectors = len(data) // SECTOR_BYTES
    assert sectors == layout.batch_sectors(batch)
    assert layout.decode_batch(data + bytes(SECTOR_BYTES), PLACE, position) == LogBatch(
        first_index=index, commands=tuple(batch), sectors=sectors
    )
    if sectors > 1:
        assert layout.decode_batch(data[:SECTOR_BYTES], PLACE, position) == sectors


@given(commands, st.data())
def test_a_torn_batch_is_rejected(batch: list[bytes], data: st.DataObject) -> None:
    """Any of its sectors may be missing, stale or from another position."""
    whole = layout.encode_batch(PLACE, 7, 41, batch)
    torn = data.draw(st.integers(0, len(whole) // SECTOR_BYTES - 1))
    old = replace(PLACE, epoch=4)
    other = replace(PLACE, disk=DISK - 1)
    instead = data.draw(
        st.sampled_from(
            [
                bytes(SECTOR_BYTES),
                layout.encode_batch(old, 7 + torn, 41, [b"old"])[:SECTOR_BYTES],
                layout.encode_batch(other, 7 + torn, 41, [b"of another preparation"])[:SECTOR_BYTES],
                layout.encode_batch(PLACE, 8 + torn, 41, [b"elsewhere"])[:SECTOR_BYTES],
            ]
        )
    )
    parts = whole[: torn * SECTOR_BYTES] + instead + whole[(torn + 1) * SECTOR_BYTES :]
    assert layout.decode_batch(parts, PLACE, 7) is None


def test_the_longest_batch_fits() -> None:
    batch = [bytes(BATCH_BYTES_MAX - 4)]
    assert layout.batch_bytes(batch) == BATCH_BYTES_MAX
    data = layout.encode_batch(PLACE, 0, 1, batch)
    assert len(data) // SECTOR_BYTES == layout.BATCH_SECTORS_MAX


def test_the_end_of_the_log_is_distinguished_from_damage() -> None:
    """A torn last batch is the end of the log. A later batch after it means damage."""
    first = layout.encode_batch(PLACE, 0, 41, [bytes(2 * SECTOR_BYTES)])
    torn = bytes(SECTOR_BYTES) + first[SECTOR_BYTES:]
    blank = bytes(3 * SECTOR_BYTES)
    layout.check_end(torn + blank, PLACE, 0)
    later = layout.encode_batch(PLACE, len(first) // SECTOR_BYTES, 42, [b"later"])
    with pytest.raises(LogDamaged, match="later batch"):
        layout.check_end(torn + later, PLACE, 0)


def test_a_log_shorter_than_the_recorded_tail_is_damaged() -> None:
    told = replace(PLACE, tail=4)
    layout.check_end(b"", told, 4)
    with pytest.raises(LogDamaged, match="4 were durable"):
        layout.check_end(b"", told, 3)
