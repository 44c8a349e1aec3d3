"""Arbitration when heartbeats are lost but the cluster network works: one side serves, and the others report it."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from clussvc.model.ids import HostId
from clussvc.nlb.protocol.arbitration import Arbiter
from clussvc.nlb.protocol.messages import (
    ArbitrationClaim,
    ClaimAnswered,
    ClaimVerdict,
    ClientTrafficSeen,
    Control,
    HostsConfigured,
    HostsOnline,
    LinkChanged,
    ResourcesOnline,
)
from tests.unit.nlb.protocol.wire import Wire

HOSTS = (1, 2, 3)


def farm() -> Wire:
    """Return three hosts that have just started and can send each other claims."""
    wire = Wire(*HOSTS)
    for number in HOSTS:
        wire.send(number, HostsConfigured(hosts=frozenset(map(HostId, HOSTS))))
        wire.send(number, HostsOnline(hosts=frozenset(map(HostId, HOSTS))))
    return wire


def serve(wire: Wire, for_ms: int, clients_reach: tuple[int, ...] = HOSTS) -> tuple[int, ...]:
    """Run with client traffic, check that no bucket has two owners, and return each host's share."""
    for _ in range(for_ms // 50):
        wire.run(50)
        for number in clients_reach:
            if number in wire.hosts and wire.hosts[number].needs_client_polling:
                wire.send(number, ClientTrafficSeen())
        for bucket in range(60):
            takers = [
                host for host, table in wire.tables.items() if table.active and table.slots[1].owners[bucket] == host
            ]
            assert len(takers) <= 1, (wire.now_ms, bucket, takers)
    return tuple(wire.owned(number) if number in wire.hosts else 0 for number in HOSTS)


LOSSES: dict[str, tuple[Callable[[int, int], bool], tuple[int, ...]]] = {
    "all": (lambda sender, receiver: True, (60, 0, 0)),
    "both ways for host 1": (lambda sender, receiver: 1 in (sender, receiver), (0, 30, 30)),
    "from host 1": (lambda sender, receiver: sender == 1, (0, 30, 30)),
    "to host 1": (lambda sender, receiver: receiver == 1, (0, 30, 30)),
}


@pytest.mark.parametrize("name", LOSSES)
def test_one_side_serves_while_heartbeats_are_lost(name: str) -> None:
    """The larger side wins, then the lowest host id. The other hosts report the loss and rejoin afterwards."""
    lost, shares = LOSSES[name]
    wire = farm()
    assert (20, 20, 20) == serve(wire, 1_000)
    wire.lost = lambda sender, receiver, heartbeat: lost(sender, receiver)

    assert shares == serve(wire, 1_500)
    assert shares == serve(wire, 3_000)
    assert [not share for share in shares] == ["heartbeats" in wire.hosts[each].isolation for each in HOSTS]
    wire.lost = None
    assert (20, 20, 20) == serve(wire, 1_500)
    assert not any(wire.hosts[each].isolation for each in HOSTS)


def test_hosts_that_start_without_heartbeats_elect_one() -> None:
    """When the elected host dies, another takes over."""
    wire = farm()
    wire.lost = lambda *_: True
    assert (60, 0, 0) == serve(wire, 2_000)
    wire.remove(1)
    assert (0, 60, 0) == serve(wire, 3_000)


def test_side_with_client_traffic_serves() -> None:
    """It beats a larger side, even if the clients appear there only later."""
    wire = farm()
    serve(wire, 1_000)
    wire.lost = lambda sender, receiver, heartbeat: 3 in (sender, receiver)
    assert (30, 30, 0) == serve(wire, 4_000, clients_reach=())
    assert (0, 0, 60) == serve(wire, 3_000, clients_reach=(3,))


def test_a_host_whose_server_is_down_gives_way_to_a_standby() -> None:
    wire = farm()
    wire.lost = lambda *_: True
    serve(wire, 2_000)
    wire.send(1, ResourcesOnline(names=frozenset()))
    assert (0, 60, 0) == serve(wire, 4_000)


def test_dead_or_disconnected_host_is_replaced_within_the_detection_time() -> None:
    """Host 3 has lost its link and grants the claim. Host 2 is dead and unreachable."""
    wire = farm()
    serve(wire, 1_000)
    wire.lost = lambda sender, receiver, heartbeat: sender == 3
    wire.send(3, LinkChanged(up=False))
    assert (30, 30, 0) == serve(wire, 550)
    wire.remove(2)
    assert (60, 0, 0) == serve(wire, 550)
    assert not any(host.isolation for host in wire.hosts.values())


def test_stopping_a_standby_withdraws_its_report() -> None:
    wire = farm()
    wire.lost = lambda *_: True
    serve(wire, 2_000)
    assert wire.hosts[2].isolation
    wire.control(2, Control.STOP)
    assert not wire.hosts[2].isolation


def test_a_host_that_leaves_before_it_has_a_map_can_join_later() -> None:
    """After rejoining, it must not announce an agreement that it computed before leaving."""
    wire = Wire(1, 2)
    wire.run(100)
    wire.control(2, Control.STOP)
    wire.control(2, Control.START)
    wire.run(1_000)
    assert (30, 30) == (wire.owned(1), wire.owned(2))


@pytest.mark.parametrize("void", [Arbiter.reset, lambda arbiter: arbiter.record_heartbeat(HostId(2))])
def test_a_late_grant_does_not_count(void: Callable[[Arbiter], None]) -> None:
    """A grant is void if this host lost its map, or received the other's heartbeat, after sending the claim."""
    arbiter, other = Arbiter(), HostId(2)
    claim = ArbitrationClaim(
        host=HostId(1), side=frozenset({HostId(1)}), hears_clients=True, served_rules=1, has_map=True
    )
    first = arbiter.send(other, claim, 0)
    void(arbiter)
    second = arbiter.send(other, claim, 10)

    assert not arbiter.record_verdict(ClaimAnswered(host=other, ticket=first.ticket, verdict=ClaimVerdict.GRANTED), 20)
    assert [other] == arbiter.undecided({other})
    assert arbiter.record_verdict(ClaimAnswered(host=other, ticket=second.ticket, verdict=ClaimVerdict.GRANTED), 30)
    assert [] == arbiter.undecided({other})


def test_buckets_of_a_dead_host_do_not_stay_dirty() -> None:
    """The dead host's clients must get a reset, even from a host that did not lead and so never saw a verdict."""
    wire = farm()
    serve(wire, 1_000)
    wire.remove(3)
    assert (30, 30, 0) == serve(wire, 1_000)
    assert [0, 0] == [wire.tables[number].slots[1].dirty for number in (1, 2)]
