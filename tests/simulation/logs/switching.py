"""Log switching for quorum changes: a sequence of logs with one common history.

On a SwitchLog action, this module follows the order of the service's wiring. It makes the new log's initial state
durable, records durably that the machine uses the new log, opens that log, and closes the old one a moment later.
Messages between nodes of different generations use their real encoding.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clussvc.consensus.raft.persistence.initial_snapshot import initial_snapshot
from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot, encode_snapshot
from clussvc.consensus.raft.values import RaftSettings
from clussvc.core.actions import AddLogMember, Propose, RemoveLogMember, SeekQuorumDisk, SendQuorumChange, SwitchLog
from clussvc.core.events import PeerOnOldLog, QuorumChangeReceived
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.quorum.change_notice import GenerationNotice, StateAssembler, StateChunk, split_state
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.state.updates import Proposal
from clussvc.system import codec
from tests.simulation.components.machine import Machine
from tests.simulation.components.quorum_disk import SharedDisk
from tests.simulation.logs.disk import DiskQuorumLog, superblock
from tests.simulation.logs.history import CommonHistory
from tests.simulation.logs.raft import CLUSTER, RaftLog

if TYPE_CHECKING:
    from tests.simulation.world import World

LINGER_MS = 1_000
"""How long a former log stays open, so that other nodes can read the entries that they are missing."""
CONTROL_BYTES_MAX = 2 * 1024 * 1024
NOTICE_PAUSE_MS = 100
_HEAD = struct.Struct("<IB")
_LOG, _CONTROL = 0, 1


@dataclass(frozen=True, slots=True, kw_only=True)
class LogMetadata:
    """A machine's state for all logs that is not in their files, at one moment."""

    quorum: Quorum
    initial_state: tuple[int, Config] | None
    logs: dict[int, tuple[bool, tuple[frozenset[int], bool] | None]]


def log_frame(frame: bytes) -> bytes | None:
    """Return the log frame inside a stream frame, or None for a control message about the quorum."""
    _, form = _HEAD.unpack_from(frame)
    return frame[_HEAD.size :] if form == _LOG else None


class SwitchingLog:
    """The LogModel that delegates to the log of each machine's current quorum."""

    def __init__(self, world: World, quorum: Quorum, settings: RaftSettings) -> None:
        self.world = world
        self._settings = settings
        self.history = CommonHistory(world)
        self._first = quorum
        self._models: dict[int, RaftLog | DiskQuorumLog] = {}
        self.disks: dict[str, SharedDisk] = {}
        """Every disk that was prepared, by its identifier."""
        self._quorums: dict[NodeId, Quorum] = {}
        """Durable state: the quorum whose log each machine uses."""
        self._initial_state: dict[NodeId, tuple[int, Config]] = {}
        """Durable state: the initial index and configuration of each machine, if that log is on a disk."""
        self._lingering: dict[NodeId, int] = {}
        self._connected: set[tuple[NodeId, NodeId]] = set()
        self._readers: dict[NodeId, StateAssembler] = {}
        self._noticed_us: dict[tuple[NodeId, NodeId], int] = {}
        self.changes = 0
        """The total number of log switches on all machines."""
        if quorum.on_disk:
            self.prepare(quorum)
        self._model(quorum)

    # --- disks ------------------------------------------------------------------------------------------------------

    def prepare(self, quorum: Quorum) -> SharedDisk:
        """Format a disk as a quorum disk for the cluster, before the quorum is changed to it."""
        disk = SharedDisk(self.world, superblock(quorum), reservations=quorum.reservations)
        self.disks[quorum.disk] = disk
        return disk

    @property
    def disk(self) -> SharedDisk | None:
        """The disk of the newest quorum that any node uses, or None if that quorum has no disk."""
        newest = max(self._quorums.values(), key=lambda each: each.generation, default=self._first)
        return self.disks.get(newest.disk)

    def _model(self, quorum: Quorum) -> RaftLog | DiskQuorumLog:
        number = quorum.generation
        if number not in self._models:

            def send(sender: NodeId, receiver: NodeId, frame: bytes) -> None:
                self.world.network.send(sender, receiver, _HEAD.pack(number, _LOG) + frame)

            self._models[number] = (
                DiskQuorumLog(self.world, quorum, self.disks[quorum.disk], self.history, send)
                if quorum.on_disk
                else RaftLog(self.world, self._settings, self.history, number, send)
            )
        return self._models[number]

    def quorum_of(self, machine: Machine) -> Quorum:
        """Return the quorum whose log the machine uses. A new machine gets the cluster's quorum at the time
        it joins.
        """
        newest = self.entries[-1][1] if self.entries else None
        known = newest is not None and newest.cluster and machine.id in newest.nodes
        return self._quorums.setdefault(machine.id, newest.quorum if newest is not None and known else self._first)

    def begins_with(self, machine: Machine) -> tuple[int, Config] | None:
        """Return the initial state for a machine whose database is of a different generation than its log."""
        return self._initial_state.get(machine.id) if self.quorum_of(machine).on_disk else None

    def _current_log(self, machine: Machine) -> RaftLog | DiskQuorumLog:
        return self._model(self.quorum_of(machine))

    # --- the port ---------------------------------------------------------------------------------------------------

    @property
    def entries(self) -> list[tuple[Proposal, Config | None, Report | None]]:
        return self.history.entries

    def boot(self, machine: Machine, *, members: frozenset[NodeId], joining: bool) -> None:
        self._readers[machine.id] = StateAssembler()
        self._current_log(machine).boot(machine, members=members, joining=joining)

    def change(self, machine: Machine, action: SwitchLog) -> None:
        """Switch the machine to a new log. Raises ClusterError or OSError if that log cannot be created."""
        former = self.quorum_of(machine)
        model = self._model(action.quorum)
        if isinstance(model, RaftLog):
            if action.initial_snapshot:
                snapshot = decode_snapshot(action.initial_snapshot, cluster_id=CLUSTER, source="the news")
            else:
                snapshot = initial_snapshot(
                    cluster_id=CLUSTER,
                    members=frozenset(map(int, action.config.voters)),
                    index=action.index,
                    image=codec.encode_config(action.config),
                )
            model.begin(machine, snapshot)
        else:
            directory = machine.disk.directory / f"log-{action.quorum.generation}"
            machine.disk.erase_directory(directory)
            machine.disk.write_synced(directory / "beginning", codec.encode_config(action.config))
            self._initial_state[machine.id] = (action.index, action.config)
        self._quorums[machine.id] = action.quorum
        self.changes += 1
        model.boot(machine, members=frozenset(action.config.nodes) | {machine.id}, joining=False)
        for other in self._peers_of(machine):
            model.link_changed(machine.id, other, True)
        self._notice(machine, self._peers_of(machine))
        self._lingering[machine.id] = former.generation
        generation = machine.generation

        def end() -> None:
            if machine.generation == generation and self._lingering.get(machine.id) == former.generation:
                del self._lingering[machine.id]
                self._models[former.generation].stop(machine)

        self.world.scheduler.later(LINGER_MS, end)

    def stop(self, machine: Machine) -> None:
        for model in self._models.values():
            model.stop(machine)
        self._lingering.pop(machine.id, None)
        self._connected = {pair for pair in self._connected if pair[0] != machine.id}

    def erase(self, machine: Machine) -> None:
        for model in self._models.values():
            model.erase(machine)
        self._quorums.pop(machine.id, None)
        self._initial_state.pop(machine.id, None)

    def metadata_of(self, machine: Machine) -> LogMetadata:
        """Return the metadata that belongs in a snapshot of the machine."""
        logs = {number: log.metadata_of(machine) for number, log in self._models.items() if isinstance(log, RaftLog)}
        return LogMetadata(quorum=self.quorum_of(machine), initial_state=self._initial_state.get(machine.id), logs=logs)

    def revert(self, machine: Machine, metadata: LogMetadata) -> None:
        """Restore the metadata from a snapshot of the machine."""
        self._quorums[machine.id] = metadata.quorum
        self._initial_state.pop(machine.id, None)
        if metadata.initial_state is not None:
            self._initial_state[machine.id] = metadata.initial_state
        for number, model in self._models.items():
            if isinstance(model, RaftLog):
                model.revert(machine, metadata.logs.get(number, (False, None)))

    def thawed(self, machine: Machine) -> None:
        for model in list(self._models.values()):
            model.thawed(machine)

    def network_changed(self) -> None:
        """Do nothing: the network reports changes through link_changed."""

    def leader(self) -> NodeId | None:
        # A joining machine may be assigned to a log that no node has opened yet.
        begun = [each.generation for each in self._quorums.values() if each.generation in self._models]
        return self._models[max(begun, default=self._first.generation)].leader()

    def propose(self, machine: Machine, action: Propose) -> None:
        self._current_log(machine).propose(machine, action)

    def set_timing(self, machine: Machine, timing: Timing) -> None:
        self._current_log(machine).set_timing(machine, timing)

    def contest(self, machine: Machine, action: SeekQuorumDisk) -> None:
        self._current_log(machine).contest(machine, action)

    def give_back(self, machine: Machine) -> None:
        self._current_log(machine).give_back(machine)

    def resign(self, machine: Machine, successor: NodeId | None) -> None:
        self._current_log(machine).resign(machine, successor)

    def forget_leader(self, machine: Machine, node: NodeId) -> None:
        self._current_log(machine).forget_leader(machine, node)

    def use_decision(self, machine: Machine, decision: WitnessDecision) -> None:
        self._current_log(machine).use_decision(machine, decision)

    def remind(self, machine: Machine, node: NodeId, applied: int) -> None:
        """Remind another node of the applied index that it reported earlier."""
        model = self._current_log(machine)
        if isinstance(model, RaftLog):
            model.remind(machine, node, applied)

    def change_members(self, machine: Machine, action: AddLogMember | RemoveLogMember) -> None:
        self._current_log(machine).change_members(machine, action)

    # --- network ----------------------------------------------------------------------------------------------------

    def _peers_of(self, machine: Machine) -> list[NodeId]:
        return sorted(other for node, other in self._connected if node == machine.id)

    def link_changed(self, node: NodeId, other: NodeId, up: bool) -> None:
        machine = self.world.nodes[node]
        if up:
            self._connected.add((node, other))
        else:
            self._connected.discard((node, other))
            if node in self._readers:
                self._readers[node].forget(other)
        for model in self._open_logs(machine):
            model.link_changed(node, other, up)
        if up and machine.awake:
            self._notice(machine, [other])

    def _open_logs(self, machine: Machine) -> list[RaftLog | DiskQuorumLog]:
        """Return the machine's current log, and its previous log if that is still open."""
        lingers = self._lingering.get(machine.id)
        return [self._current_log(machine), *([self._models[lingers]] if lingers is not None else [])]

    def deliver(self, sender: NodeId, receiver: NodeId, frame: bytes) -> None:
        number, form = _HEAD.unpack_from(frame)
        body, machine = frame[_HEAD.size :], self.world.nodes[receiver]
        own = self.quorum_of(machine).generation
        if form == _CONTROL:
            self._receive_control(
                machine, sender, codec.decode_one_of(GenerationNotice | StateChunk, body, CONTROL_BYTES_MAX)
            )
            return
        if number in (own, self._lingering.get(receiver)):
            self._models[number].deliver(sender, receiver, body)
        if number < own and machine.awake:
            self.world.post(machine, PeerOnOldLog(node=sender))
        elif number > own and machine.awake:
            self._notice(machine, [sender])

    def _send_control(self, machine: Machine, receiver: NodeId, message: GenerationNotice | StateChunk) -> None:
        frame = _HEAD.pack(0, _CONTROL) + codec.encode_value(message, max_bytes=CONTROL_BYTES_MAX)
        self.world.network.send(machine.id, receiver, frame)

    def _notice(self, machine: Machine, receivers: list[NodeId]) -> None:
        now_us = self.world.scheduler.now_us
        for receiver in receivers:
            if now_us >= self._noticed_us.get((machine.id, receiver), 0):
                self._noticed_us[machine.id, receiver] = now_us + NOTICE_PAUSE_MS * 1000
                self._send_control(machine, receiver, GenerationNotice(generation=self.quorum_of(machine).generation))

    def _receive_control(self, machine: Machine, sender: NodeId, message: GenerationNotice | StateChunk) -> None:
        if not machine.awake:
            return
        own = self.quorum_of(machine).generation
        if isinstance(message, GenerationNotice):
            if message.generation < own:
                self.world.post(machine, PeerOnOldLog(node=sender))
            elif message.generation > own:
                self._notice(machine, [sender])
            return
        whole = self._readers[machine.id].add(sender, message)
        if whole is None or message.generation < own or (message.generation == own and message.snapshot):
            return
        image = decode_snapshot(whole, cluster_id=CLUSTER, source="the news").image if message.snapshot else whole
        config = self.history.config_at(message.index)
        if codec.decode_config(image) != config or config is None:
            raise ClusterError("malformed-configuration", f"n{sender} sent n{machine.id} a wrong state")
        self.world.post(
            machine,
            QuorumChangeReceived(
                index=message.index, config=config, initial_snapshot=whole if message.snapshot else b""
            ),
        )

    def send_quorum_change(self, machine: Machine, action: SendQuorumChange) -> None:
        """Send the state of the current quorum to another node."""
        model, quorum = self._current_log(machine), self.quorum_of(machine)
        replicated = isinstance(model, RaftLog) and not action.newcomer
        if isinstance(model, RaftLog) and replicated:
            data = model.snapshot_of(machine)
            if data is None:
                return
            snapshot = decode_snapshot(data, cluster_id=CLUSTER, source="the node itself")
            data, index = encode_snapshot(snapshot), snapshot.applied
        else:
            data, index = codec.encode_config(action.config), action.index
        for piece in split_state(generation=quorum.generation, index=index, snapshot=replicated, data=data):
            self._send_control(machine, action.node, piece)
