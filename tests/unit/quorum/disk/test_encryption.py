"""Encryption of the log on the quorum disk, and the overwriting of earlier logs."""

from dataclasses import replace

import pytest

from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.model.ids import NodeId
from clussvc.quorum.disk import layout
from clussvc.quorum.disk.arbitration import log_of, pair_for
from clussvc.quorum.disk.inspection import inspect_disk
from clussvc.quorum.disk.layout import (
    BATCH_BYTES_MAX,
    FIRST_AREA_SECTOR,
    FIRST_SLOT_SECTOR,
    LATE_WRITE_MS,
    SECTOR_BYTES,
    SLOT_SECTORS,
    LogLocation,
    NodeSlot,
)
from clussvc.quorum.disk.messages import Write
from tests.unit.quorum.disk.disk_world import FIRST_SECRET, DiskWorld
from tests.unit.quorum.disk.test_log import BOTH, run_random_faults, settled


def content(world):
    return b"".join(world.disk.sectors.values())


def location_of(world) -> LogLocation:
    return log_of(layout.decode_slots(world.disk.read(FIRST_SLOT_SECTOR, SLOT_SECTORS), world.block.disk))


def commit(world, command):
    world.propose(settled(world), command)
    world.run(200)
    assert command in world.acknowledged


def replace_owner(world):
    owner = world.nodes[settled(world)]
    owner.crash()
    settled(world)
    owner.start()
    world.run(6_000)


def with_clear_logs_everywhere(seed=1, *, reservations=False):
    world = DiskWorld(seed, 2, reservations=reservations, upgraded=False)
    for number in range(4):
        commit(world, b"password %d" % number + b"." * 20_000)
        replace_owner(world)
    assert content(world).count(b"password 0") >= 4
    return world


def test_neither_entries_nor_snapshots_are_stored_in_clear():
    world = DiskWorld(1, 2, reservations=False)
    commit(world, b"password 1")
    replace_owner(world)
    commit(world, b"password 2")

    assert b"password" not in content(world)
    found = inspect_disk(world.disk.read, world.block, KeyRingCipher([FIRST_SECRET]))
    assert (found.image, found.commands, found.damage) == (b"password 1", (b"password 2",), "")


def test_the_largest_command_still_fits():
    commit(DiskWorld(1, 1, reservations=False), bytes(BATCH_BYTES_MAX - layout.batch_bytes([b""])))


@BOTH
def test_an_upgrade_overwrites_all_clear_text(reservations):
    world = with_clear_logs_everywhere(reservations=reservations)
    commit(world, b"upgrade")
    commit(world, b"password 5")
    world.run(2_000)

    assert b"password" not in content(world)
    assert not location_of(world).residue
    replace_owner(world)
    world.check()


@pytest.mark.parametrize("delay_ms", [3, 15, 30])
def test_the_next_owner_finishes_the_overwriting(delay_ms):
    world = with_clear_logs_everywhere()
    world.propose(settled(world), b"upgrade")
    while b"upgrade" not in world.acknowledged:
        world.run(1)
    world.run(delay_ms)
    assert b"password" in content(world)
    replace_owner(world)

    assert b"password" not in content(world)
    world.check()


def test_a_late_write_of_zeros_misses_the_successor_s_log(monkeypatch):
    """The owner overwrites the pair that would be next in turn, and the write arrives after the takeover."""
    world = with_clear_logs_everywhere()
    owner = world.nodes[settled(world)]
    next_pair = (location_of(world).area // 2 + 1) % layout.PAIRS
    first_sector = layout.area_start(world.block, 2 * next_pair)
    submit, delayed = world.submit, []

    def delay(node, log, request):
        if not delayed and isinstance(request, Write) and request.sector == first_sector:
            delayed.append(request)
        else:
            submit(node, log, request)

    monkeypatch.setattr(world, "submit", delay)
    commit(world, b"upgrade")
    world.run(3_000)
    assert settled(world) != owner.id
    for number in range(len(delayed[0].data) // SECTOR_BYTES):
        world.disk.sectors[first_sector + number] = bytes(SECTOR_BYTES)

    assert not inspect_disk(world.disk.read, world.block, owner.cipher).damage


def test_the_pair_that_is_being_overwritten_is_avoided_by_two_successors():
    log = LogLocation(disk=7, epoch=5, generation=0, area=0, image_bytes=0, image_crc=0, image_index=0)
    slots = {NodeId(1): NodeSlot(node=NodeId(1), epoch=5, pair=0, scrubbed_pair=1, log=log)}
    assert pair_for(slots) == 2
    slots[NodeId(2)] = NodeSlot(node=NodeId(2), epoch=6, pair=2, log=replace(log, epoch=6, area=4))
    assert pair_for(slots) == 3


def test_after_a_rotation_nothing_is_left_under_the_former_key():
    world = DiskWorld(1, 2, reservations=False)
    commit(world, b"password")
    replace_owner(world)
    before = {data for sector, data in world.disk.sectors.items() if sector >= FIRST_AREA_SECTOR}
    world.rotate_keys()
    world.run(2_000)

    assert before and not before & set(world.disk.sectors.values())
    assert "key" in inspect_disk(world.disk.read, world.block, KeyRingCipher([FIRST_SECRET])).damage
    assert inspect_disk(world.disk.read, world.block, KeyRingCipher(world.secrets[:1])).image == b"password"


def test_what_a_disk_held_before_it_was_prepared_is_overwritten():
    world = DiskWorld(1, 1, reservations=False)
    world.nodes[1].crash()
    world.disk.sectors[0] = layout.encode_superblock(replace(world.block, residue=True))
    world.disk.sectors[FIRST_AREA_SECTOR + 700] = b"password".ljust(SECTOR_BYTES)
    world.nodes[1].start()
    world.run(8_000)

    assert b"password" not in content(world)


def test_a_changed_entry_with_a_correct_checksum_is_not_applied():
    world = DiskWorld(1, 2, reservations=False)
    owner = settled(world)
    other = world.nodes[owner % 2 + 1]
    other.crash()
    commit(world, b"genuine")
    world.nodes[owner].crash()
    location = location_of(world)
    sector = layout.area_start(world.block, location.area) + location.log_start
    (stored,) = layout.decode_batch(world.disk.sectors[sector], location, 0).commands
    world.disk.sectors[sector] = layout.encode_batch(location, 0, 1, [stored[:-1] + bytes([stored[-1] ^ 1])])
    other.start()
    world.run(8_000)

    assert other.state.commands == []
    assert "quorum-damaged" in dict(other.problems)


@BOTH
@pytest.mark.parametrize("seed", range(2))
def test_random_faults_while_earlier_logs_are_overwritten(seed, reservations):
    world = run_random_faults(seed, reservations=reservations, rotates_keys=True)
    world.run(LATE_WRITE_MS + 2_000)

    assert not location_of(world).residue
    assert not inspect_disk(world.disk.read, world.block, KeyRingCipher(world.secrets[:1])).damage
