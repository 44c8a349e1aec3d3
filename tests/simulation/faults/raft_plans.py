"""Scripted faults for the Raft log, which time power failures and cuts by its messages and writes.

As in :mod:`tests.simulation.faults.targeted_plans`, these faults are within the safety assumptions, and ordinary seeds
do not generate them.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.persistence.journal import _Kind, _read_record
from clussvc.model.ids import NodeId
from clussvc.state.updates import SetGroupProperties
from tests.simulation.components.machine import Machine
from tests.simulation.faults.steps import FaultInjector, Step
from tests.simulation.faults.targeted_plans import FaultScript
from tests.simulation.logs.switching import log_frame


class _RaftFaultScript(FaultScript):
    """A fault script that observes Raft frames and submits changes to fill the log."""

    def submit_changes(self, machine: Machine, *, count: int, every_ms: float) -> None:
        """Submit changes on this machine at regular intervals. Each makes one log entry."""
        group = next(iter(self.world.config.groups))

        def change(number: int) -> None:
            update = SetGroupProperties(group=group, common={"Description": f"change {number}"})
            self.world.command(update, on=machine.name)

        for number in range(count):
            self.at(number * every_ms, partial(change, number))

    def watch(self, seen: Callable[[NodeId, NodeId, wire.Message], None]) -> None:
        """Call ``seen`` for every Raft frame after it is sent."""
        send = self._send = self.network.send

        def watched(sender: NodeId, receiver: NodeId, frame: bytes) -> None:
            if self.injector.over or self.carry(sender, receiver, frame):
                send(sender, receiver, frame)
            inner = log_frame(frame)
            if inner is not None and not self.injector.over:
                seen(sender, receiver, wire.decode(inner))

        self.network.send = watched  # type: ignore[method-assign]  # the network of this run only

    def carry(self, sender: NodeId, receiver: NodeId, frame: bytes) -> bool:
        """Return whether a frame may be sent now."""
        del sender, receiver, frame
        return True

    def stop_watching(self) -> None:
        """Stop observing frames."""
        self.network.send = self._send  # type: ignore[method-assign]


def _isolated_leader_appends(injector: FaultInjector, step: Step) -> None:
    """Isolate the leader and submit changes that it cannot commit. The others continue until they compact
    their logs.
    """
    fault = _RaftFaultScript(injector, step)
    leader, other, *_ = fault.roles
    links = fault.all_links(leader)
    fault.cut(*links)
    fault.submit_changes(leader, count=8, every_ms=5)
    fault.at(1_000, lambda: fault.submit_changes(other, count=90, every_ms=25))
    fault.at(step.for_ms, lambda: fault.heal(*links))


def _power_fails_after_a_vote(injector: FaultInjector, step: Step) -> None:
    """Power off a voter right after it has voted for one of two candidates that cannot reach each other.

    The elected candidate is then isolated, and the other requests the vote when the voter is back. If ``picks[2]`` is
    below 0.5, the other candidate started its election earlier, but its request waits for its stalled disk.
    """
    fault = _RaftFaultScript(injector, step)
    voter, one, other = fault.roles[:3]
    candidates = {one.id: one, other.id: other}
    waiting: list[Machine] = []
    elected: list[Machine] = []

    def seen(sender: NodeId, receiver: NodeId, message: wire.Message) -> None:
        candidate = candidates.get(receiver)
        if sender != voter.id or candidate is None or elected:
            return
        if isinstance(message, wire.PreVoteReply) and message.granted and step.picks[2] < 0.5 and not waiting:
            waiting.append(candidate)
            candidate.disk.stalled_until_us = fault.world.scheduler.now_us + 1_500_000
        elif isinstance(message, wire.VoteReply) and candidate not in waiting:
            elected.append(candidate)
            fault.cut((candidate, voter))
            fault.at(3, lambda: separate(candidate))

    def separate(candidate: Machine) -> None:
        fault.world.crash(voter.name)
        fault.cut(*fault.all_links(candidate))
        fault.submit_changes(candidate, count=5, every_ms=5)
        fault.at(60, lambda: fault.world.start(voter.name))

    def end() -> None:
        fault.stop_watching()
        fault.heal(*fault.all_links(one), *fault.all_links(other))

    fault.watch(seen)
    fault.cut((one, other), (other, one))
    fault.world.crash(voter.name)
    fault.at(50, lambda: fault.world.start(voter.name))
    fault.at(step.for_ms, end)


def _power_fails_in_truncation(injector: FaultInjector, step: Step) -> None:
    """Power off a follower in the write that truncates its log, if there is such a write.

    One follower is off and the other is restarted while changes keep arriving. At the truncation the leader is
    isolated, so the two followers must continue without it.
    """
    fault = _RaftFaultScript(injector, step)
    leader, follower, absent = fault.roles[:3]
    links = fault.all_links(leader)
    disk = follower.disk
    write = disk.append

    def append(path: Path, data: bytes) -> None:
        if not injector.over and _has_truncation(data) and fault.random.random() < 0.5:
            disk.append = write  # type: ignore[method-assign]
            disk.writes_left = 0
            fault.at(0, lambda: fault.cut(*links))
            fault.at(20, lambda: fault.world.start(absent.name))
        write(path, data)

    def end() -> None:
        disk.append = write  # type: ignore[method-assign]
        fault.heal(*links)
        fault.world.start(absent.name, follower.name)
        injector.restore_network()

    disk.append = append  # type: ignore[method-assign]  # the disk of this run only
    fault.world.crash(absent.name)
    fault.network.delay_ms = (5.0, 40.0)
    fault.submit_changes(leader, count=80, every_ms=8)
    fault.at(100, lambda: fault.restart_service(follower, 20))
    fault.at(step.for_ms, end)


def _has_truncation(data: bytes) -> bool:
    """Return whether any of these journal records truncates the log."""
    offset = 0
    while (record := _read_record(data, offset)) is not None:
        if record[0] is _Kind.TRUNCATE_FROM:
            return True
        offset = record[3]
    return False


class _StaleTermReply(_RaftFaultScript):
    """A five-node script that delays a reply until its leader is elected again in a later term.

    The leader replicates many entries to one follower, whose replies are held. The others elect a new leader, and both
    nodes lose those entries. The first leader is then re-elected and has one more follower when the old replies arrive.
    Then it and that follower lose power. Streams are held but never break, and heartbeats always pass.
    """

    def __init__(self, injector: FaultInjector, step: Step) -> None:
        super().__init__(injector, step)
        self.leader, self.follower, *self.others = self.roles
        self.held: dict[tuple[NodeId, NodeId], list[bytes]] = {}
        self.leading = self.leader
        self.elections = 0
        self.term = 0
        self.stop(self.leader, *self.others)
        self.stop(self.follower, *self.others)
        self.hold(self.follower, self.leader)
        self.watch(self.seen)
        self.submit_changes(self.leader, count=40, every_ms=2)
        self.at(110, lambda: self.hold(self.leader, self.follower))
        self.at(step.for_ms, self.end)

    # --- streams ----------------------------------------------------------------------------------------------------

    def hold(self, sender: Machine, receiver: Machine) -> None:
        """Hold the frames in this direction."""
        self.held.setdefault((sender.id, receiver.id), [])

    def stop(self, machine: Machine, *others: Machine) -> None:
        """Hold the frames in both directions between the machine and each of the others."""
        for other in others:
            self.hold(machine, other)
            self.hold(other, machine)

    def flow(self, *machines: Machine) -> None:
        """Deliver the held frames between these machines and stop holding them."""
        ids = {machine.id for machine in machines}
        for pair in [pair for pair in self.held if ids.issuperset(pair)]:
            for frame in self.held.pop(pair):
                self._send(*pair, frame)

    def carry(self, sender: NodeId, receiver: NodeId, frame: bytes) -> bool:
        waiting = self.held.get((sender, receiver))
        if waiting is None:
            return True
        waiting.append(frame)
        return False

    # --- steps --------------------------------------------------------------------------------------------------------

    def seen(self, sender: NodeId, receiver: NodeId, message: wire.Message) -> None:
        """Detect a new leader by its first append message."""
        del receiver
        if not isinstance(message, wire.Append) or message.term <= self.term:
            return
        self.term, self.elections = message.term, self.elections + 1
        self.leading = self.world.nodes[sender]
        if self.elections == 2:
            self.at(100, lambda: self.flow(self.follower, *self.others))
            self.at(200, lambda: self.flow(self.leader, *self.others))
            self.at(400, self.depose)
        elif self.elections == 3 and self.leading is self.leader:
            self.at(40, self.arrive)

    def depose(self) -> None:
        """Cut off the second leader so that only the first one can win the election."""
        self.others.remove(self.leading)
        self.stop(self.leading, self.leader, self.follower, *self.others)
        self.stop(*self.others)
        for other in self.others:
            self.hold(self.follower, other)

    def arrive(self) -> None:
        """Replicate the newest entry to one follower, deliver the old replies, then crash the leader and that
        follower.
        """
        near, far = self.others
        self.hold(self.leader, far)
        self.submit_changes(self.leader, count=1, every_ms=0)
        self.at(5, lambda: self.release(self.follower, self.leader))
        self.at(25, lambda: self.lose(self.leader, near))

    def release(self, sender: Machine, receiver: Machine) -> None:
        """Deliver the held frames in this direction."""
        for frame in self.held.pop((sender.id, receiver.id), []):
            self._send(sender.id, receiver.id, frame)

    def lose(self, *machines: Machine) -> None:
        """Power off these machines and release the streams of the others."""
        self.world.crash(*(machine.name for machine in machines))
        lost = {machine.id for machine in machines}
        for pair in [pair for pair in self.held if not lost.isdisjoint(pair)]:
            del self.held[pair]
        self.flow(*self.world.nodes.values())

    def end(self) -> None:
        """End the fault and restart all machines."""
        self.flow(*self.world.nodes.values())
        self.stop_watching()
        self.world.start(*(machine.name for machine in self.roles))


def _stale_term_reply(injector: FaultInjector, step: Step) -> None:
    _StaleTermReply(injector, step)


KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "isolated leader appends": _isolated_leader_appends,
    "power fails after a vote": _power_fails_after_a_vote,
    "power fails in truncation": _power_fails_in_truncation,
    "stale term reply": _stale_term_reply,
}
