"""Faults to the moment for the real log: what it holds, what it has promised, and who must lose the power in between.

As in :mod:`tests.simulation.faults.targeted_plans`, everything here is allowed to happen, and no ordinary seed draws
it.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path

from clussvc.consensus.raft import wire
from clussvc.consensus.raft.persistence.journal import _Kind, _read_record
from clussvc.global_update.updates import SetGroupProperties
from clussvc.model.ids import NodeId
from tests.simulation.components.machine import Machine
from tests.simulation.faults.steps import FaultInjector, Step
from tests.simulation.faults.targeted_plans import FaultScript
from tests.simulation.logs.switching import log_frame


class _RaftFaultScript(FaultScript):
    """A scene in which frames of the log are watched, and commands given that fill it."""

    def submit_changes(self, machine: Machine, *, count: int, every_ms: float) -> None:
        """Have an administrator change something on this machine again and again; one entry each."""
        group = next(iter(self.world.config.groups))

        def change(number: int) -> None:
            update = SetGroupProperties(group=group, common={"Description": f"change {number}"})
            self.world.command(update, on=machine.name)

        for number in range(count):
            self.at(number * every_ms, partial(change, number))

    def watch(self, seen: Callable[[NodeId, NodeId, wire.Message], None]) -> None:
        """Look at every frame of the log that leaves, after it has left."""
        send = self._send = self.network.send

        def watched(sender: NodeId, receiver: NodeId, frame: bytes) -> None:
            if self.injector.over or self.carry(sender, receiver, frame):
                send(sender, receiver, frame)
            inner = log_frame(frame)
            if inner is not None and not self.injector.over:
                seen(sender, receiver, wire.decode(inner))

        self.network.send = watched  # type: ignore[method-assign]  # the network of this story alone

    def carry(self, sender: NodeId, receiver: NodeId, frame: bytes) -> bool:
        """Whether a frame may leave now."""
        del sender, receiver, frame
        return True

    def stop_watching(self) -> None:
        """Have frames leave unseen again."""
        self.network.send = self._send  # type: ignore[method-assign]


def _isolated_leader_appends(injector: FaultInjector, step: Step) -> None:
    """A leader is isolated and takes changes that it cannot commit; the others go on until their logs are compacted."""
    fault = _RaftFaultScript(injector, step)
    leader, other, *_ = fault.roles
    links = fault.all_links(leader)
    fault.cut(*links)
    fault.submit_changes(leader, count=8, every_ms=5)
    fault.at(1_000, lambda: fault.submit_changes(other, count=90, every_ms=25))
    fault.at(step.for_ms, lambda: fault.heal(*links))


def _power_fails_after_a_vote(injector: FaultInjector, step: Step) -> None:
    """Two candidates cannot hear each other. The voter between them loses its power as soon as one has its vote, and
    that one its links; the other one asks when the voter is back. ``picks[2]`` below 0.5: it had decided to do so
    before, but its disk stands still, and the request waits for the disk."""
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
    """One follower is off and the other one was started anew, while changes keep coming; should it cut off entries, its
    power fails in that very write, and the leader loses its links, so that the other two must go on."""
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

    disk.append = append  # type: ignore[method-assign]  # the disk of this story alone
    fault.world.crash(absent.name)
    fault.network.delay_ms = (5.0, 40.0)
    fault.submit_changes(leader, count=80, every_ms=8)
    fault.at(100, lambda: fault.restart_service(follower, 20))
    fault.at(step.for_ms, end)


def _has_truncation(data: bytes) -> bool:
    """Whether one of these records of a journal cuts entries off."""
    offset = 0
    while (record := _read_record(data, offset)) is not None:
        if record[0] is _Kind.TRUNCATE_FROM:
            return True
        offset = record[3]
    return False


class _StaleTermReply(_RaftFaultScript):
    """Among five, an answer stays on its way until the leader that it is for leads again in a later term.

    A leader gets many entries to one follower, whose answers stand still; the others elect another leader, and both
    lose those entries. Then the first one is elected again, and has one more follower when the old answers arrive. It
    and that follower lose their power. The streams stand still here, and do not break; heartbeats pass all the time.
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
        """Frames in this direction wait from now on."""
        self.held.setdefault((sender.id, receiver.id), [])

    def stop(self, machine: Machine, *others: Machine) -> None:
        """The same in both directions with each of these."""
        for other in others:
            self.hold(machine, other)
            self.hold(other, machine)

    def flow(self, *machines: Machine) -> None:
        """What waits between these machines arrives, and the rest follows."""
        ids = {machine.id for machine in machines}
        for pair in [pair for pair in self.held if ids.issuperset(pair)]:
            for frame in self.held.pop(pair):
                self._send(*pair, frame)

    def carry(self, sender: NodeId, receiver: NodeId, frame: bytes) -> bool:
        """See _LogScene."""
        waiting = self.held.get((sender, receiver))
        if waiting is None:
            return True
        waiting.append(frame)
        return False

    # --- what happens -----------------------------------------------------------------------------------------------

    def seen(self, sender: NodeId, receiver: NodeId, message: wire.Message) -> None:
        """A new leader shows itself by its first append."""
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
        """The second leader is heard no more, and only the first one can win."""
        self.others.remove(self.leading)
        self.stop(self.leading, self.leader, self.follower, *self.others)
        self.stop(*self.others)
        for other in self.others:
            self.hold(self.follower, other)

    def arrive(self) -> None:
        """One follower gets the newest entry; the old answers arrive; then leader and follower are gone."""
        near, far = self.others
        self.hold(self.leader, far)
        self.submit_changes(self.leader, count=1, every_ms=0)
        self.at(5, lambda: self.release(self.follower, self.leader))
        self.at(25, lambda: self.lose(self.leader, near))

    def release(self, sender: Machine, receiver: Machine) -> None:
        """What waits in this direction arrives."""
        for frame in self.held.pop((sender.id, receiver.id), []):
            self._send(sender.id, receiver.id, frame)

    def lose(self, *machines: Machine) -> None:
        """Their power fails; the streams of the rest flow again."""
        self.world.crash(*(machine.name for machine in machines))
        lost = {machine.id for machine in machines}
        for pair in [pair for pair in self.held if not lost.isdisjoint(pair)]:
            del self.held[pair]
        self.flow(*self.world.nodes.values())

    def end(self) -> None:
        """Everything is as it was."""
        self.flow(*self.world.nodes.values())
        self.stop_watching()
        self.world.start(*(machine.name for machine in self.roles))


def _stale_term_reply(injector: FaultInjector, step: Step) -> None:
    """See the class."""
    _StaleTermReply(injector, step)


KINDS: dict[str, Callable[[FaultInjector, Step], None]] = {
    "leader works alone": _isolated_leader_appends,
    "power fails after a vote": _power_fails_after_a_vote,
    "power fails in a cut": _power_fails_in_truncation,
    "answer of a former term": _stale_term_reply,
}
