"""Simulated replicated database: the product's synchronous-set logic, log and planner, on synthetic data.

A commit is a term and a number. A replica is a list of commits that survives every crash. The node that has the
resource online is the primary: it writes, and acknowledges the commits that enough required replicas have.

The invariant *commits* is checked after every step: each node that becomes primary has every acknowledged commit, and
fewer nodes of the synchronous set than its read quorum lack one. It includes the guarantees of the other modes.
"""

from __future__ import annotations

import random
from collections import defaultdict
from dataclasses import dataclass, field, replace

from clussvc.model.monitor_messages import SyncSetAnswered, SyncSetRequested
from clussvc.model.resources.data.durability import Durability
from clussvc.model.states import MoveCause
from clussvc.state.replication import durability, read_quorum
from clussvc.state.replication.durability import CommitRule, SyncSet
from clussvc.state.replication.read_quorum import PeerReport, Verdict
from clussvc.state.replication.replica_lag import ReplicaConnection, ReplicaTracker
from clussvc.state.updates import MoveGroup
from tests.simulation.checker import Violation
from tests.simulation.components.monitors import SimMonitor

STEP_MS = 40
REPLY_TIMEOUT_MS = 3_000
SLOW_MS = (100, 1_500)
"""The range of durations for which a replica occasionally receives nothing."""
LASTING_FAULTS = {"closed": (0, 1), "silent": (0, 1), "slow": (STEP_MS, 1_200), "lossy": (500, 1_600)}
"""For each fault of the replication channel: for how long it works in each cycle, and the length of the cycle."""
LASTING_MS = 5_000
PAUSE_MS_MAX = 1_300
"""How long such a fault may hold up commits."""
MODES = {
    "all": Durability(),
    "any 1": Durability(count=1),
    "any 2": Durability(count=2),
    "strict": Durability(strict=True),
    "any 1 strict": Durability(count=1, strict=True),
    "asynchronous": Durability(asynchronous=True, lag_bytes_max=8),
    "remote apply": Durability(),
    "late stop": Durability(count=1),
    "changing": Durability(count=1),
}
"""With ``late stop``, former primaries keep running for a while. ``changing`` draws modes and excluded nodes."""


@dataclass
class _Primary:
    """The state of a primary, for as long as the resource is online on its node."""

    monitor: SimMonitor
    epoch: int
    term: int = 0
    agreed: SyncSet = field(default_factory=lambda: SyncSet(nodes=frozenset()))
    asked: SyncSet | None = None
    rule: CommitRule = field(default_factory=CommitRule)
    promoted: bool = False
    asynchronous: bool = False
    down: tuple = ()
    mark: int = 0
    confirmed: dict = field(default_factory=dict)
    tracker: ReplicaTracker | None = None
    ticket: int = 0
    waits_until_ms: int = 0


class SimDatabase:
    """A database whose primary is this resource.

    While ``faults_enabled`` is set, replicas lag and the group is moved at random.
    """

    def __init__(self, world, resource, seed, mode="all") -> None:
        self._name, self._mode, self._excluded = mode, MODES[mode], frozenset()
        self._applied = defaultdict(int)
        self._upstream: dict[int, int] = {}
        """The primary to which each standby has a connection."""
        self._deposed: dict[int, tuple[_Primary, int]] = {}
        self._world, self._resource = world, resource
        self._rng = random.Random(f"copies of {seed}")
        self._data = defaultdict(list)
        self._terms = defaultdict(int)
        self._slow_until_ms = defaultdict(int)
        self._primaries: dict[int, _Primary] = {}
        self._suspended: dict[int, _Primary] = {}
        self.acknowledged: list[tuple[int, int]] = []
        self.faults_enabled = True
        self._lasting: dict[int, str] = {}
        self._lasting_since_ms = 0
        world.behaviour.answered = self._answered
        self._step()

    def outlast_fault(self, factor: int) -> None:
        """Break the replication to some replicas of a healthy cluster, and check *commits continue* while that lasts.

        Commits pause only briefly, and the replicas leave the synchronous set and do not return.
        """
        world = self._world
        replicas = sorted(set(world.config.resources[self._resource].in_step) - self._primaries.keys())
        if not replicas:
            return
        fault = self._rng.choice(sorted(LASTING_FAULTS))
        self._lasting = dict.fromkeys(self._rng.sample(replicas, self._rng.randint(1, len(replicas))), fault)
        self._lasting_since_ms = committed_ms = world.now_ms
        remaining = set(self._lasting)
        while world.now_ms < self._lasting_since_ms + LASTING_MS:
            before = len(self.acknowledged)
            world.run_for(STEP_MS)
            committed_ms = world.now_ms if len(self.acknowledged) > before else committed_ms
            if world.now_ms - committed_ms > PAUSE_MS_MAX * factor:
                raise Violation("commits continue", f"commits wait for the replicas {self._lasting}")
            in_sync = self._lasting.keys() & world.config.resources[self._resource].in_step
            if returned := in_sync - remaining:
                raise Violation("commits continue", f"the {fault} replicas {returned} return to the synchronous set")
            remaining = in_sync
        if remaining:
            raise Violation("commits continue", f"the {fault} replicas {remaining} may still be promoted")

    def _replicates(self, node) -> bool:
        works_ms, cycle_ms = LASTING_FAULTS.get(self._lasting.get(node), (1, 1))
        now_ms = self._world.now_ms
        return now_ms >= self._slow_until_ms[node] and (now_ms - self._lasting_since_ms) % cycle_ms < works_ms

    def _step(self) -> None:
        world = self._world
        world.scheduler.later(STEP_MS, self._step)
        if not self.faults_enabled:
            # The run ends with a synchronous commit, which must be possible with any number of nodes.
            self._mode = replace(self._mode, strict=False, asynchronous=False)
        elif self._name == "changing" and self._rng.random() < 0.1:
            self._mode = self._rng.choice(list(MODES.values()))
            self._excluded = frozenset(world.config.node_name(each) for each in world.nodes if self._rng.random() < 0.1)
        for node, machine in world.nodes.items():
            monitor = next((each for each in machine.monitors.values() if self._resource in each.online()), None)
            primary = self._primaries.pop(node, None)
            if monitor is None:
                if primary is not None and self._resource in {*primary.monitor.suspended, *primary.monitor.resumed}:
                    self._suspended[node] = primary
                elif primary is not None and primary.promoted and self._name == "late stop":
                    self._deposed[node] = primary, world.now_ms + self._rng.randint(*SLOW_MS)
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
                connected = self._write(node, primary) if primary.promoted else []
                if not (monitor.frozen or monitor.dead) and world.now_ms >= primary.waits_until_ms:
                    self._manage_sync_set(node, primary, connected)
        known = world.config.resources[self._resource]
        self._run_deposed()
        self._check_sync_set(known)
        if (
            self.faults_enabled
            and self._rng.random() < 0.01
            and (awake := [m for m in world.nodes.values() if m.awake])
        ):
            move = MoveGroup(group=known.group, to=None, cause=MoveCause.ADMIN, because="testing")
            world.command(move, on=self._rng.choice(awake).name)

    def _lacks_commits(self, node) -> bool:
        return self._data[node][: len(self.acknowledged)] != self.acknowledged

    def _check_sync_set(self, known) -> None:
        lacking = [node for node in known.in_step if self._lacks_commits(node)]
        if len(lacking) >= (known.history.read_quorum if known.history else 1):
            raise Violation("commits", f"the nodes {lacking} may be promoted but are missing acknowledged commits")
        if self._name == "remote apply" and any(self._applied[node] < len(self.acknowledged) for node in known.in_step):
            raise Violation("commits", "readers on an in-sync node do not see an acknowledged commit")

    def _check_settled(self, node, primary: _Primary) -> None:
        """Check the guarantees that hold whenever the manager has nothing to do."""
        mode, config = self._mode, self._world.config
        if primary.agreed.nodes - primary.rule.replicas - {config.node_name(node)}:
            return  # A replica is about to leave a quorum.
        if self._excluded & (primary.agreed.nodes | primary.rule.replicas) - {config.node_name(node)}:
            raise Violation("commits", "an excluded replica is synchronous or may be promoted")
        if 0 < mode.count < primary.rule.count and primary.rule.replicas < primary.agreed.nodes:
            raise Violation("commits", f"commits wait for {primary.rule.count} replicas instead of {mode.count}")
        for name in primary.agreed.nodes & primary.confirmed.keys() if mode.asynchronous else ():
            if len(self._data[node]) - primary.confirmed[name] > mode.lag_bytes_max:
                raise Violation("commits", f"{name} may be promoted although it is beyond the lag limit")

    def _standbys(self, node) -> list:
        """Return the standbys that a node can reach."""
        world, busy = self._world, self._primaries.keys() | self._deposed.keys()
        return [
            other
            for other, machine in world.nodes.items()
            if other not in busy and machine.alive and not machine.suspended and world.network.connected(node, other)
        ]

    def _run_deposed(self) -> None:
        """Let former primaries continue on their open connections, as if they had not been stopped in time."""
        for node, (primary, until_ms) in list(self._deposed.items()):
            if node in self._primaries or self._world.now_ms > until_ms:
                del self._deposed[node]
            else:
                self._write(node, primary)
        running = {*self._deposed, *(node for node, each in self._primaries.items() if each.promoted)}
        self._upstream = {node: upstream for node, upstream in self._upstream.items() if upstream in running}

    def _write(self, node, primary: _Primary) -> list[ReplicaConnection]:
        """Write one commit, replicate, and acknowledge the commits that enough required replicas have."""
        world, mine, connected = self._world, self._data[node], []
        mine.append((primary.term, len(mine)))
        self._applied[node] = len(mine)
        for other in self._standbys(node):
            name, theirs = world.config.node_name(other), self._data[other]
            if self._lasting.get(other) == "closed":
                continue
            held_by = self._upstream.get(other)
            if self._terms[other] > primary.term or (held_by != node and self._deposed.keys() & {node, held_by}):
                continue
            if theirs != mine[: len(theirs)]:
                if name in primary.rule.replicas:
                    continue
                while theirs != mine[: len(theirs)]:
                    theirs.pop()  # The replica has diverged and is rewound.
                if name not in primary.agreed.nodes:
                    theirs.clear()  # It may also be rebuilt.
            if self.faults_enabled and self._rng.random() < 0.02:
                self._slow_until_ms[other] = world.now_ms + self._rng.randint(*SLOW_MS)
            if self._replicates(other):
                theirs += mine[len(theirs) : len(theirs) + self._rng.randint(0, 60)]
            applied = None
            if self._name == "remote apply":
                applied = self._applied[other] = min(self._applied[other] + self._rng.randint(0, 12), len(theirs))
            primary.confirmed[name] = len(theirs) if applied is None else applied
            self._terms[other], self._upstream[other] = primary.term, node
            connected.append(ReplicaConnection(name=name, confirmed=len(theirs), applied=applied))
        if not primary.asynchronous:
            self._acknowledge(node, primary)
        return connected

    def _acknowledge(self, node, primary: _Primary) -> None:
        mine, rule = self._data[node], primary.rule
        reached = sorted((primary.confirmed.get(name, 0) for name in rule.replicas), reverse=True)
        safe = mine[: [len(mine), *reached, *[0] * rule.count][rule.count]]
        shorter, longer = sorted((self.acknowledged, safe), key=len)
        if longer[: len(shorter)] != shorter:
            raise Violation("commits", f"n{node} acknowledges commits that conflict with another primary's")
        is_new, self.acknowledged = len(longer) > len(self.acknowledged), longer
        if is_new and "strict" in self._name and self.faults_enabled:
            holders = [each for each in self._world.nodes if not self._lacks_commits(each)]
            if len(holders) <= max(self._mode.count, 1):
                raise Violation("commits", f"a commit was acknowledged in strict mode while only {holders} had it")

    def _manage_sync_set(self, node, primary: _Primary, connected) -> None:
        """Take the next step for the synchronous set, as the manager of a real database does."""
        name, written = self._world.config.node_name(node), len(self._data[node])
        if not primary.agreed.nodes:
            self._request_sync_set(primary, SyncSet(nodes=frozenset({name})) if primary.term else None)
            return
        if not primary.promoted:
            self._try_promotion(node, primary)
            return
        seen = primary.tracker.evaluate(
            now_ms=self._world.now_ms,
            required=primary.rule.replicas,
            agreed=primary.agreed.nodes,
            connected=connected,
            written=written,
            mark=primary.mark,
            stalled_ms=self._mode.stalled_ms(self._world.config.timing.waits),
            down=[node.name for node in self._world.config.nodes.values() if not node.up],
            lag_bytes_max=self._mode.lag_bytes_max,
        )
        seen = durability.eligible(self._mode, seen, self._excluded)
        match durability.next_step(name, self._mode, primary.agreed, primary.asked, primary.rule, seen):
            case CommitRule() as rule:
                primary.rule, primary.mark, primary.asynchronous = rule, written, self._mode.asynchronous
            case SyncSet() as proposal:
                self._request_sync_set(primary, proposal)
            case None:
                primary.asynchronous = self._mode.asynchronous
                self._check_settled(node, primary)

    def _try_promotion(self, node, primary: _Primary) -> None:
        config, mine = self._world.config, self._data[node]
        is_current = primary.term == config.resources[self._resource].term
        peers = {config.node_name(each): each for each in self._standbys(node) if primary.agreed.read_quorum > 1}
        reports = {
            name: PeerReport(
                end=_end(self._data[each]),
                detached=each not in self._upstream,
                can_supply=self._data[each][: len(mine)] == mine,
            )
            for name, each in peers.items()
            if self._rng.random() < 0.5  # Some answers are late.
        }
        verdict, source = read_quorum.decide(_end(mine), primary.agreed, reports)
        if verdict is Verdict.CATCH_UP:
            mine += self._data[peers[source]][len(mine) : len(mine) + self._rng.randint(0, 60)]
        elif verdict is Verdict.YIELD:
            primary.monitor.fail(self._resource)
        elif verdict is Verdict.PROMOTE:
            if is_current and self._lacks_commits(node):
                raise Violation("commits", f"n{node} becomes primary but is missing acknowledged commits")
            self._terms[node], primary.promoted, primary.mark = primary.term, True, len(mine)
            self._upstream.pop(node, None)
            replicas = primary.agreed.nodes - {config.node_name(node)}
            primary.rule = durability.commit_rule(self._mode, replicas, primary.agreed)
            primary.asynchronous = self._mode.asynchronous
            primary.tracker = ReplicaTracker(now_ms=self._world.now_ms, down=primary.down)

    def _request_sync_set(self, primary: _Primary, proposal: SyncSet | None) -> None:
        primary.asked, primary.ticket = proposal, self._world.scheduler.number()
        primary.waits_until_ms = self._world.now_ms + REPLY_TIMEOUT_MS
        primary.monitor.send_report(
            SyncSetRequested(
                resource=self._resource,
                epoch=primary.epoch,
                ticket=primary.ticket,
                term=primary.term,
                nodes=proposal and tuple(sorted(proposal.nodes)),
                read_quorum=proposal.read_quorum if proposal else 0,
            )
        )

    def _answered(self, node, answer: SyncSetAnswered) -> None:
        primary = self._primaries.get(node)
        if primary is None or primary.ticket != answer.ticket:
            return
        if answer.refusal:
            primary.monitor.fail(self._resource)
            return
        primary.term, primary.down = primary.term or answer.term, answer.down
        primary.agreed = SyncSet(nodes=frozenset(answer.nodes), read_quorum=answer.history.read_quorum)
        primary.asked, primary.waits_until_ms = None, 0
        if answer.nodes and not primary.promoted:
            self._try_promotion(node, primary)


def _end(commits) -> tuple[int, int]:
    """Return the timeline and offset of a replica. Each term has its own timeline."""
    return commits[-1] if commits else (0, -1)
