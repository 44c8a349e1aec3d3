"""Heartbeats at the limits of their fields. A report has only 32 bits of a sequence number and of a boot number."""

from __future__ import annotations

import pytest

from clussvc.consensus.transport.heartbeats import parse_heartbeat
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.heartbeat import ReceivedHeartbeat, remembered_later_boot
from clussvc.system.native import Heartbeats
from tests.unit.system.native.reference import CONTENT, HEADER, PEER_REPORT
from tests.unit.system.native.test_heartbeats import KEY, MEMBER, datagram, vouch

WRAP = 2**32
CAPPED_MS = 2**32 - 1


def aged(node: int, sent: int, **options: int) -> Heartbeats:
    """Return one of two nodes, which has already sent so many heartbeats."""
    native = Heartbeats(node, 1, KEY, level=3, sent=sent, **options)
    native.set_peers((3 - node,), 0)
    vouch(native, until_ms=2**62)
    return native


def last_received(native: Heartbeats) -> ReceivedHeartbeat:
    return parse_heartbeat(native.take()[-1])


def reporting(boot: int, seq: int, silent_ms: int) -> bytes:
    """Return a heartbeat of node 2 with this report on node 1."""
    report = PEER_REPORT.pack(1, boot % WRAP, seq % WRAP, silent_ms, 0)
    return datagram(1, body=CONTENT.pack(MEMBER, 0, 0, 7, 1, 1) + report)


@pytest.mark.parametrize("short", [False, True])
@pytest.mark.parametrize("limit", [2**31, WRAP, 2 * WRAP, 40 * WRAP])
def test_every_heartbeat_is_acknowledged_across_a_limit(limit: int, short: bool) -> None:
    """The acknowledgements are three heartbeats late, so some cross the limit on their way."""
    one, two = aged(1, limit - 10), aged(2, 0, short_peers=1 if short else 15)
    replies = []
    for now_ms in range(100, 2_100, 100):
        assert two.receive(one.compose(now_ms), now_ms)[0] == "received"
        full = two.compose(now_ms)
        replies.append(two.compose_short(1) if short else full)
        if len(replies) > 3:
            one.receive(replies.pop(0), now_ms)
            received = last_received(one)
            assert received.acknowledged_ms == now_ms - 300
            assert received.heartbeat.receives(NodeId(1), 0)


@pytest.mark.parametrize("sent", [WRAP - 2, WRAP - 1, WRAP, WRAP + 5])
def test_a_restart_in_place_continues_after_any_number(sent: int) -> None:
    """An earlier release may have stopped at a number that this one skips. Its send times are not known."""
    one = aged(1, sent)
    one.receive(reporting(1, sent, 0), 50)
    seq = HEADER.unpack_from(one.compose(100))[-1]

    assert last_received(one).acknowledged_ms is None
    assert sent < seq == one.statistics()["composed"]


def test_a_report_from_the_previous_wrap_gives_no_lease() -> None:
    """A peer that receives nothing repeats its last number, until that has the low bits of a recent heartbeat."""
    young, two = aged(1, 6), aged(2, 0)
    two.receive(young.compose(100), 100)
    old, now_ms = aged(1, WRAP + 6), 20 * WRAP
    old.compose(now_ms)
    old.receive(two.compose(now_ms), now_ms)

    assert last_received(old).acknowledged_ms is None


def test_the_report_of_a_last_will_gives_no_lease() -> None:
    """A reverted machine continues a boot whose will the peer has received."""
    one, two = aged(1, WRAP - 4), aged(2, 0)
    two.receive(one.compose(10), 10)
    two.receive(one.compose_will(1), 20)
    for now_ms in range(100, 1_000, 100):
        one.compose(now_ms)
        one.receive(two.compose(now_ms), now_ms)

        assert last_received(one).acknowledged_ms is None


@pytest.mark.parametrize(
    ("own", "remembered", "silent_ms", "later_boot"),
    [
        ((5, 100), (5, 200), 9_000, 5),
        ((5, 100), (5, 200), CAPPED_MS, 5),
        ((5, 100), (5, 200), 10, 0),
        ((5, 200), (5, 100), 9_000, 0),
        ((5, 200), (0, 0), 9_000, 0),
        ((5, WRAP - 100), (5, WRAP + 100), 9_000, 5),
        ((5, WRAP + 100), (5, WRAP + 200), 9_000, 5),
        ((5, WRAP + 100), (5, WRAP - 100), 9_000, 0),
        ((5, WRAP + 100), (5, 2**64 - 1), 9_000, 5),
        ((5, WRAP - 100), (5, 100), CAPPED_MS, 0),
        ((5, WRAP + 100), (5, 200), CAPPED_MS, 0),
        ((5, WRAP + 100), (6, 1), 9_000, 6),
        ((5, 1), (2**31 + 9, 1), 9_000, 2**31 + 9),
        ((2**31 + 9, 1), (5, 1), 9_000, 0),
        ((WRAP + 5, 1), (WRAP - 5, 1), 9_000, 0),
        ((WRAP + 5, 1), (WRAP + 6, 1), 9_000, WRAP + 6),
        ((WRAP + 5, 1), (WRAP + 5, 2), 9_000, WRAP + 5),
    ],
)
def test_a_revert_is_told_from_a_wrap(
    own: tuple[int, int], remembered: tuple[int, int], silent_ms: int, later_boot: int
) -> None:
    one = aged(1, 0)
    one.receive(reporting(*remembered, silent_ms), 100)
    boot, seq = own

    assert remembered_later_boot(last_received(one), NodeId(1), boot=boot, seq=seq, quiet_ms=5_000) == later_boot


def test_a_service_outlives_any_number_of_replaced_nodes() -> None:
    """The current peers and the latest former ones keep their protection against replay."""
    native = aged(1, 0)
    native.receive(datagram(5), 0)
    for node in range(3, 1_000):
        native.set_peers((node, 2), node)
        assert native.receive(datagram(5, sender=node), node)[0] == "received"
    native.set_peers((1_000, 900, 2), 1_000)

    assert [native.receive(datagram(4, sender=node), 1_001)[0] for node in (2, 900)] == ["dropped.replayed"] * 2
    assert native.receive(datagram(6, sender=3), 1_001)[0] == "dropped.stranger"


def test_a_full_table_keeps_a_former_peer_that_returns() -> None:
    native = aged(1, 0)
    native.receive(datagram(5), 0)
    native.set_peers(tuple(range(3, 258)), 1)
    native.set_peers((300, 2), 2)

    assert native.receive(datagram(4), 3)[0] == "dropped.replayed"
