"""Heartbeats of an idle log, which bypass the library. The world checks in every step that at most one node leads."""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from clussvc.consensus.raft import wire
from tests.adapters.consensus.raft.world import World


class IdlingWorld(World):
    """A world that drives its nodes as :class:`RaftThread` does."""

    def __init__(self, folder: Path, seed: int) -> None:
        self.full_steps: Counter[int] = Counter()
        self.called: set[int] = {1, 2, 3}
        super().__init__(folder, 3, seed=seed)

    def propose(self, node_id: int, command: bytes, timeout_s: float = 5.0) -> None:
        self.called.add(node_id)
        super().propose(node_id, command, timeout_s)

    def _advance(self) -> None:
        waiting: dict[int, list[tuple[int, bytes]]] = {node_id: [] for node_id in self.machines}
        while self.frames and self.frames[0][0] <= self.now_s:
            _, _, sender, receiver, frame = heapq.heappop(self.frames)
            if (sender, receiver) in self.network.cut:
                continue
            if waiting[receiver] or receiver in self.called or not self.node(receiver).answer_heartbeat(sender, frame):
                waiting[receiver].append((sender, frame))
        for node_id, machine in self.machines.items():
            if waiting[node_id] or machine.wake_s <= self.now_s:
                machine.wake_s = max(self._step(node_id, waiting[node_id]), self.now_s + 0.001)
                self._check_leaders()

    def _step(self, node_id: int, frames: list[tuple[int, bytes]]) -> float:
        node = self.node(node_id)
        if node_id not in self.called and (wake_s := node.step_idle(frames)) is not None:
            return wake_s
        self.called.discard(node_id)
        self.full_steps[node_id] += 1
        for sender, frame in frames:
            node.receive(sender, frame)
        node.step()
        node.begin_idling()
        return min(node.next_wake_s(), node.idle_wake_s)


@pytest.fixture(params=range(3))
def world(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[IdlingWorld]:
    """An idle cluster with a leader."""
    made = IdlingWorld(tmp_path, request.param)
    made.network.delay_s = (0.0001, 0.002)
    made.commit(made.lead(), b"first")
    made.run(1.0)
    yield made
    made.close()


def test_an_idle_leader_keeps_its_lease_with_few_full_steps(world: IdlingWorld) -> None:
    leader = world.lead()
    world.full_steps.clear()

    assert not world.run_until(lambda: world.holder() != leader, 10.0)
    assert max(world.full_steps.values()) <= 6


def test_an_isolated_idle_leader_is_replaced_and_steps_down(world: IdlingWorld) -> None:
    former = world.lead()
    world.isolate(former)

    assert world.run_until(lambda: world.holder() not in (None, former), 3 * world.settings.election_timeout_s_max)
    world.settle(lambda: not world.node(former).statistics().is_leader)


def test_a_follower_that_missed_an_entry_catches_up_from_idle_heartbeats(world: IdlingWorld) -> None:
    leader = world.lead()
    follower = leader % 3 + 1
    world.isolate(follower)
    world.commit(leader, b"missed")
    world.heal()

    assert world.run_until(lambda: b"missed" in world.history(follower), 3 * world.settings.heartbeat_s)


def test_only_a_heartbeat_without_news_is_answered_at_once(world: IdlingWorld) -> None:
    leader = world.lead()
    follower, other = world.node(leader % 3 + 1), (leader + 1) % 3 + 1
    term, _, last = follower.reached

    def answered(sender: int, term: int, prev: int, prev_term: int, *entries: wire.WireEntry) -> bool:
        return follower.answer_heartbeat(sender, wire.encode(wire.Append(term, last, prev, prev_term, entries, 0.0)))

    assert answered(leader, term, last, term)
    assert not answered(other, term, last, term)
    assert not answered(leader, term + 1, last, term)
    assert not answered(leader, term, last + 1, term)
    assert not answered(leader, term, last, term - 1)
    assert not answered(leader, term, last, term, (b"x", last + 1, term))
    assert not follower.answer_heartbeat(leader, b"\x01\xc1")
    follower.close()
    assert not answered(leader, term, last, term)


def test_commands_survive_lost_and_late_heartbeats(world: IdlingWorld) -> None:
    world.network.loss, world.network.late, world.network.duplication = 0.15, 0.05, 0.05
    for number in range(12):
        world.propose(number % 3 + 1, b"%d" % number)
        world.run(world.rng.uniform(0.1, 1.5))
    world.network.loss = world.network.late = 0.0

    world.converge()
