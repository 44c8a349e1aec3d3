"""The agreement on one converted state, under lost, late and repeated messages and restarts."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from clussvc.migrations.start.agreement import Agreement, Position, Status


class Cluster:
    """Nodes that act on whichever statuses and proposals have reached them. A state is the number of its author."""

    def __init__(self, lengths, *, voteless=()):
        self.nodes = range(1, len(lengths) + 1)
        self.status = {
            node: Status(position=Position(0, 1, length, 0), votes=node not in voteless)
            for node, length in zip(self.nodes, lengths, strict=True)
        }
        self.seen = {node: {} for node in self.nodes}
        self.accepted = dict.fromkeys(self.nodes)
        self.statuses = []
        self.proposals = []
        self.chosen = {}

    def view(self, node):
        return Agreement(node=node, own=self.status[node], others=self.seen[node], voters=frozenset(self.nodes))

    def accept(self, node, ballot, state):
        if status := self.view(node).accepting(ballot):
            self.status[node] = status
            self.accepted[node] = state

    def step(self, node):
        ballot = self.view(node).next_promise(may_lead=True)
        self.status[node] = replace(self.status[node], promised=ballot)
        if self.view(node).may_propose:
            self.accept(node, ballot, self.accepted[node] or node)
        self.statuses.append((node, self.status[node]))
        if self.view(node).recipients:
            self.proposals.append((self.status[node].accepted, self.accepted[node]))
        if self.view(node).is_chosen:
            self.chosen[node] = self.accepted[node]

    def run_connected(self, nodes, rounds=10):
        for node in [*nodes] * rounds:
            self.seen[node] = {other: self.status[other] for other in nodes if other != node}
            for proposal in self.proposals[-3:]:
                self.accept(node, *proposal)
            self.step(node)

    def run_badly(self, rng):
        for _ in range(30):
            connected = rng.sample(self.nodes, len(self.nodes) // 2 + 1)
            for _ in range(rng.randint(1, 8)):
                node = rng.choice(connected)
                self.seen[node] = {other: self.status[other] for other in connected if other != node}
                if self.statuses and rng.random() < 0.3:
                    sender, late = rng.choice(self.statuses)
                    self.seen[node].update({sender: late} if sender != node else {})
                if self.proposals and rng.random() < 0.5:
                    self.accept(node, *rng.choice(self.proposals[-4:]))
                self.step(node)


def test_the_newest_log_of_a_majority_is_chosen():
    cluster = Cluster([5, 7, 9])
    cluster.run_connected([1, 2])
    assert {1: 2, 2: 2} == cluster.chosen


def test_a_late_node_with_a_longer_log_adopts_the_chosen_state():
    cluster = Cluster([5, 7, 9])
    cluster.run_connected([1, 2])
    cluster.run_connected([1, 3])
    assert {1: 2, 2: 2, 3: 2} == cluster.chosen


@pytest.mark.parametrize(("present", "voteless"), [([1], []), ([1, 2], [2])])
def test_a_minority_promises_nothing(present, voteless):
    cluster = Cluster([9, 7, 9], voteless=voteless)
    before = dict(cluster.status)
    cluster.run_connected(present)
    assert before == cluster.status


@pytest.mark.parametrize("count", [2, 3, 4, 5])
def test_only_one_state_is_ever_chosen_and_it_has_every_committed_entry(count):
    for seed in range(60):
        rng = random.Random(seed)
        lengths = [rng.randint(1, 4) for _ in range(count)]
        committed = sorted(lengths, reverse=True)[count // 2]
        cluster = Cluster(lengths)

        cluster.run_badly(rng)
        early = set(cluster.chosen.values())
        cluster.run_connected(cluster.nodes)

        assert set(cluster.nodes) == set(cluster.chosen), seed
        (state,) = early | set(cluster.chosen.values())
        assert lengths[state - 1] >= committed, seed
