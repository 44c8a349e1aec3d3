"""Fuzz tests of the sockets: every datagram and frame is either accepted, or dropped and counted by reason."""

from __future__ import annotations

import itertools
import socket
import time
import tracemalloc
from collections import Counter
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from clussvc.consensus.transport.heartbeats import HeartbeatNetwork
from clussvc.consensus.transport.wire import (
    ANONYMOUS_FRAME_BYTES_MAX,
    FRAME_BYTES_MAX,
    FrameDecoder,
    FrameKind,
    encode_frame,
)
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.system.native import Heartbeats
from tests.ports import free_port
from tests.unit.system.native.reference import (
    CONTENT,
    DATAGRAM_BYTES_MAX,
    HEADER,
    PEER_REPORT,
    ReferenceHeartbeats,
    signed,
)

KEY = b"k" * 16
TIMEOUT_S = 30.0
BODY = CONTENT.pack(2, 0, 0, 7, 1, 2) + PEER_REPORT.pack(1, 1, 5, 10, 0) + PEER_REPORT.pack(3, 1, 5, 0, 0)
BODY_BYTES_MAX = DATAGRAM_BYTES_MAX - HEADER.size - 16


def datagram(seq: int, body: bytes = BODY, *, sender: int = 2) -> bytes:
    """Return a correctly signed datagram."""
    return signed(KEY, HEADER.pack(b"CLHB", 2, 0, sender, 1, 1, seq) + body)


# --- heartbeats ------------------------------------------------------------------------------------------------------


@st.composite
def bent_bodies(draw: st.DrawFn) -> bytes:
    """Draw a body with changed, missing or extra bytes, or random bytes. It is signed afterwards."""
    body = bytearray(BODY)
    place = draw(st.integers(0, len(body) - 1))
    match draw(st.sampled_from(("change", "cut", "insert", "rubbish"))):
        case "change":
            body[place] ^= draw(st.integers(1, 255))
        case "cut":
            del body[place:]
        case "insert":
            body[place:place] = draw(st.binary(min_size=1, max_size=40))
        case _:
            return draw(st.binary(max_size=BODY_BYTES_MAX))
    return bytes(body)


@st.composite
def broken_datagrams(draw: st.DrawFn) -> bytes:
    """Draw a valid datagram with changed, missing or extra bytes, or random bytes."""
    data = bytearray(datagram(2**40))
    place = draw(st.integers(0, len(data) - 1))
    match draw(st.sampled_from(("change", "cut", "insert", "rubbish", "long"))):
        case "change":
            data[place] ^= draw(st.integers(1, 255))
        case "cut":
            del data[place:]
        case "insert":
            data[place:place] = draw(st.binary(min_size=1, max_size=40))
        case "long":
            data += bytes(draw(st.integers(DATAGRAM_BYTES_MAX, 5_000)))
        case _:
            return draw(st.binary(max_size=100))
    return bytes(data)


def fresh() -> Heartbeats:
    native = Heartbeats(4, 1, KEY)
    native.set_peers((1, 2, 3), 0)
    return native


@settings(max_examples=100, deadline=None)
@given(broken_datagrams())
def test_a_broken_datagram_is_dropped_with_a_reason(data: bytes) -> None:
    native = fresh()
    outcome, news, answer = native.receive(data, 1)

    assert outcome.startswith("dropped.")
    assert (news, answer, native.take()) == (False, False, [])
    assert native.statistics()[outcome] == 1


@settings(max_examples=100, deadline=None)
@given(bent_bodies())
def test_a_signed_datagram_with_a_corrupted_body_is_handled_like_the_reference(body: bytes) -> None:
    """A leaked key or a bug in a peer could produce one."""
    data = datagram(1, body[:BODY_BYTES_MAX])
    native, twin = fresh(), ReferenceHeartbeats(node=4, boot=1, key=KEY)
    twin.set_peers((1, 2, 3), 0)

    assert native.receive(data, 1)[::2] == twin.receive(data, 1, 0, False)
    assert native.take() == twin.take()


class Listener:
    """A real socket served by the native thread."""

    def __init__(self) -> None:
        self.port = free_port()
        self.seq = 0
        self.native = fresh()
        self.network = HeartbeatNetwork(
            native=self.native, cluster_id="c", listen=(("127.0.0.1", self.port),), on_news=lambda: None
        )
        self.sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)

    def send(self, data: bytes) -> None:
        """Send a datagram as it is."""
        self.sender.sendto(data, ("127.0.0.1", self.port))

    def send_good(self) -> None:
        """Send a valid heartbeat of node 1 and wait for it, so that all earlier datagrams have been processed."""
        self.seq += 1
        self.send(datagram(self.seq, sender=1))
        deadline_s = time.monotonic() + TIMEOUT_S
        while not any(heard.heartbeat.sender == NodeId(1) for heard in self.network.take()):
            assert time.monotonic() < deadline_s, self.native.statistics()
            time.sleep(0.001)


@pytest.fixture(scope="module")
def listener() -> Iterator[Listener]:
    made = Listener()
    made.network.start()
    yield made
    made.network.stop()
    made.sender.close()


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large])
@given(broken=st.lists(broken_datagrams(), max_size=20), bodies=st.lists(bent_bodies(), max_size=10))
def test_every_datagram_is_counted(listener: Listener, broken: list[bytes], bodies: list[bytes]) -> None:
    """Each is counted once, as received or under a drop reason, and valid ones still arrive."""
    before = Counter(listener.native.statistics())
    for data in broken:
        listener.send(data)
    for body in bodies:
        listener.seq += 1
        listener.send(datagram(listener.seq, body[:BODY_BYTES_MAX], sender=3))
    listener.send_good()
    counted = Counter(listener.native.statistics()) - before
    dropped = {name: count for name, count in counted.items() if name.startswith("dropped.")}

    assert len(broken) + len(bodies) + 1 == sum(dropped.values()) + counted["received"]
    assert len(broken) <= sum(dropped.values())


# --- streams ---------------------------------------------------------------------------------------------------------

kinds = st.sampled_from(list(FrameKind))
honest = st.tuples(kinds, st.binary(max_size=300))


def fed(decoder: FrameDecoder, data: bytes, cuts: list[int]) -> tuple[list[tuple[FrameKind, bytes]], str]:
    """Feed data in pieces, and return the frames and the error code."""
    found: list[tuple[FrameKind, bytes]] = []
    places = sorted({cut % (len(data) + 1) for cut in cuts} | {0, len(data)})
    try:
        for begin, end in itertools.pairwise(places):
            found += decoder.feed(data[begin:end])
    except ClusterError as error:
        return found, error.code
    return found, ""


@settings(max_examples=100, deadline=None)
@given(frames=st.lists(honest, max_size=6), cuts=st.lists(st.integers(0, 10**6), max_size=30))
def test_frames_survive_any_fragmentation(frames: list[tuple[FrameKind, bytes]], cuts: list[int]) -> None:
    data = b"".join(encode_frame(*frame) for frame in frames)
    assert (frames, "") == fed(FrameDecoder(), data, cuts)


@settings(max_examples=100, deadline=None)
@given(
    frames=st.lists(honest, max_size=4),
    lie=st.integers(0, 2**32 - 1),
    kind=st.integers(0, 255),
    rest=st.binary(max_size=200),
    cuts=st.lists(st.integers(0, 10**6), max_size=10),
)
def test_a_false_header_ends_the_stream_or_waits(
    frames: list[tuple[FrameKind, bytes]], lie: int, kind: int, rest: bytes, cuts: list[int]
) -> None:
    """Earlier frames are delivered, and no frame is invented."""
    data = b"".join(encode_frame(*frame) for frame in frames) + lie.to_bytes(4, "big") + bytes([kind]) + rest
    decoder = FrameDecoder(bytes_max=ANONYMOUS_FRAME_BYTES_MAX)
    found, code = fed(decoder, data, cuts)
    impossible = not 1 <= lie <= ANONYMOUS_FRAME_BYTES_MAX or kind not in FrameKind.__members__.values()
    assert code in ("", "malformed-frame")
    assert not impossible or code == "malformed-frame"
    assert found[: len(frames)] == frames[: len(found)]
    assert code or found[: len(frames)] == frames
    assert sum(len(payload) + 5 for _, payload in found) <= len(data)


@settings(max_examples=100, deadline=None)
@given(data=st.binary(max_size=400), cuts=st.lists(st.integers(0, 10**6), max_size=20))
def test_fragmentation_does_not_affect_whether_bytes_are_refused(data: bytes, cuts: list[int]) -> None:
    assert fed(FrameDecoder(), data, [])[1] == fed(FrameDecoder(), data, cuts)[1]


@pytest.mark.parametrize("length", [FRAME_BYTES_MAX, FRAME_BYTES_MAX + 1, 2**31, 2**32 - 1])
@pytest.mark.parametrize("kind", [FrameKind.RAFT, FrameKind.JOIN_REQUEST])
def test_a_false_length_allocates_no_memory(length: int, kind: FrameKind) -> None:
    """A thousand connections each announce a huge frame and send one kilobyte. Together they use less than 4 MB."""
    tracemalloc.start()
    try:
        decoders = [FrameDecoder() for _ in range(1_000)]
        for decoder in decoders:
            code = fed(decoder, length.to_bytes(4, "big") + bytes([kind]) + bytes(1_000), [])[1]
            assert code == ("" if length <= FRAME_BYTES_MAX else "malformed-frame")
        assert tracemalloc.get_traced_memory()[1] < 4_000_000
    finally:
        tracemalloc.stop()


def test_a_decoder_never_holds_more_than_a_frame() -> None:
    """The buffer never exceeds the frame limit plus the last read."""
    decoder = FrameDecoder(bytes_max=ANONYMOUS_FRAME_BYTES_MAX)
    frame = encode_frame(FrameKind.JOIN_REQUEST, bytes(ANONYMOUS_FRAME_BYTES_MAX - 1))
    tracemalloc.start()
    try:
        for _ in range(200):
            assert [(FrameKind.JOIN_REQUEST, frame[5:])] == decoder.feed(frame)
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()
