"""The logs in this node's folder: opened, begun, and discarded; and what ``birth.json`` says of its part in them."""

from __future__ import annotations

import shutil
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace

from clussvc import codec
from clussvc.actions import ChangeLog, SetPeers
from clussvc.comms.wire import Kind
from clussvc.events import Event, LeadershipChanged, OfLog
from clussvc.global_update.disk.disk_thread import DiskLogThread
from clussvc.global_update.raft.replicator import (
    SNAPSHOT_NAME,
    DiskStorage,
    Past,
    RaftSettings,
    RaftThread,
    begin,
    beginning,
    decode_snapshot,
    encode_snapshot,
)
from clussvc.model.config import Config
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.settings import PROFILES, Timing, disk_timing
from clussvc.replication.diagnosis import diagnose_disk, diagnose_journal
from clussvc.replication.engines import DiskEngine, Engine, LostLogEngine, NoEngine, RaftEngine
from clussvc.replication.state import ReplicatedState
from clussvc.service.switches import Switches
from clussvc.setup.lifecycle import BEGINNING_NAME, Birth, write_birth
from clussvc.setup.memory import Memory
from clussvc.setup.node_file import NodeFile
from clussvc.setup.quorum_choice import opener, standbys_can_read

Stored = tuple[int, Config]
"""A configuration, and how many commands of the log have led to it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Surroundings:
    """What a log needs of the service."""

    tell: Callable[[Event], None]
    send: Callable[[int, Kind, int, bytes], None]
    """Of the log of a generation, a frame of a kind, to a node."""
    timing: Callable[[], Timing]
    failed: Callable[[Exception], None]


class OwnLogs:
    """Of one node. Logs are opened by the thread that starts the service, later ones by a thread of their own."""

    def __init__(
        self,
        file: NodeFile,
        birth: Birth,
        switches: Switches,
        memory: Memory,
        around: Surroundings,
        *,
        boot: int,
        born_ms: int,
    ) -> None:
        """``born_ms``: when the node was started, on its own clock."""
        self._file = file
        self._birth = birth
        self._birth_lock = threading.Lock()
        self._switches = switches
        self._memory = memory
        self._around = around
        self._boot = boot
        self._born_ms = born_ms

    # --- birth.json -------------------------------------------------------------------------------------------------

    def remember_members(self, action: SetPeers) -> None:
        """Keep in birth.json whom to ask, for a start without the database; the log makes that anew."""
        file = self._file
        members = {file.node_id: (file.node, file.addresses, file.port)} | {
            int(node): (peer.name, peer.addresses, peer.port) for node, peer in action.peers.items()
        }
        with self._birth_lock:
            if action.peers and members != self._birth.members:
                self._change_birth(replace(self._birth, members=members))

    def _change_birth(self, birth: Birth) -> None:
        self._birth = birth
        write_birth(self._file, birth)

    # --- opening, beginning, discarding -----------------------------------------------------------------------------

    def open_first(self, stored: Stored | None, quorum: Quorum, lost: str) -> Engine:
        """The log in which this node took part when it ended last. ``lost``: why its part cannot be used, if so."""
        birth = self._birth
        if self._switches.watches_only:
            return self._no_engine(quorum, stored)
        if lost:
            return LostLogEngine(stored[0] if stored else 0, lost)
        if quorum.on_disk:
            engine = self._open_disk_log(quorum, stored, reset_log=self._switches.resetquorumlog)
        else:
            members = frozenset(birth.members)
            engine = self._open_raft(
                quorum,
                members,
                first_boot=not birth.log_made,
                joining=birth.joining,
                applied=stored[0] if stored else 0,
            )
        if not birth.log_made:
            self._change_birth(replace(birth, log_made=True))
        return engine

    def begin(self, action: ChangeLog) -> Engine:
        """Runs on a thread of its own: make the beginning of another log durable, then that this node takes part in it;
        then open it. After a crash before that the node finds the change again in the log that it has left."""
        file, quorum = self._file, action.quorum
        folder = file.log_folder(quorum.generation)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
        snapshot = (
            decode_snapshot(action.beginning, cluster_id=file.cluster_id, source="from another node")
            if action.beginning
            else beginning(
                cluster_id=file.cluster_id,
                members=frozenset(map(int, action.config.voters)),
                index=action.index,
                image=codec.encode_config(action.config),
            )
        )
        if quorum.on_disk:
            DiskStorage().replace(folder / BEGINNING_NAME, encode_snapshot(snapshot))
            engine = self._open_disk_log(quorum, (action.index, action.config))
        else:
            members, begun = begin(folder, DiskStorage(), snapshot, node_id=file.node_id)
            engine = self._open_raft(quorum, members, first_boot=True, joining=not begun, begun=begun)
        with self._birth_lock:
            self._change_birth(replace(self._birth, quorum=quorum, log_made=True))
        return engine

    def discard(self, generation: int) -> None:
        """Nobody needs that log any more."""
        shutil.rmtree(self._file.log_folder(generation), ignore_errors=True)

    def snapshot(self, generation: int) -> bytes | None:
        """With what a node that lacks all of that log may begin."""
        return DiskStorage().read(self._file.log_folder(generation) / SNAPSHOT_NAME)

    # --- engines ----------------------------------------------------------------------------------------------------

    def _no_engine(self, quorum: Quorum, stored: Stored | None) -> Engine:
        file = self._file
        index, config = stored or (0, None)
        diagnosis = ""
        if self._switches.noquorumlogging and quorum.on_disk:
            diagnosis = diagnose_disk(opener(file, quorum), quorum, file.cluster_id, config)
        elif self._switches.noquorumlogging:
            diagnosis = diagnose_journal(file.log_folder(quorum.generation), file.cluster_id, file.node_id)
        return NoEngine(index, self._switches.watches_only, diagnosis)

    def _open_raft(
        self,
        quorum: Quorum,
        members: frozenset[int],
        *,
        first_boot: bool,
        joining: bool,
        begun: bool = False,
        applied: int = 0,
    ) -> Engine:
        file, around, timing, generation = self._file, self._around, self._around.timing(), quorum.generation
        settings = RaftSettings(heartbeat_ms=timing.raft_heartbeat_ms, election_timeout_ms=timing.raft_election_ms)
        folder = file.log_folder(generation)
        folder.mkdir(mode=0o700, exist_ok=True)

        def leader_changed(leader: int | None, leads: bool, members: frozenset[int]) -> None:
            self._leader_changed(generation, leader, leads, members)

        def keep_past(reached: tuple[int, int, int], has_forgotten: bool) -> None:
            memory.note((generation, *reached))
            if has_forgotten:
                memory.forget("another node remembers more of it")
            else:
                memory.recollect()

        memory = self._memory
        raft = RaftThread(
            node_id=file.node_id,
            cluster_id=file.cluster_id,
            members=members,
            folder=folder,
            first_boot=first_boot,
            joining=joining,
            begun=begun,
            past=Past(applied=applied, has_forgotten=bool(memory.why)),
            on_past=keep_past,
            state_machine=ReplicatedState(around.tell, generation=generation, life=(NodeId(file.node_id), self._boot)),
            settings=settings,
            send=lambda node, frame: around.send(generation, Kind.RAFT, node, frame),
            on_fatal=around.failed,
            on_leader_changed=lambda leader, leads: leader_changed(leader, leads, raft.members),
        )
        if memory.compare((generation, *raft.reached)):
            raft.forget()
        return RaftEngine(raft, leader_changed, lambda: memory.why)

    def _open_disk_log(self, quorum: Quorum, stored: Stored | None, *, reset_log: bool = False) -> Engine:
        file, around, timing, generation = self._file, self._around, self._around.timing(), quorum.generation
        index, config = stored or (0, None)
        disk = DiskLogThread(
            node_id=file.node_id,
            cluster_id=file.cluster_id,
            boot=self._boot,
            quorum=quorum,
            timing=disk_timing(PROFILES[timing.profile], quorum.hold_ms),
            open_device=opener(file, quorum),
            state_machine=ReplicatedState(around.tell, config, generation=generation),
            index=index,
            send=lambda node, frame: around.send(generation, Kind.DISK_LOG, node, frame),
            tell=lambda event: around.tell(OfLog(generation=generation, event=event)),
            on_leader_changed=lambda leader, leads: self._leader_changed(generation, leader, leads, frozenset()),
            on_fatal=around.failed,
            reset_log=reset_log,
            born_ms=self._born_ms,
            standby_reads=standbys_can_read(quorum),
        )
        return DiskEngine(disk, quorum, timing)

    def _leader_changed(self, generation: int, leader: int | None, leads: bool, members: frozenset[int]) -> None:
        taking_part = frozenset(map(NodeId, members))
        event = LeadershipChanged(leader=NodeId(leader) if leader else None, leads=leads, members=taking_part)
        self._around.tell(OfLog(generation=generation, event=event))
