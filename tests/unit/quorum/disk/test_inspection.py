"""Tests of reading a quorum disk's log without taking it over."""

from __future__ import annotations

import pytest

from clussvc.quorum.disk.arbitration import log_of
from clussvc.quorum.disk.inspection import DiskContents, inspect_disk
from clussvc.quorum.disk.layout import (
    FIRST_SLOT_SECTOR,
    SECTOR_BYTES,
    SLOT_SECTORS,
    LogLocation,
    area_start,
    decode_slots,
)
from tests.unit.quorum.disk.disk_world import DiskWorld

COUNT = 300


def read(world: DiskWorld) -> DiskContents:
    before = dict(world.disk.sectors)
    found = inspect_disk(world.disk.read, world.block, world.nodes[1].cipher)
    assert before == world.disk.sectors, "it only reads"
    return found


def place_of(world: DiskWorld) -> LogLocation:
    data = world.disk.read(FIRST_SLOT_SECTOR, SLOT_SECTORS)
    place = log_of(decode_slots(data, world.block.disk))
    assert place is not None
    return place


@pytest.fixture
def world() -> DiskWorld:
    """A log with many entries whose owner has crashed."""
    made = DiskWorld(11, 2, reservations=False)
    made.run(3_000)
    owner = made.owner()
    assert owner is not None
    for number in range(COUNT):
        made.propose(owner.id, b"entry %d" % number)
        made.run(5)
    made.run(1_000)
    for node in made.nodes.values():
        node.crash()
    return made


def test_an_empty_disk_has_no_log() -> None:
    world = DiskWorld(1, 1, reservations=False)
    assert read(world) == DiskContents(owner=None)


def test_a_good_log_is_read_to_its_end(world: DiskWorld) -> None:
    found = read(world)
    assert (found.damage, found.owner, found.index) == ("", world.owners[-1][1], COUNT)
    assert [*filter(None, found.image.split(b"\n")), *found.commands] == world.acknowledged
    assert found.durable_index <= found.index


def test_a_lost_log_sector_is_named_and_the_entries_before_it_are_read(world: DiskWorld) -> None:
    place = place_of(world)
    assert place.tail > 10
    world.disk.sectors[area_start(world.block, place.area) + place.log_start + 7] = bytes(SECTOR_BYTES)
    found = read(world)
    assert "sector 7 of the log cannot be read" in found.damage
    assert found.image_index <= found.index < found.durable_index
    assert list(found.commands) == world.acknowledged[found.image_index : found.index]


def test_a_damaged_snapshot_is_reported(world: DiskWorld) -> None:
    """The next owner has written a snapshot of everything, and one of its sectors is then overwritten."""
    for node in world.nodes.values():
        node.start()
    world.run(20_000)
    for node in world.nodes.values():
        node.crash()
    place = place_of(world)
    assert place.image_index == COUNT
    found = read(world)
    assert (found.damage, found.image.split(b"\n")) == ("", world.acknowledged)
    world.disk.sectors[area_start(world.block, place.area)] = b"x" * SECTOR_BYTES
    found = read(world)
    assert "configuration snapshot is damaged" in found.damage
    assert (found.image, found.index) == (b"", COUNT)
