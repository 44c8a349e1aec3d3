"""Force quorum and log reset (``forcequorum``, ``resetquorumlog``): starts a new log generation from stored state.

Both override guarantees given to other nodes, on an administrator's order. They run before the service starts, in the
following steps. A crash between any two leaves the node either unchanged or done.

1. Read this node's state: its log up to the last entry, acknowledged or not, or its copy of the configuration.
2. With ``forcequorum``, contact the other listed nodes and agree on the one with the newest state
(:mod:`clussvc.quorum.force_quorum`). That node creates the initial snapshot of the new log and sends it to the others.
3. Each node makes the snapshot durable in a new directory, and then records in ``birth.json`` that it takes part in
that log.

The new generation is the time in seconds, so nodes that were left behind follow it, and the later of two forced starts
wins. Other nodes learn of it when they contact a node of the new generation, as with any change of quorum
(docs/decisions/change-of-quorum.md), and rejoin as new incarnations. Their old logs are never used again.
"""

from __future__ import annotations

import shutil
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

import structlog

from clussvc.consensus.raft.persistence.initial_snapshot import initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import Snapshot, decode_snapshot, encode_snapshot
from clussvc.consensus.raft.persistence.stored_log import initialize_offline, read_stored_log
from clussvc.consensus.state_machine import ReplicatedState, Translation, untranslated
from clussvc.consensus.transport.stream_tcp import StreamCallbacks, StreamTransport
from clussvc.consensus.transport.wire import FrameKind
from clussvc.core.events import Committed, ConfigInstalled
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.nodes import Node
from clussvc.model.quorum import QuorumKind
from clussvc.model.tags import tagged
from clussvc.quorum.change_notice import CHUNK_BYTES, GenerationNotice, StateAssembler, StateChunk, split_state
from clussvc.quorum.disk.owner import RESET_INDEX_JUMP
from clussvc.quorum.force_quorum import ForceQuorumElection, Offer
from clussvc.setup.bootstrap import BOOT_S_MAX, Bootstrap, read_database, read_initial_snapshot, write_bootstrap
from clussvc.setup.forced_note import ForcedNote, write_note
from clussvc.setup.node_config import NodeConfig
from clussvc.setup.rollback_detection import LOST_NAME, OVERRULED_NAME, RollbackDetector
from clussvc.setup.waiting import refuse_join, streams_before_start
from clussvc.state.apply.quorum.forced_quorum import with_forced_quorum
from clussvc.system import codec

OFFER_INTERVAL_S: Final = 0.5
"""Interval at which a node sends its offer while it waits for the others."""
WAIT_LOG_INTERVAL_S: Final = 10.0
"""Interval at which it logs the nodes that it is waiting for."""
SNAPSHOT_INTERVAL_S: Final = 3.0
"""Interval at which the initial snapshot is sent to nodes that have not confirmed it."""
MESSAGE_BYTES_MAX: Final = 2 * CHUNK_BYTES

log = structlog.get_logger()


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredState:
    """This node's stored state."""

    term: int
    entry: int
    """Index of the last log entry. For a log without terms it equals ``index``."""
    index: int
    config: Config


@tagged("Word")
@dataclass(frozen=True, slots=True, kw_only=True)
class ForceQuorumMessage:
    """The message that the listed nodes exchange before they force quorum."""

    offer: Offer
    begun: int
    """The generation whose log the sender has created; 0 if none."""
    level: int = 0
    """The newest functional level of the sender's release, or 0 if it does not say."""


# --- Stored state -----------------------------------------------------------------------------------------------------


def read_stored(file: NodeConfig, bootstrap: Bootstrap, translate: Translation = untranslated) -> StoredState:
    """Read this node's newest state.

    Raises ClusterError if the log cannot be read, and ``no-configuration`` if the node has no state.
    """
    if bootstrap.quorum.replicated:
        return _from_log(file, bootstrap, translate)
    stored = read_database(file)
    if stored is None or stored[1].quorum.generation < bootstrap.quorum.generation:
        stored = read_initial_snapshot(file, bootstrap.quorum)
    if stored is None:
        raise _no_configuration()
    index, config = stored
    return StoredState(term=0, entry=index, index=index, config=config)


def _from_log(file: NodeConfig, bootstrap: Bootstrap, translate: Translation = untranslated) -> StoredState:
    generation = bootstrap.quorum.generation
    stored = read_stored_log(file.log_directory(generation), cluster_id=file.cluster_id, node_id=file.node_id)
    newest: list[Committed | ConfigInstalled] = []
    state = ReplicatedState(
        lambda event: newest.__setitem__(slice(None), [event]), translate=translate, generation=generation
    )
    state.restore(stored.applied, stored.image)
    for index, command in enumerate(stored.commands, stored.applied + 1):
        state.apply(index, command)
    if not newest:
        raise _no_configuration()
    return StoredState(term=stored.term, entry=stored.index, index=newest[0].index, config=newest[0].config)


def _no_configuration() -> ClusterError:
    return ClusterError("no-configuration", "this node has no cluster configuration yet, so it cannot start a new log")


# --- resetquorumlog ---------------------------------------------------------------------------------------------------


def reset_log(file: NodeConfig, bootstrap: Bootstrap) -> tuple[Bootstrap, str]:
    """Perform ``resetquorumlog`` for a Raft log. Nothing is done if this node's log is intact.

    In a one-node cluster a damaged log is rebuilt from the stored configuration. Otherwise the second result is the
    reason why the log is unusable, and the node must wait for a new log: it must not vote again after losing its Raft
    state.

    Raises ClusterError (``journal-damaged`` and others) if there is no stored configuration either.
    """
    if not bootstrap.quorum.replicated or not bootstrap.log_made:
        # A log on a quorum disk is rebuilt by the node that takes over the disk.
        return bootstrap, ""
    try:
        _from_log(file, bootstrap)
    except ClusterError as damage:
        copy = read_database(file)
        if copy is None:
            raise
        index, config = copy
        if len(config.nodes) > 1:
            log.warning("log.lost", because=damage.message)
            return bootstrap, damage.code
        log.warning("log.reset", because=damage.message, from_entry=index)
        stored = StoredState(term=0, entry=index, index=index, config=config)
        return begin_alone(file, bootstrap, stored), ""
    return bootstrap, ""


# --- A log overruled by the other nodes -------------------------------------------------------------------------------


def discard_overruled_log(file: NodeConfig, bootstrap: Bootstrap) -> Bootstrap:
    """Set aside this node's log and database if the other nodes have continued without their contents.

    The node then starts like a joining one, and has no vote until it is admitted (docs/decisions/replicated-log.md). If
    this is interrupted, the next start finishes it.
    """
    mark = file.data / OVERRULED_NAME
    if not mark.exists():
        return bootstrap
    reason = mark.read_text(errors="replace")
    lost = file.data / LOST_NAME
    log_directory = file.log_directory(bootstrap.quorum.generation)
    if bootstrap.log_made and log_directory.exists():
        shutil.rmtree(lost, ignore_errors=True)
    lost.mkdir(mode=0o700, exist_ok=True)
    if bootstrap.quorum.replicated:
        RollbackDetector(file).mark_reverted(f"its log was discarded in favour of the other nodes' log ({reason})")
    for path in (log_directory, *file.data.glob(f"{file.database.name}*")):
        if path.exists():
            path.rename(lost / path.name)
    fresh = replace(bootstrap, log_made=False, joining=True, found=None)
    write_bootstrap(file, fresh)
    mark.unlink()
    cause = "a majority of the nodes was reverted to an earlier state and has continued"
    if bootstrap.quorum.on_disk:
        cause = "the other nodes have continued with a different history"
    log.critical(
        "log.overruled",
        because=f"acknowledged changes are lost, because {cause} ({reason}); this node follows them, and its former "
        f"state is in {lost}",
    )
    return fresh


# --- forcequorum ------------------------------------------------------------------------------------------------------


def force_quorum(
    file: NodeConfig,
    bootstrap: Bootstrap,
    names: tuple[str, ...],
    *,
    stored: StoredState | None = None,
    translate: Translation = untranslated,
    wait: Callable[[float], None] = time.sleep,
    on_wait: Callable[[str], None] = lambda _: None,
) -> Bootstrap:
    """Perform ``forcequorum``: continue with only the listed nodes, as a majority node set.

    Returns when this node may start, which is when it or another listed node has created the new log or is about to.
    ``on_wait`` gets a sentence for the administrator before this node waits for the others. ``stored`` replaces the
    state that is read from this node's files.
    Raises ClusterError: ``force-refused`` for an invalid list, and the errors of :func:`read_stored`.
    """
    stored = stored or read_stored(file, bootstrap, translate)
    config = stored.config
    listed = _listed(file, config, names)
    if config.quorum.kind is not QuorumKind.DISK and config.voters == frozenset(listed):
        log.info("quorum.not_forced", because="these nodes are already the voters, so a majority of them is enough")
        return bootstrap
    own = Offer(
        node=NodeId(file.node_id),
        listed=listed,
        generation=config.quorum.generation,
        term=stored.term,
        index=stored.entry,
    )
    nodes = ", ".join(config.node_name(node) for node in listed)
    log.warning("quorum.forcing", message=f"Quorum is being forced on {nodes}.", nodes=nodes, entry=stored.index)
    others = ", ".join(config.node_name(node) for node in listed if node != own.node)
    if others:
        on_wait(f"Quorum is forced as soon as the service has been started with the same list on {others}.")
    return ForceQuorumNegotiation(file, bootstrap, stored, own, wait).run()


def _listed(file: NodeConfig, config: Config, names: tuple[str, ...]) -> tuple[NodeId, ...]:
    nodes = [config.node_named(name) for name in names]
    unknown = [name for name, node in zip(names, nodes, strict=True) if node is None]
    if unknown or not names:
        known = ", ".join(node.name for node in config.nodes.values())
        raise ClusterError("force-refused", f"there is no node {', '.join(unknown)}; the nodes are {known}")
    listed = tuple(sorted({node.id for node in nodes if node is not None}))
    if file.node_id not in listed:
        raise ClusterError(
            "force-refused",
            f"{file.node} is not on the list, so it must stay stopped until one of {', '.join(names)} is up again",
        )
    return listed


def _initial_snapshot(file: NodeConfig, stored: StoredState, voters: frozenset[NodeId]) -> Snapshot:
    """Create the initial snapshot of the new log."""
    # Frames have 32 bits for the generation, so a clock beyond that is ignored.
    now_s = int(time.time())
    generation = max(stored.config.quorum.generation + 1, now_s if now_s < BOOT_S_MAX else 0)
    return initial_snapshot(
        cluster_id=file.cluster_id,
        members=frozenset(map(int, voters)),
        # Nodes that were left behind may have applied more than this one, and accept only later indexes.
        index=stored.index + RESET_INDEX_JUMP,
        image=codec.encode_config(with_forced_quorum(stored.config, voters=voters, generation=generation)),
    )


def begin_alone(file: NodeConfig, bootstrap: Bootstrap, stored: StoredState) -> Bootstrap:
    """Create a new log with this node as its only voter."""
    return _begin(file, bootstrap, _initial_snapshot(file, stored, frozenset({NodeId(file.node_id)})))


def _begin(file: NodeConfig, bootstrap: Bootstrap, snapshot: Snapshot) -> Bootstrap:
    """Make the new log durable, and then record in ``birth.json`` that this node takes part in it."""
    quorum = codec.decode_config(snapshot.image).quorum
    initialize_offline(file.log_directory(quorum.generation), snapshot, node_id=file.node_id)
    fresh = replace(bootstrap, quorum=quorum, log_made=True)
    write_bootstrap(file, fresh)
    # No votes or acknowledgements exist in the new log, so none can have been lost.
    RollbackDetector(file).clear_reverted()
    return fresh


class ForceQuorumNegotiation:
    """Negotiation among the listed nodes before they start.

    The chosen node creates the new log and sends its initial snapshot to the others, so that none of them uses the old
    log again.
    """

    def __init__(
        self,
        file: NodeConfig,
        bootstrap: Bootstrap,
        stored: StoredState,
        own: Offer,
        wait: Callable[[float], None] = time.sleep,
    ) -> None:
        self._node_config = file
        self._bootstrap = bootstrap
        self._stored = stored
        self._wait = wait
        self._lock = threading.Lock()
        self._forcing = ForceQuorumElection(own)
        self._started: dict[NodeId, int] = {}
        """The generation that each of the other nodes has created."""
        self._reader = StateAssembler()
        self._snapshot: Snapshot | None = None
        """The initial snapshot with which this node starts or has started the new log."""
        self._later = False
        """Whether another node has reported that it already takes part in a later log generation."""
        config = stored.config
        self._others = [config.nodes[node] for node in own.listed if node != own.node]

    def run(self) -> Bootstrap:
        """Negotiate until this node may start."""
        if not self._others:
            voters = frozenset(self._forcing.own.listed)
            return self._begin(_initial_snapshot(self._node_config, self._stored, voters))
        streams = self._streams()
        streams.start()
        try:
            streams.set_peers(
                {int(node.id): tuple((each, node.port) for each in node.addresses) for node in self._others}
            )
            return self._negotiate(streams)
        finally:
            streams.stop()

    def _begin(self, snapshot: Snapshot) -> Bootstrap:
        """Take part in the new log, and leave the service a note for the event history."""
        generation = codec.decode_config(snapshot.image).quorum.generation
        nodes = tuple(map(self._name, self._forcing.own.listed))
        own_index = snapshot.applied if snapshot.applied == self._stored.index + RESET_INDEX_JUMP else 0
        write_note(self._node_config, ForcedNote(generation=generation, nodes=nodes, own_index=own_index))
        return _begin(self._node_config, self._bootstrap, snapshot)

    def _negotiate(self, streams: StreamTransport) -> Bootstrap:
        own, bootstrap, log_at_s, send_at_s = self._forcing.own, self._bootstrap, 0.0, 0.0
        while True:
            with self._lock:
                chosen, later = self._forcing.chosen, self._later
                snapshot, started = self._snapshot, dict(self._started)
            if snapshot is None and later:
                log.warning("quorum.forced", because="a listed node already takes part in the new log")
                return bootstrap
            if snapshot is None and chosen == own.node:
                snapshot = _initial_snapshot(self._node_config, self._stored, frozenset(own.listed))
            if snapshot is not None and bootstrap is self._bootstrap:
                bootstrap = self._begin(snapshot)
                log.warning("quorum.forced", chosen=self._name(chosen), entry=snapshot.applied - RESET_INDEX_JUMP)
                with self._lock:
                    self._snapshot = snapshot
            generation = bootstrap.quorum.generation if snapshot is not None else 0
            offer = ForceQuorumMessage(offer=own, begun=generation, level=LEVEL_MAX)
            message = codec.encode_value(offer, max_bytes=MESSAGE_BYTES_MAX)
            for node in self._others:
                streams.send(int(node.id), FrameKind.FORCE, message)
            missing = [node for node in self._others if started.get(node.id, 0) != generation]
            if snapshot is not None and (chosen != own.node or not missing):
                # Give the last message time to leave.
                self._wait(OFFER_INTERVAL_S)
                return bootstrap
            now_s = time.monotonic()
            if snapshot is not None and now_s >= send_at_s:
                send_at_s = now_s + SNAPSHOT_INTERVAL_S
                for node in missing:
                    self._send_snapshot(streams, int(node.id), snapshot, generation)
            if now_s >= log_at_s:
                log_at_s = now_s + WAIT_LOG_INTERVAL_S
                self._log_waiting(missing)
            self._wait(OFFER_INTERVAL_S)

    def _send_snapshot(self, streams: StreamTransport, node: int, snapshot: Snapshot, generation: int) -> None:
        data = encode_snapshot(snapshot)
        for piece in split_state(generation=generation, index=snapshot.applied, snapshot=True, data=data):
            streams.send(node, FrameKind.FORCE, codec.encode_value(piece, max_bytes=MESSAGE_BYTES_MAX))

    def receive(self, sender: int, kind: FrameKind, payload: bytes) -> None:
        """Handle a message from an authenticated node. Called in the stream transport's thread."""
        try:
            if kind is FrameKind.FORCE:
                message = codec.decode_one_of(ForceQuorumMessage | StateChunk, payload, MESSAGE_BYTES_MAX)
                with self._lock:
                    self._handle_message(NodeId(sender), message)
            elif kind is FrameKind.QUORUM:
                notice = codec.decode_one_of(GenerationNotice | StateChunk, payload, MESSAGE_BYTES_MAX)
                with self._lock:
                    self._started[NodeId(sender)] = notice.generation
                    self._later = self._later or notice.generation > self._forcing.own.generation
        except ClusterError as error:
            log.warning("quorum.malformed", node=sender, because=error.message)

    def _handle_message(self, sender: NodeId, message: ForceQuorumMessage | StateChunk) -> None:
        if isinstance(message, ForceQuorumMessage):
            if message.offer.node == sender:
                self._forcing.record(message.offer)
                self._started[sender] = message.begun
            return
        whole = self._reader.add(sender, message)
        if whole is not None and self._snapshot is None and sender == self._forcing.chosen:
            self._snapshot = decode_snapshot(
                whole, cluster_id=self._node_config.cluster_id, source=f"from node {sender}"
            )

    def _streams(self) -> StreamTransport:
        callbacks = StreamCallbacks(
            on_message=self.receive,
            on_connected=lambda node: None,
            on_disconnected=lambda node: None,
            on_join=refuse_join,
        )
        return streams_before_start(self._node_config, callbacks)

    def _name(self, node: NodeId | None) -> str:
        return self._stored.config.node_name(node) if node is not None else "another node"

    def _log_waiting(self, missing: list[Node]) -> None:
        with self._lock:
            quarrel, unreachable = self._forcing.mismatch, self._forcing.missing
        if quarrel is not None:
            theirs = ", ".join(map(self._name, quarrel.listed))
            because = (
                f"{self._name(quarrel.node)} was started with another list ({theirs}); start all with the same one"
            )
        elif unreachable:
            names = ", ".join(map(self._name, unreachable))
            because = f"{names} is unreachable; start every node on the list, with the same list"
        else:
            because = f"{', '.join(node.name for node in missing)} has not created the new log yet"
        log.warning("quorum.waits", because=because)
