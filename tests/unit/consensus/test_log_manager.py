"""The log manager during a quorum change: routing of frames, and requests that wait for the new log."""

from __future__ import annotations

import struct
import threading
from collections.abc import Iterator

import pytest

from clussvc import codec
from clussvc.comms.wire import FrameKind
from clussvc.consensus import log_manager as module
from clussvc.consensus.log_manager import LogFactory, LogManager
from clussvc.consensus.raft.api import encode_snapshot
from clussvc.consensus.raft.persistence.initial_snapshot import initial_snapshot
from clussvc.core.actions import AddLogMember, RemoveLogMember, SeekQuorumDisk, SendQuorumChange, SwitchLog
from clussvc.core.events import PeerOnOldLog, QuorumChangeReceived
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.settings import LAN, WAN, Timing
from clussvc.ports import Done, Outcome, OutcomeKind
from clussvc.quorum.change_notice import GenerationNotice, StateChunk, split_state
from clussvc.quorum.virtual_voter import WitnessDecision
from tests.waiting import wait_until

LIMIT_S = 20.0
CLUSTER = "c" * 32
MAJORITY = Quorum(generation=1)
DISK = Quorum(kind=QuorumKind.DISK, device="/dev/sdb", disk="0" * 15 + "1", sectors=25_600, generation=2)


class Engine:
    """A log engine that records its calls."""

    trouble = ""
    applied_index = 5

    def __init__(self, kind: FrameKind) -> None:
        self.kind = kind
        self.told: list[tuple[object, ...]] = []
        self.stopped = threading.Event()

    def start(self) -> None:
        self.told.append(("start",))

    def stop(self) -> None:
        self.stopped.set()

    def receive(self, sender: int, frame: bytes) -> None:
        self.told.append(("frame", sender, frame))

    def peer_connected(self, node: int) -> None:
        self.told.append(("connected", node))

    def peer_disconnected(self, node: int) -> None:
        self.told.append(("disconnected", node))

    def use_timing(self, timing: Timing) -> None:
        self.told.append(("timing", timing.profile))

    def use_quorum(self, quorum: Quorum) -> None:
        """Ignore the call, which every log change makes."""

    def forget_leader(self, node: int) -> None:
        self.told.append(("forget", node))

    def use_decision(self, decision: WitnessDecision) -> None:
        self.told.append(("decision", decision))

    def propose(self, command: bytes, timeout_s: float, done: Done) -> None:
        self.told.append(("propose", command))

    def change_members(self, action: AddLogMember | RemoveLogMember, done: Done) -> None:
        self.told.append(("members", action.node))

    def contest(self, *, wanted: bool, client_networks: int) -> None:
        self.told.append(("contest", wanted, client_networks))

    def give_back(self) -> None:
        self.told.append(("give back",))


class Room:
    """A node that uses the log of the first generation and is connected to node 2."""

    def __init__(self) -> None:
        self.first, self.next = Engine(FrameKind.RAFT), Engine(FrameKind.DISK_LOG)
        self.gate = threading.Event()
        self.begun = threading.Event()
        self.fails: Exception | None = None
        self.sent: list[tuple[int, FrameKind, bytes]] = []
        self.events: list[PeerOnOldLog | QuorumChangeReceived] = []
        self.discarded: list[int] = []
        self.deaths: list[str] = []
        self.snapshot: bytes | None = None
        makers = LogFactory(begin=self.begin, discard=self.discarded.append, snapshot=lambda generation: self.snapshot)
        self.logs = LogManager(
            self.first,
            MAJORITY,
            cluster_id=CLUSTER,
            makers=makers,
            send=lambda node, kind, payload: self.sent.append((node, kind, payload)),
            tell=self.events.append,
            die=self.die,
        )
        self.logs.start()
        self.logs.peer_connected(2)
        self.first.told.clear()
        self.sent.clear()

    def begin(self, action: SwitchLog) -> Engine:
        assert self.gate.wait(LIMIT_S)
        if self.fails is not None:
            raise self.fails
        return self.next

    def die(self, why: str) -> None:
        self.deaths.append(why)
        self.begun.set()

    def change(self) -> None:
        self.logs.change(SwitchLog(quorum=DISK, index=9, config=config(DISK), initial_snapshot=b""))

    def open(self) -> None:
        """Allow the next log to open, and wait until it has."""
        self.gate.set()
        changing = self.logs._changing
        if changing is not None:
            changing.join(LIMIT_S)

    def words(self) -> list[GenerationNotice | StateChunk]:
        return [
            codec.decode_one_of(GenerationNotice | StateChunk, payload, module.MESSAGE_BYTES_MAX)
            for _, kind, payload in self.sent
            if kind is FrameKind.QUORUM
        ]


def config(quorum: Quorum) -> Config:
    return Config(cluster=ClusterId("c"), name="C", quorum=quorum)


def later_frame(generation: int, frame: bytes) -> bytes:
    return struct.pack("<I", generation) + frame


@pytest.fixture
def room(monkeypatch: pytest.MonkeyPatch) -> Iterator[Room]:
    monkeypatch.setattr(module, "NOTICE_PAUSE_S", 0.0)
    made = Room()
    yield made
    made.gate.set()
    made.logs.stop()


def test_frames_reach_only_the_log_of_their_generation(room: Room) -> None:
    room.logs.receive(2, FrameKind.LATER_LOG, later_frame(1, b"mine"))
    room.logs.receive(2, FrameKind.RAFT, b"of the first log")
    room.logs.receive(3, FrameKind.LATER_LOG, later_frame(2, b"of the next"))
    room.logs.receive(2, FrameKind.LATER_LOG, b"\0")
    assert room.first.told == [("frame", 2, b"mine")]
    assert room.events == [PeerOnOldLog(node=NodeId(2))]
    assert room.words() == [GenerationNotice(generation=1)], "who is ahead is told so"


def test_requests_during_the_change_reach_the_next_log(room: Room) -> None:
    room.change()
    outcomes: list[Outcome] = []
    room.logs.propose(b"x", 1.0, outcomes.append)
    room.logs.change_members(AddLogMember(node=NodeId(2)), outcomes.append)
    assert [each.kind for each in outcomes] == [OutcomeKind.REFUSED] * 2
    assert "being opened" in room.logs.trouble
    room.logs.use_timing(WAN)
    room.logs.contest(SeekQuorumDisk(wanted=True, client_networks=2))
    room.logs.peer_connected(3)
    room.open()
    assert room.next.told[0] == ("start",)
    assert set(room.next.told[1:]) == {("connected", 2), ("connected", 3), ("timing", "wan"), ("contest", True, 2)}
    assert GenerationNotice(generation=2) in room.words()
    room.logs.use_timing(LAN)
    assert room.next.told[-1] == ("timing", "lan")
    assert ("timing", "lan") not in room.first.told


def test_old_log_keeps_running_briefly(room: Room, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "LINGER_S", 0.3)
    room.change()
    room.open()
    room.logs.receive(2, FrameKind.LATER_LOG, later_frame(1, b"late"))
    assert ("frame", 2, b"late") in room.first.told
    assert room.first.stopped.wait(LIMIT_S)
    assert room.events == [PeerOnOldLog(node=NodeId(2))]
    wait_until(lambda: room.discarded, "the old log is discarded")
    assert room.discarded == [1]
    room.logs.receive(2, FrameKind.LATER_LOG, later_frame(1, b"too late"))
    assert ("frame", 2, b"too late") not in room.first.told


def test_failure_to_open_the_new_log_is_fatal(room: Room) -> None:
    room.fails = ClusterError("device-lost", "no space left")
    room.change()
    room.gate.set()
    assert room.begun.wait(LIMIT_S)
    assert "no space left" in room.deaths[0]


def test_core_does_not_wait_while_a_configuration_is_encoded(room: Room, monkeypatch) -> None:
    """All members encode it at the same moment. With thousands of resources, waiting would lose the quorum."""
    returned, encode = threading.Event(), codec.encode_config
    monkeypatch.setattr(codec, "encode_config", lambda config: returned.wait(LIMIT_S) and encode(config))

    for node in (2, 3, 2):
        room.logs.send_change_notice(
            SendQuorumChange(node=NodeId(node), index=9, config=config(MAJORITY), newcomer=True)
        )
    assert room.sent == []
    returned.set()

    wait_until(lambda: [node for node, *_ in room.sent] == [2, 3])


def test_node_that_is_behind_is_notified_and_follows(room: Room) -> None:
    image = initial_snapshot(
        cluster_id=CLUSTER, members=frozenset({1, 2}), index=4, image=codec.encode_config(config(MAJORITY))
    )
    room.logs.send_change_notice(SendQuorumChange(node=NodeId(2), index=9, config=config(MAJORITY)))
    wait_until(lambda: not room.logs._unsent_notices)
    assert room.words() == [], "its snapshot is being made"
    room.snapshot = encode_snapshot(image)
    room.logs.send_change_notice(SendQuorumChange(node=NodeId(2), index=9, config=config(MAJORITY)))
    wait_until(lambda: len(room.words()) == 1)

    # The opposite case: this node is behind.
    for piece in split_state(generation=2, index=9, snapshot=False, data=codec.encode_config(config(DISK))):
        room.logs.receive(2, FrameKind.QUORUM, codec.encode_value(piece))
    newer = Quorum(generation=3)
    snapshot = encode_snapshot(
        initial_snapshot(cluster_id=CLUSTER, members=frozenset({1}), index=12, image=codec.encode_config(config(newer)))
    )
    for piece in split_state(generation=3, index=0, snapshot=True, data=snapshot):
        room.logs.receive(2, FrameKind.QUORUM, codec.encode_value(piece))
    assert room.events == [
        QuorumChangeReceived(index=9, config=config(DISK), initial_snapshot=b""),
        QuorumChangeReceived(index=12, config=config(newer), initial_snapshot=snapshot),
    ]


def test_malformed_messages_change_nothing(room: Room) -> None:
    foreign = initial_snapshot(cluster_id="x" * 32, members=frozenset({1}), index=12, image=b"")
    broken = split_state(generation=3, index=0, snapshot=True, data=encode_snapshot(foreign))[0]
    for payload in (b"", b"\x01junk", codec.encode_value(broken)):
        room.logs.receive(2, FrameKind.QUORUM, payload)
    assert room.events == []
    assert room.logs.quorum == MAJORITY
