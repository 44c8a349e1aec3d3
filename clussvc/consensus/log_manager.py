"""The logs of a node: the one in which it takes part, and for a moment the one that it has just left.

Each generation of the quorum has a log of its own (docs/decisions/change-of-quorum.md). When the core says ChangeLog,
the beginning of the new log is made durable and opened by a thread of its own, since that waits for disks; what the
core wants of the log meanwhile is kept or refused. The log that was left goes on for a moment, so that others read of
it what they lack.
"""

from __future__ import annotations

import struct
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import structlog

from clussvc import codec
from clussvc.comms.wire import FrameKind
from clussvc.consensus.engines import LogEngine
from clussvc.consensus.raft.api import decode_snapshot
from clussvc.core.actions import (
    AddLogMember,
    RemoveLogMember,
    SeekQuorumDisk,
    SendQuorumChange,
    SwitchLog,
    UseWitnessDecision,
)
from clussvc.core.events import PeerOnOldLog, QuorumChangeReceived
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.settings import Timing
from clussvc.ports import Done, Outcome, OutcomeKind
from clussvc.quorum.change_notice import CHUNK_BYTES, GenerationNotice, StateAssembler, StateChunk, split_state

LINGER_S = 2.0
"""How long a log that was left goes on. Its disk is given free in that time, too."""
NOTICE_PAUSE_S = 0.2
"""A node that is heard in another log is answered no more often."""
MESSAGE_BYTES_MAX = 2 * CHUNK_BYTES
OPENING = "the log of the new quorum is being opened"

_GENERATION: Final = struct.Struct("<I")

log = structlog.get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class LogFactory:
    """What the assembly does for the logs."""

    begin: Callable[[SwitchLog], LogEngine]
    """Make the beginning of the new log durable, and open it. Raises ClusterError or OSError."""
    discard: Callable[[int], None]
    """Remove the files of a log that was left."""
    snapshot: Callable[[int], bytes | None]
    """The newest snapshot of the log of this generation, which is replicated among the nodes."""


class LogManager:
    """See the module. Every method may be called from any thread."""

    def __init__(
        self,
        engine: LogEngine,
        quorum: Quorum,
        *,
        cluster_id: str,
        makers: LogFactory,
        send: Callable[[int, FrameKind, bytes], None],
        tell: Callable[[PeerOnOldLog | QuorumChangeReceived], None],
        die: Callable[[str], None],
    ) -> None:
        self._engine: LogEngine | None = engine
        self._quorum = quorum
        self._cluster_id = cluster_id
        self._factory = makers
        self._send = send
        self._notify = tell
        self._die = die
        self._lock = threading.RLock()
        self._former: tuple[int, LogEngine] | None = None
        self._connected: set[int] = set()
        self._reader = StateAssembler()
        self._answered_s: dict[int, float] = {}
        self._contest: SeekQuorumDisk | None = None
        self._timing: Timing | None = None
        self._unsent_notices: dict[NodeId, SendQuorumChange] = {}
        self._changes: list[SwitchLog] = []
        self._changing: threading.Thread | None = None
        self._stopping = threading.Event()

    # --- life -------------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Begin to take part."""
        assert self._engine is not None
        self._engine.start()

    def stop(self) -> None:
        """End everything."""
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
        """Leave the present log for another one; returns at once."""
        with self._lock:
            self._changes.append(action)
            if len(self._changes) == 1:
                self._leave(action)

    def _leave(self, action: SwitchLog) -> None:
        if self._former is not None:
            # Two changes in a moment: nobody needs what was before both.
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
            self._die(f"the log of the new quorum cannot be begun: {error}")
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
            # A device that hangs keeps its thread; nobody waits for it.
            log.warning("log.end", because=str(error))
        self._factory.discard(generation)

    # --- between nodes ----------------------------------------------------------------------------------------------

    def send_frame(self, generation: int, kind: FrameKind, node: int, frame: bytes) -> None:
        """A frame of a log leaves this node; the first logs have their frames under their own kinds."""
        if generation:
            self._send(node, FrameKind.LATER_LOG, _GENERATION.pack(generation) + frame)
        else:
            self._send(node, kind, frame)

    def receive(self, sender: int, kind: FrameKind, payload: bytes) -> None:
        """Something has come from an authenticated node."""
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
        """A node takes part in another log."""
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
        self._send_message(node, GenerationNotice(generation=self._quorum.generation))

    def _send_message(self, node: int, word: GenerationNotice | StateChunk) -> None:
        self._send(node, FrameKind.QUORUM, codec.encode_value(word, max_bytes=MESSAGE_BYTES_MAX))

    def _receive_message(self, sender: int, word: GenerationNotice | StateChunk) -> None:
        own = self._quorum.generation
        if isinstance(word, GenerationNotice):
            if word.generation != own:
                self._handle_other_generation(sender, word.generation)
            return
        with self._lock:
            whole = self._reader.add(NodeId(sender), word)
        if whole is None or word.generation < own or (word.generation == own and word.snapshot):
            return
        image, index, beginning = whole, word.index, b""
        if word.snapshot:
            snapshot = decode_snapshot(whole, cluster_id=self._cluster_id, source=f"from node {sender}")
            image, index, beginning = snapshot.image, snapshot.applied, whole
        self._notify(QuorumChangeReceived(index=index, config=codec.decode_config(image), initial_snapshot=beginning))

    def send_change_notice(self, action: SendQuorumChange) -> None:
        """Perform the action; returns at once, since writing a large configuration down takes longer than a lease."""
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
                # What was wanted for that node meanwhile is dropped; it is wanted again while the node lacks it.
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
                # It is being made at this moment, and the other node will ask again.
                return
        else:
            data = codec.encode_config(action.config)
        for piece in split_state(generation=quorum.generation, index=index, snapshot=replicated, data=data):
            self._send_message(action.node, piece)

    def peer_connected(self, node: int) -> None:
        """A node can be reached."""
        with self._lock:
            self._connected.add(node)
            self._answered_s.pop(node, None)
            for engine in self._engines():
                engine.peer_connected(node)
        if self._quorum.generation:
            self._send_generation(node)

    def peer_disconnected(self, node: int) -> None:
        """A node cannot be reached any more."""
        with self._lock:
            self._connected.discard(node)
            self._reader.forget(NodeId(node))
            for engine in self._engines():
                engine.peer_disconnected(node)

    def _engines(self) -> list[LogEngine]:
        both = [self._engine, self._former[1] if self._former is not None else None]
        return [engine for engine in both if engine is not None]

    # --- what the core wants ----------------------------------------------------------------------------------------

    def propose(self, command: bytes, timeout_s: float, done: Done) -> None:
        """See Engine."""
        with self._lock:
            engine = self._engine
        if engine is None:
            done(Outcome(kind=OutcomeKind.REFUSED, detail=OPENING))
        else:
            engine.propose(command, timeout_s, done)

    def use_timing(self, timing: Timing) -> None:
        """See Engine."""
        with self._lock:
            self._timing = timing
            if self._engine is not None:
                self._engine.use_timing(timing)

    def use_quorum(self, quorum: Quorum) -> None:
        """See actions.UseQuorum."""
        with self._lock:
            self._quorum = quorum
            if self._engine is not None:
                self._engine.use_quorum(quorum)

    def contest(self, action: SeekQuorumDisk) -> None:
        """Perform the action."""
        with self._lock:
            self._contest = action
            if self._engine is not None:
                self._engine.contest(wanted=action.wanted, client_networks=action.client_networks)

    def give_back(self) -> None:
        """See actions.GiveQuorumBack."""
        with self._lock:
            if self._engine is not None:
                self._engine.give_back()

    def forget_leader(self, node: int) -> None:
        """See actions.ForgetLeader."""
        with self._lock:
            if self._engine is not None:
                self._engine.forget_leader(node)

    def use_decision(self, action: UseWitnessDecision) -> None:
        """Perform the action; a log that begins later begins without a witness."""
        with self._lock:
            if self._engine is not None:
                self._engine.use_decision(action.decision)

    def remind(self, node: int, applied: int) -> None:
        """See Engine."""
        with self._lock:
            if self._engine is not None:
                self._engine.remind(node, applied)

    def may_know(self, node: int) -> bool:
        """Whether the log may tell of a node of which nothing has been read yet."""
        with self._lock:
            return self._engine is None or self._engine.may_know(node)

    def change_members(self, action: AddLogMember | RemoveLogMember, done: Done) -> None:
        """Perform the action."""
        with self._lock:
            engine = self._engine
        if engine is None:
            done(Outcome(kind=OutcomeKind.REFUSED, detail=OPENING))
        else:
            engine.change_members(action, done)

    @property
    def quorum(self) -> Quorum:
        """In whose log this node takes part."""
        return self._quorum

    @property
    def applied_index(self) -> int:
        """Entries applied; 0 while the log is being opened."""
        engine = self._engine
        return engine.applied_index if engine is not None else 0

    @property
    def trouble(self) -> str:
        """What keeps the log from its work, in a sentence; empty if nothing does."""
        engine = self._engine
        return engine.trouble if engine is not None else OPENING
