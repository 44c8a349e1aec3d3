"""A seeded model of the replication contract, with the real Leadership, keeper and proof for restarted replicas.

Faults happen before and after every call to the server or the log. A replica loses what it has not applied when it
restarts. The invariant: every node that may be promoted has every acknowledged commit.
"""

from __future__ import annotations

import itertools
import random
import threading
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import WalPosition
from clussvc.model.resources.switchover import PrimaryView, ReplicaView
from clussvc.model.waits import Waits
from clussvc.monitor.calls.replica_reporter import ReplicaReporter
from clussvc.plugin.replication import (
    CommitRule,
    Copies,
    Leadership,
    Observation,
    ReplicaConnection,
    ReplicaType,
    keeper,
)
from clussvc.plugin.replication.switchover import SwitchoverLink
from clussvc.state.replication.acknowledgers import INVITATION_TIMEOUT_MS

NAMES = "ABCD"
SEEDS = 5
VIEW = PrimaryView(attribute="", term=0, obstacle="", planned=False, awaited=False)


class Crashed(BaseException):
    """The primary's node has died in the middle of a step."""


class Violation(BaseException):
    """A node that may be promoted lacks an acknowledged commit."""


def ignore(*_, **__):
    return None


@dataclass(eq=False)
class Server(ReplicaType):
    world: World
    name: str
    acknowledgers_max: int
    data: list[int] = field(default_factory=lambda: [0])
    applied: int = 1
    up: bool = True
    reachable: bool = True
    acknowledges: bool = False
    rule: CommitRule = field(default_factory=CommitRule)
    resource = None
    looks_alive = is_alive = ignore

    def start(self):
        self.up, self.acknowledges, self.data = True, False, self.data[: self.applied]
        self.slot = SimpleNamespace(
            handle=SimpleNamespace(run_number=0, server_identity=None),
            query_lock=None,
            entry_lock=None,
            is_primary=False,
        )
        self.reporter = ReplicaReporter(self.slot, self)

    def promote(self):
        self.world.disturb()
        self.applied, self.slot.is_primary = len(self.data), True
        self.world.disturb()

    def replication_position(self):
        return str(self.data[-1])

    def has_position(self, position):
        return int(position) in self.data

    def observe_replicas(self):
        self.world.disturb()
        replicas = [
            ReplicaConnection(name=replica.name, confirmed=len(replica.data), acknowledges=replica.acknowledges)
            for replica in self.world.streaming()
        ]
        observed = Observation(written=len(self.data), replicas=replicas)
        self.world.disturb()
        return observed

    def set_commit_rule(self, rule):
        assert len(rule.replicas) <= (self.acknowledgers_max or len(NAMES))
        self.world.disturb()
        self.rule = rule
        self.world.disturb()


class World:
    def __init__(self, seed, limit, monkeypatch, *, strict=False, bug=""):
        self.random, self.limit, self.bug = random.Random(seed), limit, bug
        self.servers = {name: Server(self, name, limit) for name in NAMES}
        self.now_ms, self.term, self.fault_rate = 0, 0, 0.012
        self.agreed, self.late = frozenset(), None
        self.primary = self.leadership = self.record = self.recorded_by = None
        self.waiting, self.acknowledged, self.numbers = [], 0, itertools.count(1)
        """A node that has the newest acknowledged commit has the earlier ones too."""
        self.properties = {"Strict": int(strict)}
        monkeypatch.setattr(keeper, "monotonic_ms", lambda: self.now_ms)
        monkeypatch.setattr(keeper.SyncSetKeeper, "start", lambda own: own._followers.restart_clock(self.now_ms))
        monkeypatch.setattr(SwitchoverLink, "write_primary_record", lambda _, __, record: self.write_record(record))
        for server in self.servers.values():
            server.start()
        for server in self.servers.values():
            self.report(server)

    # --- The Raft log

    def tell_copies(self, nodes, *, term=0, read_quorum=0):
        self.disturb()
        self.late = frozenset(nodes)
        if self.leadership._keeper and self.random.random() < 10 * self.fault_rate:
            raise ClusterError("outcome-unknown", "")
        self.commit()
        self.disturb()
        return Copies(nodes=self.agreed, term=term)

    def commit(self):
        self.agreed, self.late = self.late or self.agreed, None

    def write_record(self, record):
        self.disturb()
        self.record, self.recorded_by = record, self.primary
        self.disturb()

    def report(self, server):
        reporters = [other.reporter for other in self.servers.values() if other.up and other is not server]
        view = ReplicaView(
            attribute="",
            term=self.term,
            recorded=None,
            last_primary=self.record,
            was_primary=self.recorded_by is server,
            unproven=tuple(filter(None, (reporter._unproven for reporter in reporters))),
            proofs={start: other._report.proof for other in reporters for start in other._report.proof_for},
        )
        server.reporter._offer_proof(view)
        server.reporter._prove(view)
        if server.reachable and self.random.random() < 0.3:
            server.acknowledges = not self.limit or bool(self.record and server.name in self.record.acknowledgers)

    # --- The servers

    def streaming(self):
        primary = self.primary
        if primary is None or not primary.slot.is_primary:
            return []
        others = (other for other in self.servers.values() if other is not primary and other.up and other.reachable)
        return [other for other in others if other.data == primary.data[: len(other.data)]]

    def work(self, server):
        primary = self.primary
        if self.random.random() < 0.4:
            self.report(server)
        if server is primary and server.slot.is_primary:
            self.waiting.append(next(self.numbers))
            server.data.append(self.waiting[-1])
            server.applied = len(server.data)
        elif server in self.streaming():
            server.applied = self.random.choice([server.applied, server.applied, len(server.data)])
            server.data = list(primary.data)
        elif primary is not None and server is not primary and server.reachable and server.name not in self.agreed:
            server.data, server.applied = [0], 1

    def acknowledge(self):
        rule = self.primary.rule
        if not self.waiting:
            return
        acknowledgers = [
            replica
            for replica in self.streaming()
            if replica.acknowledges and (replica.name in rule.replicas or self.bug == "admits-all")
        ]
        for number in list(self.waiting):
            if sum(number in replica.data for replica in acknowledgers) >= rule.count:
                self.waiting.remove(number)
                self.acknowledged = max(self.acknowledged, number)

    def promotable(self):
        servers = (self.servers[name] for name in sorted(self.agreed))
        return [server for server in servers if server.up and (not server.slot.is_unproven or self.bug == "no-proof")]

    def disturb(self):
        for _ in range(self.random.randrange(4)):
            server, dice = self.servers[self.random.choice(NAMES)], self.random.random()
            self.now_ms += 15
            if dice < self.fault_rate / 8:
                for victim in self.servers.values():
                    victim.up = False
            elif dice < self.fault_rate:
                server.up = False
            elif dice < 2 * self.fault_rate:
                server.reachable = False
            elif server.up:
                self.work(server)
                server.reachable |= self.random.random() < 0.05
            elif self.random.random() < 0.3:
                server.start()
            if dice > 0.9:
                self.commit()
            if self.primary is not None and self.primary.up:
                self.acknowledge()
            if any(self.acknowledged not in candidate.data for candidate in self.promotable()):
                raise Violation
            if self.primary is not None and not self.primary.up:
                raise Crashed

    def elect(self):
        candidates = self.promotable() if self.agreed else [server for server in self.servers.values() if server.up]
        if not candidates:
            return
        self.primary = server = self.random.choice(candidates)
        self.term, self.late, self.waiting = self.term + 1, None, []
        resource = SimpleNamespace(
            node_name=server.name,
            group_name="",
            properties=self.properties,
            excluded_nodes={},
            down_nodes=frozenset(),
            waits=Waits(),
            common_time_ms=0,
            tell_copies=self.tell_copies,
            **dict.fromkeys(("remember", "report_event", "raise_warning", "clear_warning", "report_serving"), ignore),
        )
        self.leadership = Leadership(resource)
        down = frozenset(name for name in self.agreed if not self.servers[name].up)
        replica = SimpleNamespace(
            runs=False, remains={}, promote=server.promote, replication_position=server.replication_position
        )
        view = replace(VIEW, spares=tuple(name for name in NAMES if name not in {server.name, *self.agreed}))
        self.leadership._lead(replica, server, Copies(nodes=self.agreed, term=self.term, down=down), view)

    def run(self, steps):
        for _ in range(steps):
            try:
                if self.primary is None:
                    self.disturb()
                    self.elect()
                else:
                    self.leadership._keeper.step()
            except Crashed:
                self.primary = None
            except ClusterError as error:
                if error.code != "outcome-unknown":
                    raise

    def heal(self):
        self.fault_rate = 0
        for server in self.servers.values():
            server.reachable = True


@pytest.mark.parametrize("strict", [False, True], ids=["default", "strict"])
@pytest.mark.parametrize("limit", [0, 1, 2])
def test_every_promotable_node_has_every_acknowledged_commit_and_the_set_recovers(limit, strict, monkeypatch):
    for seed in range(SEEDS):
        world = World(seed, limit, monkeypatch, strict=strict)
        world.run(300)
        world.heal()
        before = world.acknowledged
        world.run(200)
        assert len(world.promotable()) == (limit + 1 if limit else len(NAMES)), seed
        assert world.acknowledged > before


@pytest.mark.parametrize("bug", ["admits-all", "no-proof"])
def test_the_model_detects_a_broken_guarantee(bug, monkeypatch):
    runs = (World(seed, 1, monkeypatch, bug=bug).run(300) for seed in range(100))
    with pytest.raises(Violation):
        list(runs)


def settled(monkeypatch, *, strict=False):
    world = World(0, 1, monkeypatch, strict=strict)
    world.heal()
    world.run(200)
    (acknowledger,) = world.agreed - {world.primary.name}
    return world, world.servers[acknowledger]


def test_no_commit_waits_for_a_replica_that_ignores_its_invitation(monkeypatch):
    world, acknowledger = settled(monkeypatch)
    deaf, willing = (server for name, server in world.servers.items() if name not in world.agreed)
    report = world.report
    world.report = lambda server: server is deaf or report(server)
    world.primary.set_commit_rule = rules = Mock(wraps=world.primary.set_commit_rule)
    acknowledger.up, acknowledger.start = False, ignore
    world.run(400)
    invitations = [call.args[0] for call in rules.mock_calls if deaf.name in call.args[0].replicas]
    assert [CommitRule(replicas=frozenset({deaf.name}))] == invitations
    assert {world.primary.name, willing.name} == world.agreed


def fail_over(world):
    """Crash the primary for good, promote its acknowledger, and return the spares."""
    world.primary.up, world.primary.start, world.primary = False, ignore, None
    spares = [server for name, server in world.servers.items() if name not in world.agreed]
    world.elect()
    return spares


@pytest.mark.parametrize("strict", [False, True])
def test_a_promotion_invites_a_spare_if_commits_would_block_without_one(strict, monkeypatch):
    world, successor = settled(monkeypatch, strict=strict)
    spare, _ = fail_over(world)
    invited = (spare.name,) if strict else ()
    assert invited == world.record.acknowledgers
    assert CommitRule(replicas=frozenset(invited), count=int(strict)) == successor.rule
    assert {successor.name} == world.agreed


def test_a_spare_that_was_lost_with_the_primary_delays_commits_only_briefly(monkeypatch):
    world, successor = settled(monkeypatch, strict=True)
    lost, other = fail_over(world)
    lost.up, lost.start, deadline_ms = False, ignore, world.now_ms + INVITATION_TIMEOUT_MS // 2
    while world.now_ms < deadline_ms:
        world.run(1)
    assert {successor.name, other.name} == world.agreed


def test_a_replica_that_is_behind_leaves_the_set_when_the_rule_was_bypassed(monkeypatch):
    world, _ = settled(monkeypatch)
    world.disturb, primary = ignore, world.primary
    primary.data.append(-1)
    observe = primary.observe_replicas
    primary.observe_replicas = lambda: Observation(written=len(primary.data), has_rule=False)
    world.run(1)
    primary.observe_replicas = observe
    world.run(2)
    assert {primary.name} == world.agreed


def test_a_primary_that_receives_nothing_keeps_its_last_replica_in_the_set(monkeypatch):
    world, acknowledger = settled(monkeypatch)

    def commit_without_answer(nodes, **_):
        world.agreed = frozenset(nodes)
        raise ClusterError("outcome-unknown", "")

    world.leadership.resource.tell_copies, world.streaming = commit_without_answer, list
    world.run(100)
    assert {world.primary.name, acknowledger.name} == world.agreed


def test_a_clean_shutdown_records_the_position_of_a_last_poll(monkeypatch):
    for interval in ("POLL_INTERVAL_S", "FAST_POLL_INTERVAL_S", "LAST_RECORD_TIMEOUT_S"):
        monkeypatch.setattr(keeper, interval, 600.0)

    class Alone(keeper.SyncSetKeeper):
        written, polled = 1, 0
        set_commit_rule = ignore

        def observe_replicas(self):
            self.polled = self.written
            return Observation(written=self.written, replicas=[])

        def floor(self):
            return WalPosition(system="7", timeline=1, offset=self.polled)

    reported = threading.Event()
    resource = Mock(
        node_name="A",
        properties={},
        excluded_nodes={},
        down_nodes=(),
        waits=Waits(),
        common_time_ms=0,
        may_serve=True,
        suspended=False,
    )
    resource.tell_standings.side_effect = lambda *_, **__: reported.set()
    alone = Alone(resource, Copies(term=1, nodes=frozenset("A")), ignore)
    alone.apply_recorded_rule()
    alone.start()
    assert reported.wait(30), resource.mock_calls

    alone.written = 2
    alone.finish()

    assert 2 == resource.tell_standings.call_args.kwargs["position"].offset
