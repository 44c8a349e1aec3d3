"""Log manager: runs a node's current replicated log and, briefly, the previous one.

Each quorum generation has its own log (docs/decisions/change-of-quorum.md). On a SwitchLog action, a separate thread
initialises and opens the new log, because that waits for disks. Meanwhile, requests from the core are stored or
refused. The old log keeps running for a moment, so that other nodes can read the entries they lack.
"""

from __future__ import annotations

import struct
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

import structlog

from clussvc.consensus.engines import LogEngine
from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot
from clussvc.consensus.transport.wire import FrameKind
from clussvc.core.actions import (
    AddLogMember,
    RemoveLogMember,
    SeekQuorumDisk,
    SendQuorumChange,
    SwitchLog,
    UseWitnessDecision,
)
from clussvc.core.events import PeerOnOldLog, QuorumChangeReceived
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.ports.proposals import Done, Outcome, OutcomeKind
from clussvc.model.quorum import Quorum
from clussvc.model.settings import Timing
from clussvc.quorum.change_notice import (
    CHUNK_BYTES,
    NO_GENERATION,
    GenerationNotice,
    StateAssembler,
    StateChunk,
    split_state,
)
from clussvc.system import codec

LINGER_S = 2.0
"""How long the old log keeps running. Its quorum disk is also released during this time."""
NOTICE_PAUSE_S = 0.2
"""The minimum interval between replies to a node that is using another log."""
MESSAGE_BYTES_MAX = 2 * CHUNK_BYTES
OPENING = "the log of the new quorum is being opened"

_GENERATION: Final = struct.Struct("<I")

log = structlog.get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class LogFactory:
    """Callbacks through which the service creates and removes logs."""

    begin: Callable[[SwitchLog], LogEngine]
    """Durably initialise the new log and open it. Raises ClusterError or OSError."""
    discard: Callable[[int], None]
    """Remove the files of an old log generation."""
    snapshot: Callable[[int], bytes | None]
    """Return the newest snapshot of the Raft log of that generation."""
    dismissal: Callable[[bytes, Config], bytes] = lambda snapshot, config: snapshot
    """Return what replaces that snapshot for a node whose release cannot read it."""


class LogManager:
    """Routes frames and requests to the log of the right generation. Every method may be called from any thread."""

    def __init__(
        self,
        engine: LogEngine,
        quorum: Quorum,
        *,
        cluster_id: str,
        factory: LogFactory,
        send: Callable[[int, FrameKind, bytes], object],
        notify: Callable[[PeerOnOldLog | QuorumChangeReceived], None],
        die: Callable[[str], None],
    ) -> None:
        self._engine: LogEngine | None = engine
        self._quorum = quorum
        self._cluster_id = cluster_id
        self._factory = factory
        self._send = send
        self._notify = notify
        self._die = die
        self._lock = threading.RLock()
        self._former: tuple[int, LogEngine] | None = None
        self._connected: set[int] = set()
        self._reader = StateAssembler()
        self._answered_s: dict[int, float] = {}
        self._generations: dict[int, int] = {}
        """The generation that each node has announced last."""
        self._levels: dict[int, int] = {}
        """The newest functional level that each node's release can read, as far as it has said."""
        self._contest: SeekQuorumDisk | None = None
        self._timing: Timing | None = None
        self._unsent_notices: dict[NodeId, SendQuorumChange] = {}
        self._changes: list[SwitchLog] = []
        self._changing: threading.Thread | None = None
        self._stopping = threading.Event()

    # --- Lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start taking part in the log."""
        assert self._engine is not None
        self._engine.start()

    def stop(self) -> None:
        """Stop all logs."""
        self._stopping.set()
        with self._lock:
            changing = self._changing
        if changing is not None:
            changing.join()
        with self._lock:
            former, engine = self._former, self._engine
            self._former = self._engine = None
        for each in (former[1] if former else None, engine):
            if each is not None:
                each.stop()

    def change(self, action: SwitchLog) -> None:
        """Switch to a new log. Returns immediately."""
        with self._lock:
            self._changes.append(action)
            if len(self._changes) == 1:
                self._leave(action)

    def _leave(self, action: SwitchLog) -> None:
        if self._former is not None:
            # After two changes in quick succession, the log before both is no longer needed.
            self._stop_soon(*self._former)
        self._former = (self._quorum.generation, self._engine) if self._engine is not None else None
        self._engine, self._quorum = None, action.quorum
        self._contest, self._timing = None, None
        self._changing = threading.Thread(target=self._begin, args=(action,), name="log-change", daemon=True)
        self._changing.start()

    def _begin(self, action: SwitchLog) -> None:
        try:
            engine = self._factory.begin(action)
        except Exception as error:  # noqa: BLE001 (whatever it is, a node without a log must not go on)
            self._die(f"the log of the new quorum cannot be started: {error}")
            return
        with self._lock:
            engine.start()
            for node in self._connected:
                engine.peer_connected(node)
            if self._timing is not None:
                engine.use_timing(self._timing)
            if self._contest is not None:
                engine.contest(wanted=self._contest.wanted, client_networks=self._contest.client_networks)
            engine.use_quorum(self._quorum)
            self._engine = engine
            former, self._changing = self._former, None
            connected = list(self._connected)
            del self._changes[0]
        log.info("log.changed", generation=action.quorum.generation, quorum=action.quorum.kind.value)
        for node in connected:
            self._send_generation(node)
        if former is not None:
            threading.Thread(target=self._stop_later, args=former, name="log-end", daemon=True).start()
        with self._lock:
            if self._changes and not self._stopping.is_set():
                self._leave(self._changes[0])

    def _stop_later(self, generation: int, engine: LogEngine) -> None:
        self._stopping.wait(LINGER_S)
        with self._lock:
            if self._former != (generation, engine):
                return
            self._former = None
        self._stop_engine(generation, engine)

    def _stop_soon(self, generation: int, engine: LogEngine) -> None:
        self._former = None
        threading.Thread(target=self._stop_engine, args=(generation, engine), name="log-end", daemon=True).start()

    def _stop_engine(self, generation: int, engine: LogEngine) -> None:
        try:
            engine.stop()
        except TimeoutError as error:
            # A hanging device keeps its thread, but nothing waits for it.
            log.warning("log.end", because=str(error))
        self._factory.discard(generation)

    # --- Messages between nodes ---------------------------------------------------------------------------------------

    def send_frame(self, generation: int, kind: FrameKind, node: int, frame: bytes) -> None:
        """Send a frame of a log.

        Generation 0 uses the engine's own frame kind. Frames of later generations are prefixed with the generation.
        """
        if generation:
            self._send(node, FrameKind.LATER_LOG, _GENERATION.pack(generation) + frame)
        else:
            self._send(node, kind, frame)

    def receive(self, sender: int, kind: FrameKind, payload: bytes) -> None:
        """Handle a message from an authenticated node."""
        if kind in (FrameKind.RAFT, FrameKind.DISK_LOG):
            self._frame(sender, 0, payload, kind)
        elif kind is FrameKind.LATER_LOG and len(payload) > _GENERATION.size:
            self._frame(sender, _GENERATION.unpack_from(payload)[0], payload[_GENERATION.size :], None)
        elif kind is FrameKind.QUORUM:
            try:
                message = codec.decode_one_of(GenerationNotice | StateChunk, payload, MESSAGE_BYTES_MAX)
                self._receive_message(sender, message)
            except ClusterError as error:
                log.warning("quorum.malformed", node=sender, because=error.message)

    def _frame(self, sender: int, generation: int, frame: bytes, kind: FrameKind | None) -> None:
        with self._lock:
            own, engine = self._quorum.generation, self._engine
            if generation != own:
                engine = self._former[1] if self._former is not None and self._former[0] == generation else None
        if engine is not None and kind in (None, engine.kind):
            engine.receive(sender, frame)
        if generation != own:
            self._handle_other_generation(sender, generation)

    def _handle_other_generation(self, node: int, generation: int) -> None:
        """Handle a node that is using the log of another generation."""
        now_s = time.monotonic()
        with self._lock:
            if now_s < self._answered_s.get(node, 0.0):
                return
            self._answered_s[node] = now_s + NOTICE_PAUSE_S
            own = self._quorum.generation
        if generation < own:
            self._notify(PeerOnOldLog(node=NodeId(node)))
        else:
            self._send_generation(node)

    def _send_generation(self, node: int) -> None:
        self._send_message(node, GenerationNotice(generation=self._quorum.generation, level=LEVEL_MAX))

    def _send_message(self, node: int, message: GenerationNotice | StateChunk) -> None:
        self._send(node, FrameKind.QUORUM, codec.encode_value(message, max_bytes=MESSAGE_BYTES_MAX))

    def _receive_message(self, sender: int, message: GenerationNotice | StateChunk) -> None:
        own = self._quorum.generation
        if isinstance(message, GenerationNotice):
            self._generations[sender] = message.generation
            self._levels[sender] = max(message.level, LEVEL_MIN)
            if message.generation == NO_GENERATION:
                self._send_generation(sender)
            if message.generation != own:
                self._handle_other_generation(sender, message.generation)
            return
        with self._lock:
            whole = self._reader.add(NodeId(sender), message)
        if whole is None or message.generation < own or (message.generation == own and message.snapshot):
            return
        image, index, beginning = whole, message.index, b""
        if message.snapshot:
            snapshot = decode_snapshot(whole, cluster_id=self._cluster_id, source=f"from node {sender}")
            image, index, beginning = snapshot.image, snapshot.applied, whole
        config = codec.decode_config(image)
        if config.level >= LEVEL_MIN:
            self._notify(QuorumChangeReceived(index=index, config=config, initial_snapshot=beginning))
        else:
            self._send_generation(sender)  # The sender may have taken this node for one of an earlier release.

    def send_change_notice(self, action: SendQuorumChange) -> None:
        """Send the new quorum to a node. Returns immediately, because encoding a large configuration takes longer than
        a lease.
        """
        with self._lock:
            idle = not self._unsent_notices
            self._unsent_notices[action.node] = action
        if idle:
            threading.Thread(target=self._send_change_notices, name="log-news", daemon=True).start()

    def _send_change_notices(self) -> None:
        with self._lock:
            action = next(iter(self._unsent_notices.values()))
        while True:
            self._send_change_notice(action)
            with self._lock:
                # Requests for that node made in the meantime are dropped. They are repeated while the node is behind.
                del self._unsent_notices[action.node]
                if not self._unsent_notices or self._stopping.is_set():
                    return
                action = next(iter(self._unsent_notices.values()))

    def _send_change_notice(self, action: SendQuorumChange) -> None:
        quorum = action.config.quorum
        index, data = action.index, b""
        replicated = quorum.replicated and not action.newcomer
        if replicated:
            data = self._factory.snapshot(quorum.generation) or b""
            if not data:
                # The snapshot is still being created, and the other node will ask again.
                return
            if self._levels.get(action.node, LEVEL_MIN) < action.config.level:
                if action.node in self._levels:
                    because = "it runs an earlier release, and must be upgraded before it can join"
                    log.warning("node.dismissed", node=action.config.node_name(action.node), because=because)
                data = self._factory.dismissal(data, action.config)
        else:
            data = codec.encode_config(action.config)
        for chunk in split_state(generation=quorum.generation, index=index, snapshot=replicated, data=data):
            self._send_message(action.node, chunk)

    def peer_connected(self, node: int) -> None:
        """Handle a new transport connection to a node."""
        with self._lock:
            self._connected.add(node)
            self._answered_s.pop(node, None)
            for engine in self._engines():
                engine.peer_connected(node)
        if self._quorum.generation:
            self._send_generation(node)

    def peer_disconnected(self, node: int) -> None:
        """Handle the loss of the transport connection to a node."""
        with self._lock:
            self._connected.discard(node)
            self._levels.pop(node, None)
            self._reader.forget(NodeId(node))
            for engine in self._engines():
                engine.peer_disconnected(node)

    def _engines(self) -> list[LogEngine]:
        both = [self._engine, self._former[1] if self._former is not None else None]
        return [engine for engine in both if engine is not None]

    # --- Requests from the core ---------------------------------------------------------------------------------------

    def propose(self, command: bytes, timeout_s: float, done: Done) -> None:
        with self._lock:
            engine = self._engine
        if engine is None:
            done(Outcome(kind=OutcomeKind.REFUSED, detail=OPENING))
        else:
            engine.propose(command, timeout_s, done)

    def use_timing(self, timing: Timing) -> None:
        with self._lock:
            self._timing = timing
            if self._engine is not None:
                self._engine.use_timing(timing)

    def use_quorum(self, quorum: Quorum) -> None:
        with self._lock:
            self._quorum = quorum
            if self._engine is not None:
                self._engine.use_quorum(quorum)

    def contest(self, action: SeekQuorumDisk) -> None:
        """Start or stop competing for ownership of the quorum disk."""
        with self._lock:
            self._contest = action
            if self._engine is not None:
                self._engine.contest(wanted=action.wanted, client_networks=action.client_networks)

    def give_back(self) -> None:
        """Give up ownership of the quorum disk."""
        with self._lock:
            if self._engine is not None:
                self._engine.give_back()

    def resign(self, successor: int | None) -> None:
        with self._lock:
            if self._engine is not None:
                self._engine.resign(successor)

    def forget_leader(self, node: int) -> None:
        with self._lock:
            if self._engine is not None:
                self._engine.forget_leader(node)

    def use_decision(self, action: UseWitnessDecision) -> None:
        """Apply the witness's decision to the current log. A later log starts without a witness."""
        with self._lock:
            if self._engine is not None:
                self._engine.use_decision(action.decision)

    def remind(self, node: int, applied: int) -> None:
        with self._lock:
            if self._engine is not None:
                self._engine.remind(node, applied)

    def may_know(self, node: int) -> bool:
        """Return whether the log may list a node that is not in the applied configuration yet."""
        with self._lock:
            return self._engine is None or self._engine.may_know(node)

    def change_members(self, action: AddLogMember | RemoveLogMember, done: Done) -> None:
        """Add or remove a voting member of the log."""
        with self._lock:
            engine = self._engine
        if engine is None:
            done(Outcome(kind=OutcomeKind.REFUSED, detail=OPENING))
        else:
            engine.change_members(action, done)

    def common_quorum(self, peers: Iterable[int]) -> Quorum | None:
        """Return the quorum of this node's open log, if all these nodes have announced that they use it too."""
        with self._lock:
            is_common = all(self._generations.get(peer) == self._quorum.generation for peer in peers)
            return self._quorum if is_common and self._engine is not None else None

    @property
    def quorum(self) -> Quorum:
        """The quorum whose log this node is using."""
        return self._quorum

    @property
    def applied_index(self) -> int:
        """The number of applied entries; 0 while the log is being opened."""
        engine = self._engine
        return engine.applied_index if engine is not None else 0

    @property
    def problem(self) -> str:
        """A sentence on why the log is not working; empty if it is."""
        engine = self._engine
        return engine.problem if engine is not None else OPENING
