"""A database with copies in a simulated cluster: the product's steps, log and planner, on made-up data.

A commit is a term and a number, and a copy a list of commits that outlives every crash. Whoever has the resource online
writes, and acknowledges what all have that it requires. After every step of everybody:

    Whoever may lead by the log, and whoever begins to, has every commit that was acknowledged.
"""

from __future__ import annotations

import random
from collections import defaultdict
from dataclasses import dataclass, field

from clussvc.global_update.update import MoveGroup
from clussvc.model.monitoring import CopiesAnswered, CopiesTold
from clussvc.model.states import MoveCause
from clussvc.resources import copies
from clussvc.resources.followers import Connection, Followers
from tests.simulation.monitors import SimMonitor
from tests.simulation.referee import Violation

STEP_MS = 40
ANSWER_MS = 3_000
SLOW_MS = (100, 1_500)
"""For so long a copy gets nothing, now and then."""


@dataclass
class _Leader:
    """From the moment at which the resource is online somewhere, until it is no more."""

    monitor: SimMonitor
    epoch: int
    term: int = 0
    agreed: frozenset = frozenset()
    asked: frozenset | None = None
    required: frozenset = frozenset()
    mark: int = 0
    confirmed: dict = field(default_factory=dict)
    followers: Followers | None = None
    ticket: int = 0
    waits_until_ms: int = 0


class SimDatabase:
    """Led by this resource. While it is ``troubled``, copies are slow and its group is moved now and then."""

    def __init__(self, world, resource, seed) -> None:
        self._world, self._resource = world, resource
        self._rng = random.Random(f"copies of {seed}")
        self._data = defaultdict(list)
        self._terms = defaultdict(int)
        self._slow_until_ms = defaultdict(int)
        self._leaders: dict[int, _Leader] = {}
        self.acknowledged: list[tuple[int, int]] = []
        self.troubled = True
        world.behaviour.answered = self._answered
        self._step()

    def _step(self) -> None:
        world = self._world
        world.scheduler.later(STEP_MS, self._step)
        for node, machine in world.nodes.items():
            home = next((each for each in machine.monitors.values() if self._resource in each.online()), None)
            leader = self._leaders.pop(node, None)
            if home is None:
                continue
            epoch = home.running[self._resource]
            if leader is None or (leader.monitor, leader.epoch) != (home, epoch):
                leader = _Leader(home, epoch)
            self._leaders[node] = leader
            if not machine.suspended:
                connected = self._write(node, leader) if leader.agreed else []
                if not (home.frozen or home.dead) and world.now_ms >= leader.waits_until_ms:
                    self._keep(node, leader, connected)
        known = world.config.resources[self._resource]
        for node in known.in_step:
            self._has_everything(node, "may lead")
        if self.troubled and self._rng.random() < 0.01 and (awake := [m for m in world.nodes.values() if m.awake]):
            move = MoveGroup(group=known.group, to=None, cause=MoveCause.ADMIN, because="a story")
            world.command(move, on=self._rng.choice(awake).name)

    def _has_everything(self, node, does: str) -> None:
        if self._data[node][: len(self.acknowledged)] != self.acknowledged:
            raise Violation(
                "commits", f"n{node} {does} and lacks some of {len(self.acknowledged)} acknowledged commits"
            )

    def _write(self, node, leader: _Leader) -> list[Connection]:
        """One more commit; copies get what they can, and what all required ones have is acknowledged."""
        world, mine, connected = self._world, self._data[node], []
        mine.append((leader.term, len(mine)))
        for other, machine in world.nodes.items():
            name, theirs = world.config.node_name(other), self._data[other]
            reached = machine.alive and not machine.suspended and world.network.talk(node, other)
            if other in self._leaders or not reached or self._terms[other] > leader.term:
                continue
            if theirs != mine[: len(theirs)]:
                if name in leader.required:
                    continue
                theirs.clear()  # It is copied anew.
            if self.troubled and self._rng.random() < 0.02:
                self._slow_until_ms[other] = world.now_ms + self._rng.randint(*SLOW_MS)
            if world.now_ms >= self._slow_until_ms[other]:
                theirs += mine[len(theirs) : len(theirs) + self._rng.randint(0, 60)]
            self._terms[other], leader.confirmed[name] = leader.term, len(theirs)
            connected.append(Connection(name=name, confirmed=len(theirs)))
        safe = mine[: min((leader.confirmed.get(name, 0) for name in leader.required), default=len(mine))]
        shorter, longer = sorted((self.acknowledged, safe), key=len)
        if longer[: len(shorter)] != shorter:
            raise Violation("commits", f"n{node} acknowledges beside another leader")
        self.acknowledged = longer
        return connected

    def _keep(self, node, leader: _Leader, connected) -> None:
        """What the keeper of a real database does."""
        name, written = self._world.config.node_name(node), len(self._data[node])
        if not leader.agreed:
            self._tell(leader, frozenset({name}) if leader.term else None)
            return
        seen = leader.followers.judge(
            now_ms=self._world.now_ms,
            required=leader.required,
            agreed=leader.agreed,
            connected=connected,
            written=written,
            mark=leader.mark,
        )
        match copies.next_step(name, leader.agreed, leader.asked, seen):
            case copies.Require(copies=required):
                leader.required, leader.mark = required, written
            case copies.Agree(nodes=nodes):
                self._tell(leader, nodes)

    def _tell(self, leader: _Leader, nodes) -> None:
        leader.asked, leader.ticket = nodes, self._world.scheduler.number()
        leader.waits_until_ms = self._world.now_ms + ANSWER_MS
        said = None if nodes is None else tuple(sorted(nodes))
        leader.monitor.say(
            CopiesTold(resource=self._resource, epoch=leader.epoch, ticket=leader.ticket, term=leader.term, nodes=said)
        )

    def _answered(self, node, answer: CopiesAnswered) -> None:
        leader = self._leaders.get(node)
        if leader is None or leader.ticket != answer.ticket:
            return
        if answer.refusal:
            leader.monitor.fail(self._resource)
            return
        if not leader.term:
            if answer.term == self._world.config.resources[self._resource].term:
                self._has_everything(node, "begins to lead")
            leader.term = self._terms[node] = answer.term
            leader.required = frozenset(answer.nodes) - {self._world.config.node_name(node)}
            leader.followers = Followers(now_ms=self._world.now_ms, down=answer.down)
        leader.agreed, leader.asked, leader.waits_until_ms = frozenset(answer.nodes), None, 0
