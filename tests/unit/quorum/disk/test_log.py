"""Tests of the quorum disk log: scripted scenarios and random faults."""

from __future__ import annotations

import dataclasses
import random

import pytest

from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.model.ids import NodeId
from clussvc.model.settings import LAN, disk_timing
from clussvc.quorum.disk import layout
from clussvc.quorum.disk.arbitration import log_of
from clussvc.quorum.disk.layout import (
    FIRST_SLOT_SECTOR,
    LATE_WRITE_MS,
    PREVIOUS_BOOT_WRITE_MS,
    SECTOR_BYTES,
    SLOT_SECTORS,
    Superblock,
)
from clussvc.quorum.disk.log import QuorumDiskLog
from clussvc.quorum.disk.messages import DiskFailed, DiskRequest, OwnerAnnouncement, Perform, Read, Write
from clussvc.quorum.disk.owner_lease import DiskRole
from tests.unit.quorum.disk.disk_world import TIMING, DiskNode, DiskWorld, ListState

BOTH = pytest.mark.parametrize("reservations", [True, False], ids=["reservations", "leases"])


def settled(world: DiskWorld, limit_ms: int = 10_000) -> int:
    """Run until the disk has an owner and every running node has all entries. Return the owner."""
    end = world.now_ms + limit_ms
    while world.now_ms < end:
        world.run(50)
        owner = world.owner()
        if owner is None:
            continue
        running = [node for node in world.nodes.values() if node.log is not None and node.id not in world.disconnected]
        if all(node.state.commands == owner.state.commands for node in running):
            return owner.id
    each = [(node.id, node.log and (node.log.role, node.log.index), node.problems) for node in world.nodes.values()]
    raise AssertionError(f"the cluster does not settle: {each}")


@BOTH
def test_one_of_the_nodes_takes_an_empty_disk(reservations: bool) -> None:
    world = DiskWorld(1, 3, reservations=reservations)
    owner = settled(world)
    world.propose(owner, b"a")
    world.propose(owner % 3 + 1, b"b")
    world.run(1_000)
    settled(world)
    assert sorted(world.acknowledged) == [b"a", b"b"]
    world.check()
    assert len(world.owners) == 1


@BOTH
def test_the_next_owner_continues_the_log(reservations: bool) -> None:
    """The takeover needs little more than one disk lease, and keeps all acknowledged entries."""
    world = DiskWorld(2, 2, reservations=reservations)
    first = settled(world)
    for number in range(20):
        world.propose(first, b"entry %d" % number)
    world.run(500)
    assert len(world.acknowledged) == 20
    world.nodes[first].crash()
    crashed_ms = world.now_ms
    assert settled(world) != first
    assert world.now_ms - crashed_ms <= TIMING.hold_ms + TIMING.poll_ms + 200
    world.check()
    world.nodes[first].start()
    world.run(2_000)
    assert settled(world) != first
    world.check()


@BOTH
def test_a_released_disk_is_taken_over_at_once(reservations: bool) -> None:
    world = DiskWorld(3, 2, reservations=reservations)
    first = settled(world)
    world.nodes[first].act(lambda log: log.give_back(now_ms=world.now_ms))
    world.nodes[first].leader = None
    start_ms = world.now_ms
    while world.owner() is None or world.owner() is world.nodes[first]:
        world.run(10)
        assert world.now_ms - start_ms < TIMING.hold_ms


@BOTH
def test_a_full_log_is_compacted_into_a_snapshot(reservations: bool) -> None:
    """Every node ends up with all entries, including one that was away and a new owner."""
    world = DiskWorld(4, 3, reservations=reservations, log_bytes_max=1)
    owner = settled(world)
    away = owner % 3 + 1
    world.nodes[away].crash()
    for number in range(2_000):
        world.propose(owner, b"entry %d" % number)
        world.run(5)
    world.run(2_000)
    assert len(world.acknowledged) == 2_000
    place = world.nodes[owner].log._owner.writer._location  # type: ignore[union-attr]
    assert place is not None
    assert place.generation > 0
    world.nodes[away].start()
    settled(world)
    world.nodes[owner].crash()
    settled(world)
    world.check()


@BOTH
def test_a_disk_stall_shorter_than_the_disk_lease_is_harmless(reservations: bool) -> None:
    world = DiskWorld(5, 2, reservations=reservations)
    owner = settled(world)
    world.nodes[owner].stalled_until_ms = world.now_ms + TIMING.hold_ms // 2
    world.propose(owner, b"x")
    world.run(2_000)
    assert world.acknowledged == [b"x"]
    assert len(world.owners) == 1


@BOTH
def test_a_longer_disk_stall_ends_the_ownership(reservations: bool) -> None:
    """Commands proposed during the stall are not acknowledged, and another node takes over."""
    world = DiskWorld(6, 2, reservations=reservations)
    owner = settled(world)
    world.nodes[owner].stalled_until_ms = world.now_ms + 3 * TIMING.hold_ms
    world.propose(owner, b"x")
    world.run(TIMING.hold_ms + 5)
    assert world.nodes[owner].held is None
    assert not world.acknowledged
    assert settled(world) != owner
    world.run(10_000)
    world.check()


@BOTH
def test_a_single_node_retakes_its_disk(reservations: bool) -> None:
    """It does so after a stall and after a restart."""
    world = DiskWorld(12, 1, reservations=reservations)
    assert settled(world) == 1
    world.propose(1, b"before")
    world.run(100)
    world.nodes[1].stalled_until_ms = world.now_ms + 5_000
    world.run(5_100)
    start_ms = world.now_ms
    assert settled(world) == 1
    assert world.now_ms - start_ms < 3 * TIMING.hold_ms
    world.nodes[1].crash()
    world.nodes[1].start()
    start_ms = world.now_ms
    assert settled(world) == 1
    # It waits until no write of its previous process can be in flight.
    assert PREVIOUS_BOOT_WRITE_MS <= world.now_ms - start_ms < PREVIOUS_BOOT_WRITE_MS + 3 * TIMING.hold_ms
    assert world.acknowledged == [b"before"]
    world.check()


@BOTH
def test_a_long_running_node_takes_a_new_disk_at_once(reservations: bool) -> None:
    """Its leases from the old disk would not last through the wait for a previous process's writes."""
    world = DiskWorld(12, 1, reservations=reservations)
    assert settled(world) == 1
    world.run(PREVIOUS_BOOT_WRITE_MS)
    world.nodes[1].crash()
    start_ms = world.now_ms
    world.nodes[1].start(service_started_ms=start_ms - PREVIOUS_BOOT_WRITE_MS)
    assert settled(world) == 1
    assert world.now_ms - start_ms < 3 * TIMING.hold_ms


@BOTH
def test_only_the_owner_loses_the_disk(reservations: bool) -> None:
    world = DiskWorld(7, 3, reservations=reservations)
    owner = settled(world)
    world.disconnected.add(owner)
    world.run(TIMING.hold_ms + 5)
    assert world.nodes[owner].held is None
    assert settled(world) != owner
    assert world.nodes[owner].problems
    world.disconnected.clear()
    world.run(2_000)
    settled(world)
    world.check()


@BOTH
def test_all_nodes_lose_the_disk_and_get_it_back(reservations: bool) -> None:
    world = DiskWorld(8, 3, reservations=reservations)
    settled(world)
    world.disconnected |= {1, 2, 3}
    world.run(5_000)
    assert world.owner() is None
    world.disconnected.clear()
    settled(world)
    world.check()


@BOTH
def test_the_better_connected_node_gets_the_disk(reservations: bool) -> None:
    """With the link between two nodes cut, an owner without client networks yields and does not take the disk back."""
    world = DiskWorld(9, 2, reservations=reservations)
    owner = settled(world)
    other = 3 - owner
    world.cut_link(1, 2)
    world.run(3_000)
    assert world.owner() is world.nodes[owner], "the owner has clients too, so it stays"
    world.nodes[owner].clients = 0
    world.run(2_000)
    assert world.owner() is world.nodes[other]
    assert world.nodes[owner].yielded_to == [other]
    world.run(5_000)
    assert world.owner() is world.nodes[other]
    world.check()


@BOTH
def test_an_owner_without_clients_stays_if_no_other_node_has_any(reservations: bool) -> None:
    world = DiskWorld(10, 2, reservations=reservations)
    owner = settled(world)
    for node in world.nodes.values():
        node.clients = 0
    world.cut_link(1, 2)
    world.run(5_000)
    assert world.owner() is world.nodes[owner]


def test_a_preempted_owner_is_refused_by_the_device() -> None:
    """The owner froze while writing, and the device rejects its remaining writes."""
    world = DiskWorld(11, 2, reservations=True)
    owner = settled(world)
    world.nodes[owner].frozen_until_ms = world.now_ms + 5_000
    world.run(3_000)
    assert world.owner() is world.nodes[3 - owner]
    assert owner not in world.disk.registered
    world.run(4_000)
    settled(world)
    world.check()


@pytest.mark.suite("exhaustive")
@BOTH
@pytest.mark.parametrize("seed", range(3))
def test_random_faults(seed: int, reservations: bool) -> None:
    run_random_faults(seed, reservations=reservations)


def run_random_faults(seed: int, *, reservations: bool, rotates_keys: bool = False) -> DiskWorld:
    """Inject all kinds of faults for half a minute, then heal everything."""
    world = DiskWorld(seed, 2 + seed % 4, reservations=reservations, log_bytes_max=1 if seed % 3 else 4096 * 1024)
    rng = world.random
    count = 0
    for step in range(60):
        world.run(rng.randint(50, 900))
        if rotates_keys and step % 6 == 5:
            world.rotate_keys()
        numbers = sorted(world.nodes)
        number = rng.choice(numbers)
        node = world.nodes[number]
        match rng.randrange(9):
            case 0:
                if node.log is None:
                    node.start()
                else:
                    node.crash()
            case 1:
                node.stalled_until_ms = world.now_ms + rng.randint(10, 3_000)
            case 2:
                node.frozen_until_ms = world.now_ms + rng.randint(10, 3_000)
            case 3:
                other = rng.choice(numbers)
                if other != number:
                    world.cut_link(number, other)
            case 4:
                world.heal()
            case 5:
                world.disconnected ^= {number}
            case 6:
                node.clients = rng.choice((0, 1, 2))
            case _:
                for each in numbers:
                    if world.nodes[each].log is None and rng.random() < 0.5:
                        world.nodes[each].start()
        for each in numbers:
            for _ in range(rng.choice((0, 1, 5))):
                count += 1
                world.propose(each, b"command %d %s" % (count, b"x" * rng.choice((1, 100, 9_000))))
    world.heal()
    world.disconnected.clear()
    for node in world.nodes.values():
        node.clients = 1
        if node.log is None:
            node.start()
    world.run(4_000)
    settled(world)
    world.check()
    return world


def test_a_late_slot_write_never_replaces_a_newer_one() -> None:
    """A slot write times out and takes effect long after the node has written newer ones."""
    world = DiskWorld(13, 2, reservations=False)
    owner = settled(world)
    late: list[Write] = []
    ask = world.submit

    def lose_one(node: DiskNode, log: QuorumDiskLog, request: DiskRequest) -> None:
        if late or node.id != owner or not isinstance(request, Write) or request.sector > SLOT_SECTORS:
            ask(node, log, request)
            return
        late.append(request)
        lost = DiskFailed(code="device-lost", detail="no answer")
        world.later(20, lambda: node.act(lambda log: log.answered(lost, now_ms=world.now_ms)))

    world.submit = lose_one  # type: ignore[method-assign]
    world.run(TIMING.renew_ms + 100)
    (write,) = late
    before = world.disk.sectors.get(write.sector)
    # Renew often enough that every other copy is reused many times.
    world.run(LATE_WRITE_MS - 2 * TIMING.renew_ms)
    assert settled(world) == owner
    assert world.disk.sectors.get(write.sector) == before
    slots = layout.decode_slots(world.disk.read(FIRST_SLOT_SECTOR, SLOT_SECTORS), world.block.disk)
    world.disk.put(owner, write.sector, write.data)
    assert slots == layout.decode_slots(world.disk.read(FIRST_SLOT_SECTOR, SLOT_SECTORS), world.block.disk)
    world.run(2 * LATE_WRITE_MS)
    assert world.disk.sectors[write.sector] != write.data


@BOTH
def test_a_damaged_log_is_reset_only_on_request(reservations: bool) -> None:
    """No node takes it over until one is started with reset_log. All nodes then get that node's state."""
    world = DiskWorld(14, 3, reservations=reservations)
    owner = settled(world)
    for number in range(50):
        world.propose(owner, b"entry %d" % number)
        world.run(20)
    world.run(1_000)
    settled(world)
    for node in world.nodes.values():
        node.crash()
    place = log_of(layout.decode_slots(world.disk.read(FIRST_SLOT_SECTOR, SLOT_SECTORS), world.block.disk))
    assert place is not None
    damaged = layout.area_start(world.block, place.area) + place.log_start + 20
    world.disk.sectors[damaged] = bytes(SECTOR_BYTES)
    # The chosen node's state survives, however old it is.
    chosen = world.nodes[owner % 3 + 1]
    chosen.state.commands = chosen.state.commands[:10]
    for node in world.nodes.values():
        node.state.commands = node.state.commands[:10]
        node.start()
    world.run(20_000)
    assert all(node.held is None for node in world.nodes.values())
    said = [text for node in world.nodes.values() for code, text in node.problems if code == "quorum-damaged"]
    assert said and all("--resetquorumlog" in text and "--force-quorum NODE,..." in text for text in said)

    chosen.crash()
    chosen.start(reset_log=True)
    world.run(30_000)
    assert world.owner() is not None
    world.propose(chosen.id, b"after")
    world.run(2_000)
    assert {tuple(node.state.commands) for node in world.nodes.values()} == {
        (*(b"entry %d" % number for number in range(10)), b"after")
    }


@pytest.mark.parametrize("after_ms", range(0, 500, 50))
def test_a_disk_lease_keeps_its_expiry_when_the_timing_gets_faster(after_ms: int) -> None:
    """The owner renews with the faster timing and then stalls. The others still wait for its earlier, longer lease."""
    slow, quick = disk_timing(LAN, 1_000), disk_timing(LAN, 100)
    world = DiskWorld(7, 2, reservations=False)
    for node in world.nodes.values():
        node.act(lambda log: log.set_timing(slow, now_ms=world.now_ms))
    world.run(2_000)
    first = settled(world)
    for node in world.nodes.values():
        node.act(lambda log: log.set_timing(quick, now_ms=world.now_ms))
    world.run(after_ms)
    world.cut_link(1, 2)
    world.nodes[first].stalled_until_ms = world.now_ms + 3_000
    start_ms = world.now_ms
    # The simulator itself asserts that there are never two owners.
    while (owner := world.owner()) is None or owner.id == first:
        world.run(1)
        # A late write of the stalled owner restarts the wait.
        assert world.now_ms < start_ms + 2 * slow.hold_ms + 500
    world.check()


# --- the end of a log ------------------------------------------------------------------------------------------------


@BOTH
def test_no_entry_follows_the_last_one(reservations: bool) -> None:
    """The owner releases the disk and marks it as left, and no node owns it again.

    All nodes have the same entries, including one that was down and reads the end on its own.
    """
    world = DiskWorld(11, 3, reservations=reservations)
    owner = settled(world)
    away = owner % 3 + 1
    world.nodes[away].crash()
    for command in (b"a", b"the last one", b"b", b"c"):
        world.propose(owner, command)
    world.run(500)
    assert world.owner() is None
    assert world.acknowledged == [b"a", b"the last one"]
    assert world.refused == {b"b", b"c"}
    block = layout.decode_superblock(world.disk.sectors[0])
    assert block is not None and block.left
    assert not world.disk.registered
    owners = list(world.owners)
    for node in world.nodes.values():
        if node.log is not None:
            assert node.log.finished
            world.propose(node.id, b"d")
            node.crash()
    world.nodes[away].start()
    world.run(PREVIOUS_BOOT_WRITE_MS + 3_000)
    assert world.nodes[away].state.commands == [b"a", b"the last one"]
    assert world.nodes[away].log.finished  # type: ignore[union-attr]
    assert world.owners == owners
    assert world.refused == {b"b", b"c", b"d"}


@BOTH
def test_a_reinitialized_disk_is_not_written_by_nodes_of_the_old_cluster(reservations: bool) -> None:
    """It may now hold another cluster's log. The owner gives it up at once."""
    world = DiskWorld(12, 2, reservations=reservations)
    settled(world)
    fresh = dataclasses.replace(world.block, disk=8)
    before = {0: layout.encode_superblock(fresh)}
    world.run(100)
    world.disk.sectors.clear()
    world.disk.sectors.update(before)
    world.run(10_000)
    # One write of the owner may have been in flight. No node has written after reading the new superblock.
    written = set(world.disk.sectors) - set(before)
    assert len(written) <= 1
    assert world.owner() is None
    for node in world.nodes.values():
        words = ("reinitialized", "Start any other node", "--force-quorum NODE,...", "cluster node force-cleanup")
        assert all(word in node.problems[-1][1] for word in words)


@pytest.mark.parametrize(
    ("code", "most"), [("device-unsuitable", 11), ("quorum-damaged", 11), ("device-lost", 200)], ids=str
)
def test_a_wrong_disk_is_polled_less_often(code: str, most: int) -> None:
    """Each poll reopens it, which costs a session. An unresponsive disk is polled often, since it may return
    any time.
    """
    log = QuorumDiskLog(
        node=NodeId(1),
        boot=1,
        key=0,
        superblock=Superblock(cluster="c", cluster_name="C", disk=7, sectors=12_800, prepared_ms=0),
        cipher=KeyRingCipher([b"secret"]),
        timing=TIMING,
        state=ListState(1),
        index=0,
        log_bytes_max=1 << 20,
        rng=random.Random(1),
        now_ms=0,
    )
    log.contest(wanted=True, client_networks=1, now_ms=0)
    looks = 0
    for now_ms in range(0, 10_000, 10):
        log.tick(now_ms=now_ms)
        for action in log.take():
            if isinstance(action, Perform):
                looks += 1
                log.answered(DiskFailed(code=code, detail="it is another one"), now_ms=now_ms)
    assert most // 2 <= looks <= most


@BOTH
def test_a_node_too_far_behind_to_start_the_log_names_the_remedy(reservations: bool) -> None:
    """The log on an empty disk continues the previous log, so a node that has not read that to its end cannot
    start it.
    """
    world = DiskWorld(13, 2, reservations=reservations)
    world.block = dataclasses.replace(world.block, base_index=5)
    world.disk.sectors[0] = layout.encode_superblock(world.block)
    for node in world.nodes.values():
        node.crash()
        node.start()
    world.run(20_000)
    assert world.owner() is None
    for node in world.nodes.values():
        code, text = node.problems[-1]
        assert code == "quorum-behind"
        assert "Start a node that was up when this disk was chosen" in text and "--force-quorum NODE,..." in text


@BOTH
def test_an_owner_whose_clock_was_paused_follows_its_successor(reservations: bool) -> None:
    """After a virtual machine is paused its disk lease seems valid, but the disk shows a legitimate successor."""
    world = DiskWorld(3, 2, reservations=reservations)
    owner = world.nodes[settled(world)]
    other = next(node for node in world.nodes.values() if node is not owner)
    paused, paused_ms = owner.log, world.now_ms
    assert paused is not None
    owner.crash()
    settled(world)
    assert other.log is not None

    paused.received(other.id, OwnerAnnouncement(epoch=other.log.epoch, index=other.log.index), now_ms=paused_ms)
    while requests := [each.request for each in paused.take() if isinstance(each, Perform)]:
        paused.answered(performed(world, owner.id, requests[-1]), now_ms=paused_ms)

    assert paused.role is DiskRole.FOLLOWING


def performed(world: DiskWorld, node: NodeId, request: DiskRequest) -> bytes | DiskFailed:
    if isinstance(request, Read):
        return world.disk.read(request.sector, request.count)
    assert isinstance(request, Write)
    accepted = world.disk.put(node, request.sector, request.data)
    return b"" if accepted else DiskFailed(code="reservation-conflict", detail="refused")
