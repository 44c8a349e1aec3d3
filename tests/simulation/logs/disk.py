"""Quorum disk log in the simulator: every node runs the real log, on one simulated disk.

This module follows the order of the service's log thread: it passes each event to the log and then performs the log's
actions. Messages between nodes use their real encoding.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from clussvc.consensus.disk import wire
from clussvc.consensus.disk.cipher import KeyRingCipher
from clussvc.core.actions import AddLogMember, Propose, RemoveLogMember, SeekQuorumDisk
from clussvc.core.events import FromLog, LeadershipChanged, ProposalFailed, ProposalFailure
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.settings import Timing, base_timing, disk_timing
from clussvc.quorum.disk.layout import DISK_BYTES_MIN, SECTOR_BYTES, Superblock
from clussvc.quorum.disk.log import QuorumDiskLog
from clussvc.quorum.disk.messages import (
    DeviceProblem,
    DiskChecked,
    DiskEvent,
    DiskFailed,
    DiskLeaseRenewed,
    DiskLost,
    DiskRewritten,
    Diverged,
    OwnerKnown,
    Perform,
    ProposalResult,
    Send,
    YieldDisk,
)
from clussvc.quorum.disk.owner_lease import DiskRole
from clussvc.quorum.virtual_voter import WitnessDecision
from tests.simulation.checker import Violation
from tests.simulation.components.machine import Machine
from tests.simulation.components.quorum_disk import SharedDisk
from tests.simulation.logs.history import CommonHistory, SimState, encode_proposal

if TYPE_CHECKING:
    from tests.simulation.world import World

CLUSTER = "5" * 32
LINGER_MS = 2_000
"""The longest time that a stopping service waits for the disk to be released."""

Call = Callable[[int], None]
SendFrame = Callable[[NodeId, NodeId, bytes], None]
"""A function of sender, receiver and frame."""


def simulated_quorum(log: str) -> Quorum:
    """Return the quorum for a world with this kind of log."""
    if not log.startswith("disk-"):
        return Quorum(kind=QuorumKind.LOCAL) if log == "local" else Quorum()
    return Quorum(
        kind=QuorumKind.DISK,
        device="/dev/simulated",
        disk="0" * 15 + "7",
        sectors=2 * DISK_BYTES_MIN // SECTOR_BYTES,
        reservations=log == "disk-reservations",
    )


def superblock(quorum: Quorum) -> Superblock:
    """Return the superblock (first sector) of the quorum's disk."""
    return Superblock(
        cluster=CLUSTER,
        cluster_name="SIM",
        disk=int(quorum.disk, 16),
        sectors=quorum.sectors,
        prepared_ms=0,
        base_index=quorum.base_index,
    )


@dataclass(slots=True)
class _Member:
    """The log state of one service process."""

    log: QuorumDiskLog
    generation: int
    power: int
    waiting: deque[Call] = field(default_factory=deque)
    """The calls that were queued while the process was frozen."""
    tick_us: int = -1
    held: DiskLeaseRenewed | None = None
    releasing: bool = False
    problems: list[str] = field(default_factory=list)


class DiskQuorumLog:
    """The LogModel for one generation of a disk quorum."""

    def __init__(self, world: World, quorum: Quorum, disk: SharedDisk, history: CommonHistory, send: SendFrame) -> None:
        """``send`` delivers a frame to the same log on another node."""
        self.world = world
        self._history = history
        self._send_frame = send
        self._quorum = quorum
        self._generation = quorum.generation
        self._members: dict[NodeId, _Member] = {}
        self._lingering: dict[NodeId, _Member] = {}
        self.disk = disk
        self._block = superblock(quorum)

    # --- the port ---------------------------------------------------------------------------------------------------

    def boot(self, machine: Machine, *, members: frozenset[NodeId], joining: bool) -> None:
        del members, joining
        quorum, profile = self._quorum, self.world.timing.profile
        index, config = machine.stored[-1] if machine.stored else (0, None)
        if config is not None:
            profile = config.timing.profile
        self._lingering.pop(machine.id, None)
        log = QuorumDiskLog(
            node=machine.id,
            boot=machine.boots,
            key=(0xC1 << 40 | int(machine.id) << 32 | machine.boots) if quorum.reservations else 0,
            superblock=self._block,
            cipher=KeyRingCipher([b"secret"]),
            timing=disk_timing(base_timing(profile), quorum.hold_ms),
            state=SimState(self._history, machine, of_log=self._generation, index=index, config=config),
            index=index,
            log_bytes_max=1,
            rng=random.Random(self.world.random.getrandbits(32)),
            now_ms=machine.clock.now_ms,
        )
        self._members[machine.id] = _Member(log=log, generation=machine.generation, power=machine.power)

    def stop(self, machine: Machine) -> None:
        member = self._members.pop(machine.id, None)
        released = member is not None and member.releasing
        self.world.checker.disk_lease_ended(machine, self._generation, released=released)
        if member is not None and member.releasing and member.power == machine.power:
            # The process exits only after the release is recorded on the disk.
            self._lingering[machine.id] = member
            self.world.scheduler.later(LINGER_MS, lambda: self._stop_lingering(machine, member))

    def _stop_lingering(self, machine: Machine, member: _Member) -> None:
        if self._lingering.get(machine.id) is member:
            del self._lingering[machine.id]

    def erase(self, machine: Machine) -> None:
        """Do nothing: what the node wrote stays on the shared disk."""

    def thawed(self, machine: Machine) -> None:
        member = self._members.get(machine.id)
        if member is not None:
            self._resume(machine, member)

    def network_changed(self) -> None:
        """Do nothing: the network reports changes through link_changed."""

    def leader(self) -> NodeId | None:
        for node, member in self._members.items():
            machine = self.world.nodes[node]
            if (
                member.generation == machine.generation
                and machine.awake
                and member.held is not None
                and member.held.until_ms > machine.clock.now_ms
            ):
                return node
        return None

    def propose(self, machine: Machine, action: Propose) -> None:
        request, generation = action.proposal.request, machine.generation

        def done(fate: ProposalResult, detail: str) -> None:
            if fate is ProposalResult.COMMITTED or machine.generation != generation:
                return
            failed = ProposalFailure.NOT_APPLIED if fate is ProposalResult.NOT_APPLIED else ProposalFailure.UNKNOWN
            self._notify_core(machine, ProposalFailed(request=request, fate=failed, detail=detail))

        try:
            command = encode_proposal(action.proposal, machine.config)
        except ClusterError as error:
            done(ProposalResult.NOT_APPLIED, error.message)
            return
        member = self._members.get(machine.id)
        if member is not None:
            log = member.log
            self._soon(
                machine,
                lambda now_ms: log.propose(command, timeout_ms=action.timeout_ms, done=done, now_ms=now_ms),
            )

    def use_decision(self, machine: Machine, decision: WitnessDecision) -> None:
        """Do nothing: only the Raft log uses witness decisions."""

    def contest(self, machine: Machine, action: SeekQuorumDisk) -> None:
        member = self._members.get(machine.id)
        if member is not None:
            log, wanted, networks = member.log, action.wanted, action.client_networks
            self._soon(machine, lambda now_ms: log.contest(wanted=wanted, client_networks=networks, now_ms=now_ms))

    def give_back(self, machine: Machine) -> None:
        member = self._members.get(machine.id)
        if member is not None:
            member.releasing = True
            log = member.log
            self._soon(machine, lambda now_ms: log.give_back(now_ms=now_ms))

    def set_timing(self, machine: Machine, timing: Timing) -> None:
        member = self._members.get(machine.id)
        if member is not None:
            config = machine.core.config if machine.core is not None else None
            same = config is not None and config.quorum.disk == self._quorum.disk
            hold_ms = config.quorum.hold_ms if config is not None and same else self._quorum.hold_ms
            log, wanted = member.log, disk_timing(base_timing(timing.profile), hold_ms)
            self._soon(machine, lambda now_ms: log.set_timing(wanted, now_ms=now_ms))

    def resign(self, machine: Machine, successor: NodeId | None) -> None:
        """Fail: the owner of a quorum disk never resigns."""
        raise AssertionError(successor)

    def forget_leader(self, machine: Machine, node: NodeId) -> None:
        """Do nothing: a disk lease expires on its own."""

    def change_members(self, machine: Machine, action: AddLogMember | RemoveLogMember) -> None:
        """Fail: a disk log has no voting members."""
        raise AssertionError(action)

    # --- network ----------------------------------------------------------------------------------------------------

    def deliver(self, sender: NodeId, receiver: NodeId, frame: bytes) -> None:
        member = self._members.get(receiver)
        if member is not None:
            log, message = member.log, wire.decode(frame)
            self._act(self.world.nodes[receiver], member, lambda now_ms: log.received(sender, message, now_ms=now_ms))

    def link_changed(self, node: NodeId, other: NodeId, up: bool) -> None:
        member = self._members.get(node)
        if member is not None:
            change = member.log.peer_connected if up else member.log.peer_disconnected
            self._act(self.world.nodes[node], member, lambda now_ms: change(other, now_ms=now_ms))

    # --- turns ------------------------------------------------------------------------------------------------------

    def _soon(self, machine: Machine, call: Call) -> None:
        """Run a call from the core on the log's thread, after a short delay."""
        member = self._members[machine.id]
        self.world.scheduler.later(0.05, lambda: self._act(machine, member, call))

    def _current(self, machine: Machine, member: _Member) -> bool:
        return self._members.get(machine.id) is member or self._lingering.get(machine.id) is member

    def _act(self, machine: Machine, member: _Member, call: Call) -> None:
        if not self._current(machine, member):
            return
        lingers = self._lingering.get(machine.id) is member
        if machine.suspended or (machine.frozen and not lingers) or member.waiting:
            member.waiting.append(call)
            return
        self._run(machine, member, call)

    def _resume(self, machine: Machine, member: _Member) -> None:
        while member.waiting and machine.awake and self._current(machine, member):
            self._run(machine, member, member.waiting.popleft())
        if machine.awake:
            self._run(machine, member, lambda now_ms: member.log.tick(now_ms=now_ms))

    def _run(self, machine: Machine, member: _Member, call: Call) -> None:
        try:
            call(machine.clock.now_ms)
        except ClusterError as error:
            if self._members.get(machine.id) is member:
                self.world.service_died(machine, member.generation, f"the log ended: {error}")
            return
        except Diverged as error:
            self._diverged(machine, member, error)
            return
        self._perform(machine, member)

    def _diverged(self, machine: Machine, member: _Member, error: Diverged) -> None:
        """Make the service exit and restart without its state."""
        if not machine.forked and self.world.checker.strict:
            raise Violation("one log", f"n{machine.id} has the common history, but reports: {error}")
        if self._members.get(machine.id) is member:
            self.world.service_died(machine, member.generation, str(error))
            machine.stored = []
            machine.excused_until_us = self.world.scheduler.now_us + 2_000 * self.world.timing.silence_ms()
            machine.forked = False

    def _perform(self, machine: Machine, member: _Member) -> None:
        for action in member.log.take():
            match action:
                case Perform():
                    self.disk.ask(machine, action.request, self._answer_to(machine, member))
                case Send():
                    if self._members.get(machine.id) is member:
                        self._send_frame(machine.id, action.node, wire.encode(action.message))
                case DiskLeaseRenewed() | DiskLost() | YieldDisk() | DiskChecked() | DiskRewritten():
                    self._notify(machine, member, action)
                case OwnerKnown():
                    if self._members.get(machine.id) is member:
                        leads = action.node == machine.id
                        event = LeadershipChanged(leader=action.node, is_leader=leads, members=frozenset())
                        self._notify_core(machine, event)
                case DeviceProblem():
                    member.problems.append(action.detail)
                    if action.code == "quorum-damaged":
                        raise Violation("one log", f"n{machine.id}: {action.detail}")
        if member.log.role is DiskRole.FOLLOWING and self._lingering.get(machine.id) is member:
            del self._lingering[machine.id]
            return
        self._schedule_tick(machine, member)

    def _notify(self, machine: Machine, member: _Member, action: DiskEvent) -> None:
        world = self.world
        if isinstance(action, DiskLeaseRenewed):
            member.held = action
            until_us = world.scheduler.now_us + int(machine.clock.until_ms(action.until_ms) * 1000)
            if not machine.forked:
                world.checker.disk_lease_renewed(machine, until_us, self._generation)
        elif isinstance(action, DiskLost):
            member.held = None
            if member.releasing:
                world.checker.disk_lease_ended(machine, self._generation, released=True)
        if self._members.get(machine.id) is member:
            self._notify_core(machine, action)

    def _notify_core(self, machine: Machine, event: LeadershipChanged | ProposalFailed | DiskEvent) -> None:
        self.world.post(machine, FromLog(generation=self._generation, event=event))

    def _answer_to(self, machine: Machine, member: _Member) -> Callable[[bytes | DiskFailed], None]:
        log = member.log
        return lambda answer: self._act(machine, member, lambda now_ms: log.answered(answer, now_ms=now_ms))

    def _schedule_tick(self, machine: Machine, member: _Member) -> None:
        if not self._current(machine, member):
            return
        wait_ms = machine.clock.until_ms(member.log.deadline_ms) + 0.001
        due_us = self.world.scheduler.now_us + int(wait_ms * 1000)
        if self.world.scheduler.now_us < member.tick_us <= due_us:
            return
        member.tick_us = due_us

        def tick() -> None:
            if member.tick_us == due_us:
                member.tick_us = -1
                self._act(machine, member, lambda now_ms: member.log.tick(now_ms=now_ms))

        self.world.scheduler.later(wait_ms, tick)
