"""Tests of the C heartbeat core without its thread: equivalence to the Python reference, drops, counters and probes."""

from __future__ import annotations

import itertools

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.consensus.transport.heartbeats import parse_heartbeat
from clussvc.system.native import Heartbeats
from tests.unit.system.native.reference import CONTENT, HEADER, PEER_REPORT, ReferenceHeartbeats, signed

KEY = b"k" * 16
MEMBER = 2
DROPS = (
    "too_short",
    "too_long",
    "foreign",
    "wrong_key_number",
    "forged",
    "malformed",
    "stranger",
    "replayed",
)


LEVELS = {1: 2, 2: 4, 3: 34}
"""A level that fits into the flags, the first that does not, and the highest."""
SENT = {1: 0, 2: 2**32 - 3, 3: 2**33 - 2}


def heartbeats(
    node: int = 1, *, boot: int = 1, peers: tuple[int, ...] = (2, 3), level: int = 0, sent: int = 0
) -> Heartbeats:
    made = Heartbeats(node, boot, KEY, level=level, sent=sent)
    made.set_peers(peers, 0)
    return made


def vouch(native: Heartbeats, until_ms: int = 10**9, **changed: int) -> None:
    words = {"phase": MEMBER, "attempt": 0, "incarnation": 1, "index": 7, "voters_version": 1} | changed
    native.vouch(
        until_ms=until_ms,
        grants_until_ms=changed.get("grants_until_ms", 0),
        interval_ms=100,
        phase=words["phase"],
        attempt=words["attempt"],
        incarnation=words["incarnation"],
        index=words["index"],
        voters_version=words["voters_version"],
        marks=changed.get("marks", 0),
        at_once=False,
        probe=bool(changed.get("probe")),
    )


def datagram(seq: int, *, sender: int = 2, boot: int = 1, body: bytes | None = None, key: bytes = KEY) -> bytes:
    """Return a heartbeat signed with ``key``."""
    head = HEADER.pack(b"CLHB", 2, 0, sender, boot, 1, seq)
    return signed(key, head + (CONTENT.pack(MEMBER, 0, 0, 7, 1, 0) if body is None else body))


def dropped(native: Heartbeats) -> dict[str, int]:
    counts = native.statistics()
    return {name: counts[f"dropped.{name}"] for name in DROPS if counts[f"dropped.{name}"]}


# --- comparison with the reference ------------------------------------------------------------------------------------

steps = st.one_of(
    st.tuples(st.just("say"), st.sampled_from([1, 2, 3]), st.integers(0, 400), st.booleans()),
    st.tuples(st.just("deliver"), st.sampled_from([1, 2, 3]), st.integers(0, 30), st.booleans()),
    st.tuples(st.just("peers"), st.sampled_from([1, 2, 3]), st.integers(0, 3), st.booleans()),
    st.tuples(st.just("notes"), st.sampled_from([1, 2, 3]), st.integers(0, 127), st.booleans()),
    st.tuples(st.just("will"), st.sampled_from([1, 2, 3]), st.integers(0, 3), st.booleans()),
    st.tuples(st.just("bend"), st.sampled_from([1, 2, 3]), st.integers(0, 10**6), st.booleans()),
)


@settings(max_examples=50, deadline=None)
@given(script=st.lists(steps, max_size=60), phases=st.lists(st.integers(0, 5), min_size=1))
def test_the_c_core_matches_the_reference(script: list[tuple[str, int, int, bool]], phases: list[int]) -> None:
    """Sent bytes and received fields are equal, whatever is lost, duplicated, delayed or corrupted."""
    others = {node: tuple(peer for peer in (1, 2, 3) if peer != node) for node in (1, 2, 3)}
    natives = {
        node: heartbeats(node, boot=node, peers=others[node], level=LEVELS[node], sent=SENT[node]) for node in others
    }
    twins = {
        node: ReferenceHeartbeats(node=node, boot=node, key=KEY, level=LEVELS[node], seq=SENT[node]) for node in others
    }
    for node, twin in twins.items():
        twin.set_peers(others[node], 0)
    said: list[bytes] = []
    now_ms, phase = 0, itertools.cycle(phases)
    for what, node, number, flag in script:
        now_ms += number % 50
        native, twin = natives[node], twins[node]
        if what == "say":
            words = {"phase": next(phase), "attempt": number, "incarnation": node, "index": number, "voters_version": 3}
            until_ms = now_ms + (1 if flag else 0)
            grants_until_ms = now_ms + number % 3 - 1
            marks = number % 16
            vouch(native, until_ms, **words, marks=marks, probe=flag, grants_until_ms=grants_until_ms)
            twin.vouched = (until_ms, grants_until_ms, words["phase"], number, node, number, 3, marks)
            twin.probe = flag
            data = native.compose(now_ms)
            assert data == twin.compose(now_ms)
            said += [data] if data else []
        elif what == "will":
            data = native.compose_will(number)
            assert data == twin.compose_will(number)
            said.append(data)
        elif what == "notes":
            twin.notes = tuple((peer, number, 7) for peer in others[node] if flag)
            native.set_notes(twin.notes)
        elif what == "peers":
            native.set_peers(others[node][:number], now_ms)
            twin.set_peers(others[node][:number], now_ms)
        elif said:
            data = said[-1 - number % len(said)]
            if what == "bend":
                changed = bytearray(data)
                changed[number % len(data)] ^= 1 << number % 8
                data = bytes(changed) if flag else signed(KEY, bytes(changed[:-16]))
            outcome, _, answer = native.receive(data, now_ms, number % 8, flag)
            assert (outcome, answer) == twin.receive(data, now_ms, number % 8, flag)
            if number % 3:
                assert native.take() == twin.take()
    for node in others:
        assert natives[node].take() == twins[node].take()


def test_a_withheld_heartbeat_is_never_acknowledged() -> None:
    """Otherwise it would give a lease from within a silence that has already been reported."""
    mine, peer = heartbeats(1), heartbeats(2, peers=(1, 3))
    vouch(mine, 10_000)
    vouch(peer, 10_000)
    mine.receive(peer.compose(100), 100)
    mine.set_notes(((2, 1, 5),))
    assert mine.receive(peer.compose(200), 200)[0] == "withheld"
    peer.receive(mine.compose(250), 250)
    mine.set_notes(())
    peer.receive(mine.compose(300), 300)
    mine.receive(peer.compose(400), 400)
    peer.receive(mine.compose(450), 450)

    received = [parse_heartbeat(each) for each in peer.take()]
    assert [each.acknowledged_ms for each in received] == [100, 100, 400]
    assert [each.heartbeat.reports[0].silent_ms for each in received] == [150, 200, 50]
    assert [each.heartbeat.notes for each in received] == [((2, 1, 5),), (), ()]


def test_a_last_will_ends_its_boot_and_is_no_sign_of_life() -> None:
    """It wakes the core and ends no silence. Later heartbeats of that boot are dropped, but not those of the next."""
    mine, peer, reborn = heartbeats(1), heartbeats(2, peers=(1, 3)), heartbeats(2, boot=2, peers=(1, 3))
    vouch(peer)
    vouch(reborn)
    vouch(mine)
    mine.receive(peer.compose(100), 100)
    will, late = peer.compose_will(7), peer.compose(150)

    assert mine.receive(will, 200) == ("received", True, False)
    assert mine.receive(will, 210)[0] == "duplicate"
    assert mine.receive(late, 220)[0] == "dropped.replayed"
    heard = mine.take()[-1]
    assert (heard[2:7], heard[12]) == ((2, 1, 2**64 - 1, 7, 5), ())
    assert mine.ages(300)[2][0] == 200
    (silent_ms,) = [entry[3] for entry in heard_by(mine, 300) if entry[0] == 2]
    assert silent_ms == 200
    assert mine.receive(reborn.compose(400), 400)[0] == "received"


def heard_by(native: Heartbeats, now_ms: int) -> list[tuple[int, int, int, int]]:
    """Return the peer reports in a node's next heartbeat."""
    third = heartbeats(3, peers=(1, 2))
    third.receive(native.compose(now_ms), now_ms)
    return list(third.take()[-1][12])


# --- sending ----------------------------------------------------------------------------------------------------------


def test_nothing_is_sent_without_a_valid_payload() -> None:
    """That applies before the first payload and after the last one has expired."""
    native = heartbeats()
    assert native.compose(0) == b""
    vouch(native, until_ms=500)

    assert native.compose(499)
    assert native.compose(500) == b""


def test_a_probe_is_sent_once_and_answered() -> None:
    """The following heartbeat is an ordinary one."""
    one, two = heartbeats(1), heartbeats(2, peers=(1, 3))
    vouch(one, probe=1)

    assert two.receive(one.compose(10), 11)[2]
    assert not two.receive(one.compose(20), 21)[2]


def test_an_acknowledgement_yields_the_send_time() -> None:
    """It is the send time of the newest heartbeat that the peer has received, as long as that is remembered."""
    one, two = heartbeats(1), heartbeats(2, peers=(1, 3))
    vouch(one)
    vouch(two)
    two.receive(one.compose(10), 30)
    one.receive(two.compose(40), 60)
    for now_ms in range(100, 100 + 256):
        one.compose(now_ms)
    one.receive(two.compose(400), 401)

    assert [(received_ms, acknowledged_ms) for received_ms, acknowledged_ms, *_ in one.take()] == [(60, 10), (401, -1)]


# --- receiving --------------------------------------------------------------------------------------------------------

ODD = [
    (b"", "too_short"),
    (bytes(66), "too_short"),
    (bytes(4_000), "too_long"),
    (bytes(100), "foreign"),
    (datagram(1)[:4] + b"\x01" + datagram(1)[5:], "foreign"),
    (datagram(1)[:5] + b"\x01" + datagram(1)[6:], "wrong_key_number"),
    (datagram(1, key=b"o" * 16), "forged"),
    (datagram(1)[:-1] + b"\x00", "forged"),
    (datagram(1, sender=9), "stranger"),
    (datagram(1, sender=1), "stranger"),
    (datagram(1, body=CONTENT.pack(6, 0, 0, 0, 0, 0)), "malformed"),
    (datagram(1, body=CONTENT.pack(MEMBER, 0, 0, 0, 0, 65) + bytes(PEER_REPORT.size)), "malformed"),
    (datagram(1, body=CONTENT.pack(MEMBER, 0, 0, 0, 0, 2) + bytes(PEER_REPORT.size)), "malformed"),
    (datagram(1, body=CONTENT.pack(MEMBER, 0, 0, 0, 0, 0) + b"x"), "malformed"),
]


@pytest.mark.parametrize(("data", "reason"), ODD, ids=[f"{n}-{reason}" for n, (_, reason) in enumerate(ODD)])
def test_invalid_datagrams_are_dropped_and_counted_by_reason(data: bytes, reason: str) -> None:
    native = heartbeats()

    assert native.receive(data, 5) == (f"dropped.{reason}", False, False)
    assert dropped(native) == {reason: 1}
    assert native.take() == []
    assert native.ages(10) == {}


@given(st.integers(0, 10_000), st.integers(0, 7))
def test_any_flipped_bit_is_detected(position: int, bit: int) -> None:
    data = bytearray(datagram(9))
    data[position % len(data)] ^= 1 << bit
    native = heartbeats()

    assert native.receive(bytes(data), 5)[0].startswith("dropped.")
    assert native.take() == []


def test_replays_are_distinguished_from_duplicates() -> None:
    """The same heartbeat on another network is a duplicate. An older one, or one of an earlier boot, is a replay."""
    native = heartbeats()
    outcomes = [native.receive(datagram(seq, boot=boot), 5, 1)[0] for boot, seq in ((2, 5), (2, 5), (2, 4), (1, 900))]

    assert outcomes == ["received", "duplicate", "dropped.replayed", "dropped.replayed"]
    assert native.receive(datagram(1, boot=3), 6)[0] == "received"


def test_a_clone_is_not_heard_while_the_original_sends() -> None:
    native = heartbeats()
    vouch(native)
    for seq in range(1, 11):
        assert native.receive(datagram(seq), 100 * seq)[0] == "received"
        assert native.receive(datagram(seq, boot=2), 100 * seq + 50)[0] == "dropped.rival"

    assert (native.rivals(1_000, 500), native.rivals(1_100, 500), native.rivals(1_000, 900)) == ([2], [], [])
    assert native.receive(datagram(11, boot=2), 6_900)[0] == "dropped.rival"
    assert native.receive(datagram(12, boot=2), 7_000)[0] == "received"
    assert native.rivals(0, 0) == []


def test_a_restarted_service_is_heard_after_three_intervals_or_a_last_will() -> None:
    native = heartbeats()
    vouch(native)
    native.receive(datagram(1), 100)

    assert native.receive(datagram(1, boot=2), 399)[0] == "dropped.rival"
    assert native.rivals(0, 0) == []
    assert native.receive(datagram(2, boot=2), 400)[0] == "received"
    native.receive(heartbeats(2, boot=2, peers=(1,)).compose_will(1), 401)
    assert native.receive(datagram(1, boot=3), 402)[0] == "received"


def test_a_node_that_left_and_came_back_cannot_be_replayed() -> None:
    native = heartbeats()
    native.receive(datagram(5), 1)
    native.set_peers((3,), 2)
    assert native.receive(datagram(6), 3)[0] == "dropped.stranger"
    native.set_peers((2, 3), 4)

    assert native.receive(datagram(5), 5)[0] == "duplicate"
    assert native.receive(datagram(6), 6)[0] == "received"


def test_a_full_queue_drops_the_oldest_heartbeats() -> None:
    """The dropped heartbeats are counted."""
    native = heartbeats(peers=tuple(range(2, 66)))
    hearings = b"".join(PEER_REPORT.pack(node, 1, 1, 0, 0) for node in range(64))
    for seq in range(1, 1_001):
        native.receive(datagram(seq, body=CONTENT.pack(MEMBER, 0, 0, 7, 1, 64) + hearings), seq)
    taken = [entry[4] for entry in native.take()]

    assert taken == list(range(1_001 - len(taken), 1_001))
    assert native.statistics()["overflowed"] == 1_000 - len(taken) > 0


# --- waking the core --------------------------------------------------------------------------------------------------


def test_only_a_changed_payload_wakes_the_core() -> None:
    """A new boot, phase or admission request counts. The index does not, because it changes constantly."""
    one, two = heartbeats(1), heartbeats(2, peers=(1, 3))
    news = []
    for words in (
        {},
        {},
        {"phase": 1},
        {"phase": 1},
        {"attempt": 2, "phase": 1},
        {"index": 9, "attempt": 2, "phase": 1},
    ):
        vouch(two, **words)
        news.append(one.receive(two.compose(1), 2)[1])

    assert news == [True, False, True, False, True, False]


def test_a_watched_silence_wakes_the_core_when_both_nodes_have_noticed_it() -> None:
    """A coordinator must react immediately when a peer confirms a silence that it sees itself."""
    one, two, three = heartbeats(1), heartbeats(2, peers=(1, 3)), heartbeats(3, peers=(1, 2))
    for native in (one, two, three):
        vouch(native)
    last = three.compose(0)
    one.receive(last, 1)
    two.receive(last, 1)
    one.receive(two.compose(2), 3)
    assert not one.receive(two.compose(600), 601)[1]
    one.watch((3,), 500)
    assert not one.receive(two.compose(500), 501)[1]

    assert one.receive(two.compose(502), 602)[1]


def test_sixty_four_nodes_fit_into_one_packet() -> None:
    """The largest cluster's heartbeat must fit the minimum MTU of IPv6."""
    native = heartbeats(peers=tuple(range(2, 66)))
    vouch(native)

    assert len(native.compose(1)) <= 1_232
    with pytest.raises(ValueError, match="255"):
        native.set_peers(tuple(range(2, 258)), 2)


def test_a_level_above_3_is_announced_although_a_peer_is_silent() -> None:
    sender = heartbeats(1, level=5)
    receiver = heartbeats(2, peers=(1, 3), level=4)
    vouch(sender)
    vouch(receiver)

    receiver.receive(sender.compose(0), 0)

    assert receiver.take()[-1][11] == 5
