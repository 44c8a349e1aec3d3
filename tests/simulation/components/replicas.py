"""Simulated replicated database: the product's synchronous-set logic, log and planner, on synthetic data.

A commit is a term and a number. A replica is a list of commits that survives every crash. The node that has the
resource online is the primary: it writes, and acknowledges the commits that all required replicas have.

The invariant *commits* is checked after every step: each node that the log allows to be promoted, and each node that
becomes primary, has every acknowledged commit.
"""

from __future__ import annotations

import random
from collections import defaultdict
from dataclasses import dataclass, field

from clussvc.global_update.updates import MoveGroup
from clussvc.model.monitor_messages import SyncSetAnswered, SyncSetRequested
from clussvc.model.states import MoveCause
from clussvc.resources.replicas import sync_set
from clussvc.resources.replicas.replica_lag import ReplicaConnection, ReplicaTracker
from tests.simulation.checker import Violation
from tests.simulation.components.monitors import SimMonitor

STEP_MS = 40
REPLY_TIMEOUT_MS = 3_000
SLOW_MS = (100, 1_500)
"""The range of durations for which a replica occasionally receives nothing."""


@dataclass
class _Primary:
    """The state of a primary, for as long as the resource is online on its node."""

    monitor: SimMonitor
    epoch: int
    term: int = 0
    agreed: frozenset = frozenset()
    asked: frozenset | None = None
    required: frozenset = frozenset()
    mark: int = 0
    confirmed: dict = field(default_factory=dict)
    tracker: ReplicaTracker | None = None
    ticket: int = 0
    waits_until_ms: int = 0


class SimDatabase:
    """A database whose primary is this resource.

    While ``faults_enabled`` is set, replicas lag and the group is moved at random.
    """

    def __init__(self, world, resource, seed) -> None:
        self._world, self._resource = world, resource
        self._rng = random.Random(f"copies of {seed}")
        self._data = defaultdict(list)
        self._terms = defaultdict(int)
        self._slow_until_ms = defaultdict(int)
        self._primaries: dict[int, _Primary] = {}
        self._suspended: dict[int, _Primary] = {}
        self.acknowledged: list[tuple[int, int]] = []
        self.faults_enabled = True
        world.behaviour.answered = self._answered
        self._step()

    def _step(self) -> None:
        world = self._world
        world.scheduler.later(STEP_MS, self._step)
        for node, machine in world.nodes.items():
            monitor = next((each for each in machine.monitors.values() if self._resource in each.online()), None)
            primary = self._primaries.pop(node, None)
            if monitor is None:
                if primary is not None and self._resource in {*primary.monitor.suspended, *primary.monitor.resumed}:
                    self._suspended[node] = primary
                continue
            epoch = monitor.running[self._resource]
            primary = primary or self._suspended.pop(node, None)
            if primary is not None and self._resource in monitor.resumed and primary.monitor is monitor:
                # A resumed primary continues with everything that it believed before.
                primary.epoch = epoch
            if primary is None or (primary.monitor, primary.epoch) != (monitor, epoch):
                primary = _Primary(monitor, epoch)
            self._primaries[node] = primary
            if not machine.suspended:
                connected = self._write(node, primary) if primary.agreed else []
                if not (monitor.frozen or monitor.dead) and world.now_ms >= primary.waits_until_ms:
                    self._manage_sync_set(node, primary, connected)
        known = world.config.resources[self._resource]
        for node in known.in_step:
            self._check_has_commits(node, "may be promoted")
        if (
            self.faults_enabled
            and self._rng.random() < 0.01
            and (awake := [m for m in world.nodes.values() if m.awake])
        ):
            move = MoveGroup(group=known.group, to=None, cause=MoveCause.ADMIN, because="testing")
            world.command(move, on=self._rng.choice(awake).name)

    def _check_has_commits(self, node, does: str) -> None:
        if self._data[node][: len(self.acknowledged)] != self.acknowledged:
            raise Violation(
                "commits", f"n{node} {does} but is missing some of {len(self.acknowledged)} acknowledged commits"
            )

    def _write(self, node, primary: _Primary) -> list[ReplicaConnection]:
        """Write one commit, replicate, and acknowledge the commits that all required replicas have."""
        world, mine, connected = self._world, self._data[node], []
        mine.append((primary.term, len(mine)))
        for other, machine in world.nodes.items():
            name, theirs = world.config.node_name(other), self._data[other]
            reached = machine.alive and not machine.suspended and world.network.connected(node, other)
            if other in self._primaries or not reached or self._terms[other] > primary.term:
                continue
            if theirs != mine[: len(theirs)]:
                if name in primary.required:
                    continue
                theirs.clear()  # The replica has diverged and is rebuilt.
            if self.faults_enabled and self._rng.random() < 0.02:
                self._slow_until_ms[other] = world.now_ms + self._rng.randint(*SLOW_MS)
            if world.now_ms >= self._slow_until_ms[other]:
                theirs += mine[len(theirs) : len(theirs) + self._rng.randint(0, 60)]
            self._terms[other], primary.confirmed[name] = primary.term, len(theirs)
            connected.append(ReplicaConnection(name=name, confirmed=len(theirs)))
        safe = mine[: min((primary.confirmed.get(name, 0) for name in primary.required), default=len(mine))]
        shorter, longer = sorted((self.acknowledged, safe), key=len)
        if longer[: len(shorter)] != shorter:
            raise Violation("commits", f"n{node} acknowledges commits that conflict with another primary's")
        self.acknowledged = longer
        return connected

    def _manage_sync_set(self, node, primary: _Primary, connected) -> None:
        """Take the next step for the synchronous set, as the manager of a real database does."""
        name, written = self._world.config.node_name(node), len(self._data[node])
        if not primary.agreed:
            self._request_sync_set(primary, frozenset({name}) if primary.term else None)
            return
        seen = primary.tracker.evaluate(
            now_ms=self._world.now_ms,
            required=primary.required,
            agreed=primary.agreed,
            connected=connected,
            written=written,
            mark=primary.mark,
        )
        match sync_set.next_step(name, primary.agreed, primary.asked, seen):
            case sync_set.SetRequired(replicas=required):
                primary.required, primary.mark = required, written
            case sync_set.SetPromotable(nodes=nodes):
                self._request_sync_set(primary, nodes)

    def _request_sync_set(self, primary: _Primary, nodes) -> None:
        primary.asked, primary.ticket = nodes, self._world.scheduler.number()
        primary.waits_until_ms = self._world.now_ms + REPLY_TIMEOUT_MS
        requested = None if nodes is None else tuple(sorted(nodes))
        primary.monitor.send_report(
            SyncSetRequested(
                resource=self._resource, epoch=primary.epoch, ticket=primary.ticket, term=primary.term, nodes=requested
            )
        )

    def _answered(self, node, answer: SyncSetAnswered) -> None:
        primary = self._primaries.get(node)
        if primary is None or primary.ticket != answer.ticket:
            return
        if answer.refusal:
            primary.monitor.fail(self._resource)
            return
        if not primary.term:
            if answer.term == self._world.config.resources[self._resource].term:
                self._check_has_commits(node, "becomes primary")
            primary.term = self._terms[node] = answer.term
            primary.required = frozenset(answer.nodes) - {self._world.config.node_name(node)}
            primary.tracker = ReplicaTracker(now_ms=self._world.now_ms, down=answer.down)
        primary.agreed, primary.asked, primary.waits_until_ms = frozenset(answer.nodes), None, 0
