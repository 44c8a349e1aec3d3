"""The connections of a node that waits for a conversion, and what it knows of each peer.

A peer waits too, runs this release, or runs an earlier one. A running peer is asked for its state in the way that
every release answers: as by a node that has missed a change of quorum (:mod:`clussvc.quorum.change_notice`).
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

import structlog

from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot
from clussvc.consensus.transport.stream_tcp import StreamCallbacks
from clussvc.consensus.transport.wire import FrameKind
from clussvc.migrations.start.agreement import Ballot, Status
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.quorum.change_notice import (
    CHUNK_BYTES,
    NO_GENERATION,
    GenerationNotice,
    StateAssembler,
    StateChunk,
    split_state,
)
from clussvc.setup.bootstrap import Bootstrap
from clussvc.setup.forced_start import ForceQuorumMessage
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.waiting import refuse_join, streams_before_start
from clussvc.system import codec

MESSAGE_BYTES_MAX: Final = 2 * CHUNK_BYTES
_MESSAGES: Final = Status | GenerationNotice | StateChunk | ForceQuorumMessage
LISTEN_S: Final = 3.0
"""How long a running peer may need to connect and to show its release."""
REQUEST_PAUSE_S: Final = (0.25, 10.0)
"""The first and the longest pause between requests for a peer's state."""

log = structlog.get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class State:
    """A configuration at a supported level, from which a node can continue."""

    index: int
    config: Config
    snapshot: bytes = b""
    """The encoded Raft snapshot that holds it; empty for a quorum disk."""


def state_in(snapshot: bytes, cluster_id: str) -> State:
    """Decode a Raft snapshot. Raises ClusterError."""
    decoded = decode_snapshot(snapshot, cluster_id=cluster_id, source="of the conversion")
    return State(index=decoded.applied, config=codec.decode_config(decoded.image), snapshot=snapshot)


@dataclass(slots=True)
class _Peer:
    """What is known about one run of a peer's service."""

    since_s: float = field(default_factory=time.monotonic)
    status: Status | None = None
    is_upgraded: bool = False
    request_at_s: float = 0.0
    request_pause_s: float = REQUEST_PAUSE_S[0]


class Peers:
    """The other nodes. Messages arrive on the transport's thread."""

    def __init__(self, file: NodeConfig, bootstrap: Bootstrap, config: Config | None) -> None:
        self._cluster_id = file.cluster_id
        self._members = dict(bootstrap.members)
        if config is not None:
            self._members = {node.id: (node.name, node.addresses, node.port) for node in config.nodes.values()}
        self._addresses = {
            node: tuple((address, port) for address in hosts)
            for node, (_, hosts, port) in self._members.items()
            if node != file.node_id
        }
        self._lock = threading.Lock()
        self._peers: dict[NodeId, _Peer] = {}
        """The connected peers."""
        self._assembler = StateAssembler()
        self._started_s = time.monotonic()
        self.offered: State | None = None
        """The newest state of a running peer."""
        self.proposed: tuple[Ballot, State] | None = None
        """The last state that a waiting peer has proposed."""
        self.evicted_by = 0
        """The peer that has reported this node's eviction, or 0."""
        callbacks = StreamCallbacks(
            on_message=self._receive,
            on_connected=self._connected,
            on_disconnected=self._disconnected,
            on_evicted=self._evicted,
            on_join=refuse_join,
        )
        self._streams = streams_before_start(file, callbacks)

    def start(self) -> None:
        """Listen and connect. Raises ClusterError(``address-unavailable``)."""
        self._streams.start()
        self._streams.set_peers(self._addresses)

    def close(self) -> None:
        """Close the connections."""
        self._streams.stop()

    def names(self, nodes: Iterable[int]) -> str:
        """Return the names of these nodes for a message."""
        return ", ".join(self._members[node][0] if node in self._members else f"node {node}" for node in sorted(nodes))

    @property
    def statuses(self) -> dict[NodeId, Status]:
        """The latest status of each peer that waits."""
        with self._lock:
            return {node: peer.status for node, peer in self._peers.items() if peer.status is not None}

    @property
    def older(self) -> list[NodeId]:
        """The peers that run an earlier release."""
        connected_by_s = time.monotonic() - LISTEN_S
        with self._lock:
            unknown = {node: peer for node, peer in self._peers.items() if not peer.is_upgraded}
        return sorted(node for node, peer in unknown.items() if peer.since_s <= connected_by_s)

    @property
    def allow_conversion(self) -> bool:
        """Whether no peer runs an earlier release, and each has had time to connect and to offer its state."""
        connected_by_s = time.monotonic() - LISTEN_S
        with self._lock:
            is_complete = len(self._peers) == len(self._addresses)
            running = [peer for peer in self._peers.values() if peer.status is None]
        if not is_complete and self._started_s > connected_by_s:
            return False
        return all(peer.is_upgraded and peer.since_s <= connected_by_s for peer in running)

    def announce(self, status: Status | None) -> None:
        """Send this node's status, if any, to all peers, and ask those that do not wait for their state."""
        now_s = time.monotonic()
        with self._lock:
            peers = dict(self._peers)
        for node, peer in peers.items():
            if status is not None:
                self._send(node, FrameKind.FORCE, status)
            if peer.status is None and now_s >= peer.request_at_s:
                peer.request_at_s = now_s + peer.request_pause_s
                peer.request_pause_s = min(2 * peer.request_pause_s, REQUEST_PAUSE_S[1])
                self._send(node, FrameKind.QUORUM, GenerationNotice(generation=NO_GENERATION, level=LEVEL_MAX))

    def propose(self, node: NodeId, ballot: Ballot, state: State) -> None:
        """Send the state of this node's ballot. The chunks carry the round in place of a generation."""
        for chunk in split_state(generation=ballot.round, index=state.index, snapshot=True, data=state.snapshot):
            self._send(node, FrameKind.FORCE, chunk)

    def _send(self, node: NodeId, kind: FrameKind, message: object) -> None:
        self._streams.send(node, kind, codec.encode_value(message, max_bytes=MESSAGE_BYTES_MAX))

    def _connected(self, node: int) -> None:
        with self._lock:
            self._peers[NodeId(node)] = _Peer()

    def _disconnected(self, node: int) -> None:
        with self._lock:
            self._peers.pop(NodeId(node), None)

    def _evicted(self, node: int) -> None:
        self.evicted_by = node

    def _receive(self, sender: int, kind: FrameKind, payload: bytes) -> None:
        if kind not in (FrameKind.FORCE, FrameKind.QUORUM):
            return
        try:
            message = codec.decode_one_of(_MESSAGES, payload, MESSAGE_BYTES_MAX)
            if isinstance(message, StateChunk):
                self._receive_chunk(NodeId(sender), kind, message)
                return
        except ClusterError as error:
            log.debug("quorum.malformed", node=sender, because=error.message)
            return
        with self._lock:
            peer = self._peers.get(NodeId(sender), _Peer())
            if isinstance(message, Status):
                peer.status = message
            if isinstance(message, Status) or message.level >= LEVEL_MAX:
                peer.is_upgraded = True

    def _receive_chunk(self, sender: NodeId, kind: FrameKind, chunk: StateChunk) -> None:
        data = self._assembler.add(sender, chunk)
        if data is None:
            return
        if chunk.snapshot:
            state = state_in(data, self._cluster_id)
        else:
            state = State(index=chunk.index, config=codec.decode_config(data))
        if state.config.level < LEVEL_MIN or state.config.quorum.replicated != chunk.snapshot:
            return
        if kind is FrameKind.FORCE:
            self.proposed = Ballot(chunk.generation, sender), state
        elif self.offered is None or state.index > self.offered.index:
            self.offered = state
