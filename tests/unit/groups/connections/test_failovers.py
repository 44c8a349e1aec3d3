"""Which connections are tickled, and when, among three nodes that exchange real messages."""

import itertools
import random
from dataclasses import replace
from ipaddress import ip_address

import pytest

from clussvc.groups.connections import tracker as rules
from clussvc.groups.connections.replication import ACCEPTED, MESSAGE_BYTES, REFUSED, ReceivedLists, messages
from clussvc.groups.connections.table import BUCKETS, Table
from clussvc.groups.connections.tracker import Offer, TrackedAddress, Tracker

ADDRESS = ip_address("192.0.2.50")
FIRST = TrackedAddress(
    resource="IP", group="G", address=ADDRESS, owner=1, epoch=1, online_since_ms=1, serves=True, candidates={1, 2, 3}
)
STEP_MS = 300
SESSIONS = itertools.count()


def clients(*numbers):
    return {number.to_bytes(8) for number in numbers}


class Node:
    """The service of one node, and the sockets of its kernel."""

    def __init__(self, number, address, now_ms):
        self.tracker, self.received = Tracker(number, address, now_ms), ReceivedLists(number)
        self.session, self.sent, self.sockets, self.has_lease = next(SESSIONS), {}, set(), True


class World:
    def __init__(self):
        self.address, self.now_ms = FIRST, 0
        self.nodes = {number: Node(number, FIRST, 0) for number in (1, 2, 3)}
        self.tickles = []
        """The time, the node and the connection of each tickle."""

    def crash(self, number):
        del self.nodes[number]
        self.address = replace(self.address, candidates=set(self.nodes))

    def boot(self, number):
        self.address = replace(self.address, candidates={*self.nodes, number})
        self.nodes[number] = Node(number, self.address, self.now_ms)

    def assign(self, owner, *, serves=True):
        epoch = self.address.epoch + 1
        self.address = replace(self.address, owner=owner, epoch=epoch, online_since_ms=self.now_ms, serves=serves)

    def run(self, duration_ms=3 * STEP_MS):
        """Return the connections that are tickled in that time."""
        before = len(self.tickles)
        for _ in range(duration_ms // STEP_MS):
            self.now_ms += STEP_MS
            for node in self.nodes.values():
                node.received.update({ADDRESS: self.address})
            for number, node in self.nodes.items():
                self._step(number, node)
        return {entry for _, _, entry in self.tickles[before:]}

    def _step(self, number, node):
        tracker = node.tracker
        tracker.update(self.address, self.now_ms)
        for _, table in node.received.take_orphans():
            tracker.inherit(table, self.now_ms)
        if tracker.needs_scans:
            tracker.observe(Table.of(8, node.sockets), self.now_ms, is_usable=node.has_lease)
        if tracker.round_due_ms is not None and tracker.round_due_ms <= self.now_ms and node.has_lease:
            tracker.begin_round(self.now_ms)
            for settled, bucket in itertools.product((False, True), range(BUCKETS)):
                for entry in tracker.targets(bucket, settled=settled):
                    assert number == self.address.owner and entry not in node.sockets
                    self.tickles.append((self.now_ms, number, entry))
            tracker.end_round()
        sent, node.sent = node.sent, {}
        for target, offer in tracker.offers().items():
            if peer := self.nodes.get(target):
                parts = messages(ADDRESS, offer, sent.get(target), node.session)
                if all(peer.received.receive(number, each) == ACCEPTED for each in parts):
                    node.sent[target] = offer


@pytest.fixture
def world():
    world = World()
    world.nodes[1].sockets = clients(1, 2, 3)
    assert set() == world.run()
    return world


def test_a_crash_tickles_the_open_connections_in_a_few_rounds(world):
    world.nodes[1].sockets -= clients(3)
    assert set() == world.run()
    world.crash(1)
    world.assign(2)
    began_ms = world.now_ms + STEP_MS

    assert clients(1, 2) == world.run(120_000)
    times = [at_ms - began_ms for at_ms, _, entry in world.tickles if entry in clients(1)]
    assert [0, 600, 1_500, 3_000, 6_000, 12_000, 24_000, 48_000] == times
    world.assign(3)
    assert set() == world.run()


def test_a_planned_move_includes_a_connection_that_was_not_listed_yet(world):
    world.nodes[1].sockets |= clients(4)
    world.assign(2)

    assert clients(1, 2, 3, 4) == world.run()


def test_tickles_wait_for_the_server_but_not_for_ever(world):
    world.crash(1)
    world.assign(2, serves=False)
    assert set() == world.run(rules.SERVER_WAIT_MS)
    assert clients(1, 2, 3) == world.run(60_000)
    assert set() == world.run(60_000)

    world.address = replace(world.address, serves=True)
    assert clients(1, 2, 3) == world.run(STEP_MS)


@pytest.mark.parametrize("between_ms", [0, STEP_MS, 20_100])
def test_a_second_failover_finds_the_connections_of_both_owners(world, between_ms):
    world.crash(1)
    world.assign(2, serves=False)
    world.nodes[2].sockets = clients(4) if between_ms else set()
    world.run(between_ms)
    expected = clients(1, 2, 3) | world.nodes[2].sockets
    world.crash(2)
    world.assign(3)

    assert expected == world.run()


def test_a_new_owner_without_a_list_gets_it_from_a_third_node(world):
    world.crash(1)
    world.boot(2)
    world.assign(2)

    assert clients(1, 2, 3) == world.run()


def test_a_node_that_has_lost_its_copy_gets_it_again(world):
    world.crash(3)
    world.boot(2)
    world.run()
    world.crash(1)
    world.assign(2)

    assert clients(1, 2, 3) == world.run()


@pytest.mark.parametrize("new_epoch", [False, True])
def test_an_owner_that_has_forgotten_its_connections_gets_them_back(world, new_epoch):
    world.boot(1)
    if new_epoch:
        world.assign(1)

    assert clients(1, 2, 3) == world.run()


def test_a_restart_tickles_the_sockets_that_vanished_with_the_address(world):
    world.nodes[1].sockets = clients(3)
    world.address = replace(world.address, online_since_ms=world.now_ms)

    assert clients(1, 2) == world.run()


def test_a_resumed_group_keeps_its_connections(world):
    world.nodes[1].has_lease = False
    world.address = replace(world.address, owner=None, online_since_ms=None, serves=False)
    world.run()
    world.nodes[1].has_lease = True
    world.assign(1)

    assert set() == world.run(9_000)


def test_a_client_that_reconnects_from_the_same_port_is_left_alone(world):
    world.crash(1)
    world.assign(2)
    world.run()
    world.nodes[2].sockets = clients(1)

    assert clients(2, 3) == world.run(9_000)


def test_the_lists_are_limited_and_prefer_new_orphans(monkeypatch):
    monkeypatch.setattr(rules, "CONNECTIONS_MAX", 10)
    monkeypatch.setattr(rules, "ORPHANS_MAX", 20)
    tracker = Tracker(1, FIRST, 0)
    tracker.observe(Table.of(8, clients(*range(50))), 0, is_usable=True)
    assert 10 == len(tracker.offers()[2].table)

    tracker.inherit(Table.of(8, clients(*range(120))), 0)
    tracker.inherit(Table.of(8, clients(200, 201)), 0)
    assert 20 == len(tracker.orphans)
    assert clients(200, 201) <= set(tracker.orphans) <= clients(*range(50, 202))


@pytest.mark.parametrize("seed", range(10))
def test_random_failures_leave_no_listed_connection_without_a_tickle(seed):
    """``World`` also asserts that only the owner tickles, and never a connection for which it has a socket."""
    draw, world, numbers, lost = random.Random(seed), World(), itertools.count(), set()
    for _ in range(12):
        owner = world.address.owner
        world.nodes[owner].sockets |= clients(next(numbers))
        world.run()
        lost |= world.nodes[owner].sockets
        world.nodes[owner].sockets = set()
        for number in draw.sample(sorted(world.nodes), draw.randrange(3)):
            world.boot(number)
        world.assign(draw.choice(sorted(world.nodes)), serves=draw.random() < 0.5)
    world.address = replace(world.address, serves=True)
    world.run()

    assert lost == {entry for _, _, entry in world.tickles}


def received_by_node_2():
    received = ReceivedLists(2)
    received.update({ADDRESS: FIRST})
    return received


def test_a_long_list_takes_several_messages_and_a_change_only_its_bucket():
    old = Offer(epoch=1, table=Table.of(8, clients(*range(40_000))), is_handover=False)
    new, received = replace(old, table=old.table - Table.of(8, clients(7))), received_by_node_2()
    whole, change = list(messages(ADDRESS, old, None, 1)), list(messages(ADDRESS, new, old, 1))

    assert 3 == len(whole) and max(map(len, whole)) < 1.1 * MESSAGE_BYTES
    assert 1 == len(change) and len(change[0]) < 2_000
    assert {ACCEPTED} == {received.receive(1, each) for each in (*whole, *change)}
    assert 39_999 == received.count(ADDRESS)


def test_messages_of_a_former_owner_and_damaged_ones_are_refused():
    offer, received = Offer(epoch=1, table=Table.of(8, clients(1)), is_handover=False), received_by_node_2()
    (good,) = messages(ADDRESS, offer, None, 1)
    (stale,) = messages(ADDRESS, replace(offer, epoch=0), None, 1)
    (handover,) = messages(ADDRESS, replace(offer, is_handover=True), None, 1)
    (unknown,) = messages(ip_address("192.0.2.51"), offer, None, 1)
    (uneven,) = messages(ADDRESS, replace(offer, table=Table(8, {0: b"short"})), None, 1)
    (huge, _) = messages(ADDRESS, replace(offer, table=Table(8, {0: bytes(MESSAGE_BYTES)})), None, 1)

    assert REFUSED == received.receive(3, good)
    for bad in (stale, handover, unknown, uneven, huge, b"", good[:22], good[:-1], b"\2" + good[1:]):
        assert REFUSED == received.receive(1, bad)
    assert 0 == received.count(ADDRESS)
    assert ACCEPTED == received.receive(1, good)
