"""The log manager during a quorum change: routing of frames, and requests that wait for the new log."""

from __future__ import annotations

import struct
import threading
from collections.abc import Iterator

import pytest

from clussvc.consensus import log_manager as module
from clussvc.consensus.log_manager import LogFactory, LogManager
from clussvc.consensus.raft.persistence.initial_snapshot import initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import encode_snapshot
from clussvc.consensus.transport.wire import FrameKind
from clussvc.core.actions import AddLogMember, RemoveLogMember, SeekQuorumDisk, SendQuorumChange, SwitchLog
from clussvc.core.events import PeerOnOldLog, QuorumChangeReceived
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ClusterId, NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.ports.proposals import Done, Outcome, OutcomeKind
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.settings import LAN, WAN, Timing
from clussvc.quorum.change_notice import GenerationNotice, StateChunk, split_state
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.system import codec
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("loopback")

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
        self.calls: list[tuple[object, ...]] = []
        self.stopped = threading.Event()

    def start(self) -> None:
        self.calls.append(("start",))

    def stop(self) -> None:
        self.stopped.set()

    def receive(self, sender: int, frame: bytes) -> None:
        self.calls.append(("frame", sender, frame))

    def peer_connected(self, node: int) -> None:
        self.calls.append(("connected", node))

    def peer_disconnected(self, node: int) -> None:
        self.calls.append(("disconnected", node))

    def use_timing(self, timing: Timing) -> None:
        self.calls.append(("timing", timing.profile))

    def use_quorum(self, quorum: Quorum) -> None:
        """Ignore the call, which every log change makes."""

    def forget_leader(self, node: int) -> None:
        self.calls.append(("forget", node))

    def use_decision(self, decision: WitnessDecision) -> None:
        self.calls.append(("decision", decision))

    def propose(self, command: bytes, timeout_s: float, done: Done) -> None:
        self.calls.append(("propose", command))

    def change_members(self, action: AddLogMember | RemoveLogMember, done: Done) -> None:
        self.calls.append(("members", action.node))

    def contest(self, *, wanted: bool, client_networks: int) -> None:
        self.calls.append(("contest", wanted, client_networks))

    def give_back(self) -> None:
        self.calls.append(("give back",))


class Harness:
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
            factory=makers,
            send=lambda node, kind, payload: self.sent.append((node, kind, payload)),
            notify=self.events.append,
            die=self.die,
        )
        self.logs.start()
        self.logs.peer_connected(2)
        self.first.calls.clear()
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

    def messages(self) -> list[GenerationNotice | StateChunk]:
        return [
            codec.decode_one_of(GenerationNotice | StateChunk, payload, module.MESSAGE_BYTES_MAX)
            for _, kind, payload in self.sent
            if kind is FrameKind.QUORUM
        ]


def config(quorum: Quorum) -> Config:
    return Config(cluster=ClusterId("c"), name="C", quorum=quorum, level=LEVEL_MAX)


def later_frame(generation: int, frame: bytes) -> bytes:
    return struct.pack("<I", generation) + frame


@pytest.fixture
def harness(monkeypatch: pytest.MonkeyPatch) -> Iterator[Harness]:
    monkeypatch.setattr(module, "NOTICE_PAUSE_S", 0.0)
    made = Harness()
    yield made
    made.gate.set()
    made.logs.stop()


def test_frames_reach_only_the_log_of_their_generation(harness: Harness) -> None:
    harness.logs.receive(2, FrameKind.LATER_LOG, later_frame(1, b"mine"))
    harness.logs.receive(2, FrameKind.RAFT, b"of the first log")
    harness.logs.receive(3, FrameKind.LATER_LOG, later_frame(2, b"of the next"))
    harness.logs.receive(2, FrameKind.LATER_LOG, b"\0")
    assert harness.first.calls == [("frame", 2, b"mine")]
    assert harness.events == [PeerOnOldLog(node=NodeId(2))]
    assert harness.messages() == [GenerationNotice(generation=1, level=LEVEL_MAX)], "who is ahead is told so"


def test_requests_during_the_change_reach_the_next_log(harness: Harness) -> None:
    harness.change()
    outcomes: list[Outcome] = []
    harness.logs.propose(b"x", 1.0, outcomes.append)
    harness.logs.change_members(AddLogMember(node=NodeId(2)), outcomes.append)
    assert [each.kind for each in outcomes] == [OutcomeKind.REFUSED] * 2
    assert "being opened" in harness.logs.problem
    harness.logs.use_timing(WAN)
    harness.logs.contest(SeekQuorumDisk(wanted=True, client_networks=2))
    harness.logs.peer_connected(3)
    harness.open()
    assert harness.next.calls[0] == ("start",)
    assert set(harness.next.calls[1:]) == {("connected", 2), ("connected", 3), ("timing", "wan"), ("contest", True, 2)}
    assert GenerationNotice(generation=2, level=LEVEL_MAX) in harness.messages()
    harness.logs.use_timing(LAN)
    assert harness.next.calls[-1] == ("timing", "lan")
    assert ("timing", "lan") not in harness.first.calls


def test_old_log_keeps_running_briefly(harness: Harness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "LINGER_S", 0.3)
    harness.change()
    harness.open()
    harness.logs.receive(2, FrameKind.LATER_LOG, later_frame(1, b"late"))
    assert ("frame", 2, b"late") in harness.first.calls
    assert harness.first.stopped.wait(LIMIT_S)
    assert harness.events == [PeerOnOldLog(node=NodeId(2))]
    wait_until(lambda: harness.discarded, "the old log is discarded")
    assert harness.discarded == [1]
    harness.logs.receive(2, FrameKind.LATER_LOG, later_frame(1, b"too late"))
    assert ("frame", 2, b"too late") not in harness.first.calls


def test_failure_to_open_the_new_log_is_fatal(harness: Harness) -> None:
    harness.fails = ClusterError("device-lost", "no space left")
    harness.change()
    harness.gate.set()
    assert harness.begun.wait(LIMIT_S)
    assert "no space left" in harness.deaths[0]


def test_core_does_not_wait_while_a_configuration_is_encoded(harness: Harness, monkeypatch) -> None:
    """All members encode it at the same moment. With thousands of resources, waiting would lose the quorum."""
    returned, encode = threading.Event(), codec.encode_config
    monkeypatch.setattr(codec, "encode_config", lambda config: returned.wait(LIMIT_S) and encode(config))

    for node in (2, 3, 2):
        harness.logs.send_change_notice(
            SendQuorumChange(node=NodeId(node), index=9, config=config(MAJORITY), newcomer=True)
        )
    assert harness.sent == []
    returned.set()

    wait_until(lambda: [node for node, *_ in harness.sent] == [2, 3])


def test_node_that_is_behind_is_notified_and_follows(harness: Harness) -> None:
    image = initial_snapshot(
        cluster_id=CLUSTER, members=frozenset({1, 2}), index=4, image=codec.encode_config(config(MAJORITY))
    )
    harness.logs.send_change_notice(SendQuorumChange(node=NodeId(2), index=9, config=config(MAJORITY)))
    wait_until(lambda: not harness.logs._unsent_notices)
    assert harness.messages() == [], "its snapshot is being made"
    harness.snapshot = encode_snapshot(image)
    harness.logs.send_change_notice(SendQuorumChange(node=NodeId(2), index=9, config=config(MAJORITY)))
    wait_until(lambda: len(harness.messages()) == 1)

    # The opposite case: this node is behind.
    for piece in split_state(generation=2, index=9, snapshot=False, data=codec.encode_config(config(DISK))):
        harness.logs.receive(2, FrameKind.QUORUM, codec.encode_value(piece))
    newer = Quorum(generation=3)
    snapshot = encode_snapshot(
        initial_snapshot(cluster_id=CLUSTER, members=frozenset({1}), index=12, image=codec.encode_config(config(newer)))
    )
    for piece in split_state(generation=3, index=0, snapshot=True, data=snapshot):
        harness.logs.receive(2, FrameKind.QUORUM, codec.encode_value(piece))
    assert harness.events == [
        QuorumChangeReceived(index=9, config=config(DISK), initial_snapshot=b""),
        QuorumChangeReceived(index=12, config=config(newer), initial_snapshot=snapshot),
    ]


def test_malformed_messages_change_nothing(harness: Harness) -> None:
    foreign = initial_snapshot(cluster_id="x" * 32, members=frozenset({1}), index=12, image=b"")
    broken = split_state(generation=3, index=0, snapshot=True, data=encode_snapshot(foreign))[0]
    for payload in (b"", b"\x01junk", codec.encode_value(broken)):
        harness.logs.receive(2, FrameKind.QUORUM, payload)
    assert harness.events == []
    assert harness.logs.quorum == MAJORITY
