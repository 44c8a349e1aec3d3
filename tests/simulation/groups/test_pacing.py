"""Planned moves are made in turns, and the groups serve until their turn (docs/decisions/pacing.md)."""

import random
from collections import defaultdict
from unittest.mock import Mock

import pytest

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.explain.placement import explain_group
from clussvc.diagnostics.status.report import group_row
from clussvc.groups.pacing import queue, rules
from clussvc.groups.planning import drain
from clussvc.groups.planning.rebalance import rebalance
from clussvc.groups.progress import Operation, Stage, of_group, of_resume
from clussvc.groups.reporting.status import group_summary
from clussvc.model.facts.groups.waits import AwaitsTurn
from clussvc.model.states import MoveCause
from clussvc.plugin.commands.output.health import state_of
from clussvc.state import updates
from clussvc.state.constraints.dependencies import KINDS
from tests.simulation.world import World

SLOW_MS = 20_000


class Cluster:
    """Three nodes, and for each group the simulated times at which it was really down."""

    def __init__(self, world, count):
        self.world = world
        self.groups = {}
        self.down = defaultdict(list)
        self.most_down = 0
        world.form()
        for number in range(count):
            self.add(f"g{number:02}", on="n2")

    def add(self, name, *, on, **common):
        group = self.groups[name] = self.world.make_group(name, {"app": []}, on=on)
        self.world.run_until(lambda: self.world.recorded_online(group))
        if common:
            self.set(name, **common)

    def set(self, name, **common):
        self.do(updates.SetGroupProperties(group=self.groups[name], common=common))

    def set_limit(self, limit):
        self.do(updates.SetClusterProperties(private={"MoveLimit": str(limit)}))

    def do(self, update):
        assert self.world.do(update) is None

    def node(self, name):
        return self.world.config.node_named(name)

    def drain(self, name="n2"):
        self.do(drain.drain(self.world.config, self.node(name)).update)

    def resume(self, name="n2"):
        self.do(drain.resume(self.world.config, self.node(name)))

    def slow_down(self, *names):
        for name in names or self.groups:
            self.world.behaviour.own_start_ms[self.world.resource(f"{name} app")] = SLOW_MS

    def where(self, name):
        return self.world.online_on(self.groups[name])

    def serving_on(self, node):
        return [name for name in self.groups if self.where(name) == node]

    def watch(self, condition, limit_ms=60_000):
        """Run until the condition holds, and return how long that took."""
        began_ms = self.world.now_ms
        while not condition():
            assert self.world.now_ms - began_ms < limit_ms, self.world.describe()
            down = [name for name in self.groups if self.where(name) is None]
            for name in down:
                self.down[name].append(self.world.now_ms)
            self.most_down = max(self.most_down, len(down))
            self.world.run_for(10)
        return self.world.now_ms - began_ms

    def is_settled(self):
        moves = any(group.move or group.postponed_move for group in self.world.config.groups.values())
        return not moves and all(map(self.where, self.groups))

    def settle(self, limit_ms=60_000):
        return self.watch(self.is_settled, limit_ms)

    def down_ms(self, name):
        return 10 * len(self.down[name])


@pytest.fixture
def world():
    with World(nodes=3, seed=1) as world:
        yield world


def resume(cluster):
    cluster.drain()
    cluster.settle()
    cluster.resume()


def spread(cluster):
    cluster.do(updates.Batch(updates=tuple(rebalance(cluster.world.config, now_ms=0))))


def fail_back(cluster):
    cluster.do(updates.PauseNode(node=cluster.node("n1").id))
    for name, group in cluster.groups.items():
        cluster.set(name, AutoFailbackType=1, FailbackDelay=0)
        cluster.do(updates.SetPreferredOwners(group=group, nodes=(cluster.node("n1").id,)))
    cluster.resume("n1")


PLANNED = {
    "drain": Cluster.drain,
    "resume": resume,
    "stop": lambda cluster: cluster.world.stop_service("n2"),
    "rebalance": spread,
    "failback": fail_back,
}


@pytest.mark.parametrize("work", PLANNED)
def test_one_group_moves_at_a_time(world, work):
    cluster = Cluster(world, 12)
    PLANNED[work](cluster)
    world.run_until(lambda: not cluster.is_settled())

    cluster.settle()

    assert cluster.most_down == 1
    assert len(cluster.down) >= 7
    assert not world.config.kills


@pytest.mark.parametrize(("limit", "most_down"), [(1, 1), (5, 5), (0, 12)])
def test_a_set_limit_also_holds_for_slow_moves(world, limit, most_down):
    cluster = Cluster(world, 12)
    cluster.set_limit(limit)
    world.behaviour.start_ms = (1_000, 1_000)
    cluster.drain()

    cluster.settle()

    assert cluster.most_down == most_down


@pytest.mark.parametrize("work", PLANNED)
def test_each_waiting_group_is_examined_only_a_few_times(world, work, monkeypatch):
    cluster = Cluster(world, 24)
    examined = Mock(wraps=rules.companions)
    monkeypatch.setattr(rules, "companions", examined)
    monkeypatch.setattr(cluster, "resume", lambda *node: (examined.reset_mock(), Cluster.resume(cluster, *node)))
    PLANNED[work](cluster)
    world.run_until(lambda: not cluster.is_settled())

    cluster.settle()

    assert 0 < examined.call_count <= 3 * len(world.nodes) * len(cluster.groups)


def test_the_limit_counts_the_moves_of_all_nodes(world):
    cluster = Cluster(world, 8)
    cluster.set_limit(1)
    cluster.drain()
    cluster.settle()
    assert cluster.serving_on("n1") and cluster.serving_on("n3")
    cluster.resume()

    cluster.settle()

    assert cluster.most_down == 1


def queued(world, count=4):
    """Return a cluster whose queue stands still, because the first group takes long to start."""
    cluster = Cluster(world, count)
    cluster.set_limit(1)
    cluster.slow_down("g00")
    return cluster


def test_removing_the_limit_ends_all_waits(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)
    assert len(cluster.serving_on("n2")) == 3

    cluster.set_limit(0)

    cluster.watch(lambda: not cluster.serving_on("n2"), limit_ms=200)


def test_slow_starts_hold_up_the_rest_only_briefly(world):
    cluster = Cluster(world, 12)
    cluster.slow_down()
    cluster.drain()

    assert cluster.settle() < SLOW_MS + 12 * queue.IDLE_MS


def test_moves_that_are_slow_in_every_step_still_count(world):
    cluster = Cluster(world, 6)
    world.behaviour.start_ms = world.behaviour.stop_ms = (800, 800)
    cluster.drain()

    cluster.settle()

    assert cluster.most_down == 1


def test_a_long_queue_has_shorter_turns(world, monkeypatch):
    monkeypatch.setattr(queue, "IDLE_TOTAL_MS", 1_200)
    cluster = Cluster(world, 12)
    cluster.slow_down()
    cluster.drain()

    assert 1_000 < cluster.watch(lambda: not cluster.serving_on("n2")) < 2_000


@pytest.mark.parametrize("limit", [None, 1])
@pytest.mark.parametrize("fault", ["stuck", "unkillable", "dead"])
def test_groups_that_cannot_stop_or_start_do_not_block_the_queue(world, fault, limit):
    cluster = Cluster(world, 6)
    if limit:
        cluster.set_limit(limit)
    for name in ("g00", "g01"):
        resource = world.resource(f"{name} app")
        cluster.do(updates.SetResourceProperties(resource=resource, common={"PendingTimeout": 2_000}))
        getattr(world.behaviour, fault).add(resource)
        if fault == "unkillable":
            world.behaviour.stuck.add(resource)
    cluster.drain()

    cluster.watch(lambda: cluster.where("g05") in ("n1", "n3"), limit_ms=5_000 if limit else 2_900)


def test_a_stopping_node_does_not_wait_for_long(world):
    cluster = Cluster(world, 6)
    cluster.set_limit(1)
    cluster.slow_down()
    world.stop_service("n2")

    took_ms = cluster.watch(lambda: not world.node("n2").alive)

    assert queue.STOP_WAIT_MS < took_ms < queue.STOP_WAIT_MS + 5_000
    assert not world.config.kills


def test_groups_that_can_run_nowhere_else_do_not_wait(world):
    cluster = Cluster(world, 6)
    cluster.set_limit(1)
    for name in ("n1", "n3"):
        cluster.do(updates.PauseNode(node=cluster.node(name).id))
    world.stop_service("n2")

    cluster.watch(lambda: not cluster.serving_on("n2"), limit_ms=50)


@pytest.mark.parametrize("work", ["drain", "stop"])
@pytest.mark.parametrize("kind", ["FirmLocalDependencies", "FirmDependencies"])
def test_a_parallel_provider_does_not_tie_its_dependents_together(world, kind, work):
    cluster = Cluster(world, 8)
    shared = world.make_group("shared", {"fs": []})
    cluster.do(updates.OfflineGroup(group=shared))
    world.run_for(500)
    cluster.do(updates.SetGroupProperties(group=shared, common={"GroupType": "parallel"}, instances=True))
    cluster.do(updates.OnlineGroup(group=shared))
    world.run_for(1_000)
    assert len(world.config.instances_of(shared)) == 3
    for name in cluster.groups:
        cluster.set(name, **{kind: ("shared",)})
    PLANNED[work](cluster)

    cluster.watch(lambda: not cluster.serving_on("n2") and all(map(cluster.where, cluster.groups)))

    assert cluster.most_down == 1


def test_a_shutdown_of_the_cluster_is_not_paced(world):
    cluster = Cluster(world, 8)
    cluster.set_limit(1)
    cluster.do(updates.Batch(updates=tuple(updates.StopNode(node=node) for node in world.config.nodes)))

    cluster.watch(lambda: not cluster.serving_on("n2"), limit_ms=50)


def test_high_priorities_move_first(world):
    cluster = queued(world)
    cluster.set("g03", Priority=3_000)
    cluster.drain()
    world.run_for(1_000)

    assert cluster.serving_on("n2") == ["g01", "g02"]


@pytest.mark.parametrize("on", ["n2", "n3"])
@pytest.mark.parametrize("kind", ["FirmDependencies", "SoftDependencies"])
def test_a_dependent_serves_until_the_turn_of_its_provider(world, kind, on):
    cluster = queued(world)
    cluster.add("web", on=on, **{kind: ("g03",)})
    cluster.add("proxy", on="n1", FirmDependencies=("web",))
    cluster.drain()

    assert cluster.settle() > SLOW_MS
    assert max(map(cluster.down_ms, ("g03", "web", "proxy"))) < 600


def test_groups_that_must_run_together_share_a_turn(world):
    cluster = queued(world)
    cluster.add("a", on="n2", FirmLocalDependencies=("g03",))
    cluster.add("z", on="n2", FirmLocalDependencies=("g03",))
    cluster.drain()
    world.run_for(1_000)

    assert cluster.serving_on("n2") == ["g01", "g02"]
    assert cluster.where("a") == cluster.where("z") == cluster.where("g03") is not None


def test_a_waiting_group_that_fails_moves_at_once(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)

    world.fail_resource("g03 app")

    cluster.watch(lambda: cluster.where("g03") in ("n1", "n3"), limit_ms=400)


def test_a_waiting_group_stops_when_its_firm_provider_fails(world):
    cluster = queued(world)
    cluster.add("db", on="n1")
    cluster.set("g03", FirmDependencies=("db",))
    cluster.drain()
    world.run_for(1_000)
    cluster.slow_down("db")

    world.fail_resource("db app")

    cluster.watch(lambda: cluster.where("g03") is None, limit_ms=400)


def test_a_provider_that_is_stopped_does_not_wait_for_the_turn_of_its_dependent(world):
    cluster = queued(world)
    cluster.add("db", on="n1")
    cluster.set("g03", SoftDependencies=("db",))
    cluster.drain()
    world.run_for(1_000)

    cluster.do(updates.OfflineGroup(group=cluster.groups["db"]))

    cluster.watch(lambda: cluster.where("db") is None, limit_ms=400)


def test_a_failover_does_not_wait_for_the_turn_of_its_provider(world):
    cluster = queued(world)
    cluster.add("web", on="n3", SoftDependencies=("g03",))
    cluster.drain()
    world.run_for(1_000)

    world.crash("n3")

    cluster.watch(lambda: cluster.where("web") == "n1", limit_ms=3_000)


def test_a_failover_does_not_wait_for_the_turn_of_a_group_that_has_its_room(world):
    cluster = queued(world)
    cluster.add("rival", on="n3", StrictAntiAffinity=("x",))
    cluster.set("g03", StrictAntiAffinity=("x",))
    target = cluster.node("n1").id
    moves = (
        updates.MoveGroup(group=cluster.groups[name], to=target, cause=MoveCause.FAILBACK, because="rebalance")
        for name in ("g00", "g03")
    )
    cluster.do(updates.Batch(updates=tuple(moves)))
    world.run_for(1_000)
    assert cluster.where("g03") == "n2"

    world.crash("n3")

    cluster.watch(lambda: cluster.where("rival") == "n2", limit_ms=3_000)


@pytest.mark.parametrize(("name", "target"), [("other", "n3"), ("g03", "n1"), ("g03", "n3")])
def test_a_move_by_hand_does_not_wait(world, name, target):
    cluster = queued(world)
    cluster.add("other", on="n1")
    cluster.drain()
    world.run_for(1_000)

    to = cluster.node(target).id
    cluster.do(updates.MoveGroup(group=cluster.groups[name], to=to, cause=MoveCause.ADMIN, because="by hand"))

    cluster.watch(lambda: cluster.where(name) == target, limit_ms=400)


def test_the_waiting_groups_of_a_crashed_node_fail_over_together(world):
    cluster = queued(world, 8)
    cluster.drain()
    world.run_for(1_000)

    world.crash("n2")

    cluster.watch(lambda: all(cluster.where(f"g0{number}") for number in range(1, 8)), limit_ms=3_000)


def cut_off_in_a_drain(cluster):
    """Drain n2, and cut it off until it is declared down. Return the moves that were waiting."""
    world = cluster.world
    for name in cluster.groups:
        cluster.set(name, FailoverDelay=5)
    cluster.drain()
    world.run_for(1_000)
    moves = recorded_moves(cluster)
    world.partition({"n2"}, {"n1", "n3"})
    world.run_until(lambda: not cluster.node("n2").up)
    return moves


def recorded_moves(cluster):
    return {group.name: group.move.to for group in cluster.world.config.groups.values() if group.move}


@pytest.mark.parametrize("has_dependent", [False, True])
def test_waiting_groups_resume_after_a_short_loss_of_the_lease_and_wait_again(world, has_dependent):
    cluster = queued(world)
    cluster.slow_down()
    if has_dependent:
        cluster.add("web", on="n2", FirmLocalDependencies=("g03",))
    moves = cut_off_in_a_drain(cluster)
    waiting = [name for name in cluster.groups if name != "g00"]
    view = world.node("n2").core.view(world.clock_of(world.node("n2")))
    assert {cluster.groups[name] for name in waiting} <= view.suspended.keys()
    assert all(group_summary(world.config, world.config.groups[cluster.groups[name]]).moving for name in waiting)

    world.heal()

    world.run_for(3_000)
    assert len(cluster.serving_on("n2")) == len(waiting) - 1  # A start would take far longer. One has had its turn.
    world.behaviour.own_start_ms.clear()
    cluster.settle()
    assert not cluster.serving_on("n2")
    assert all(cluster.node(cluster.where(name)).id == moves[name] for name in ("g01", "g02", "g03"))
    world.outages.check()


@pytest.mark.parametrize("is_restarted", [False, True])
def test_waiting_groups_that_cannot_resume_start_on_their_targets(world, is_restarted):
    cluster = queued(world)
    moves = cut_off_in_a_drain(cluster)
    world.crash("n2")
    world.heal()
    if is_restarted:
        world.start("n2")

    cluster.watch(lambda: all(map(cluster.where, ("g01", "g02", "g03"))))

    assert all(cluster.node(cluster.where(name)).id == moves[name] for name in ("g01", "g02", "g03"))
    assert not any(group.postponed_move for group in world.config.groups.values())


def test_a_waiting_group_is_restarted_on_its_target(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)

    cluster.do(updates.RestartResources(group=cluster.groups["g03"]))

    cluster.watch(lambda: cluster.where("g03") in ("n1", "n3"), limit_ms=400)
    assert cluster.serving_on("n2") == ["g01", "g02"]
    assert not world.config.resources[world.resource("g03 app")].restarting


def test_a_waiting_group_can_be_deleted(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)
    deletions = (
        updates.DeleteResource(resource=world.resource("g02 app")),
        updates.DeleteGroup(group=cluster.groups.pop("g02")),
    )

    cluster.do(updates.Batch(updates=deletions))

    cluster.watch(lambda: not world.config.deleted, limit_ms=400)
    cluster.settle()
    assert not world.config.kills


def test_refusals_and_waits_name_the_turn(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)
    group = world.config.groups[cluster.groups["g03"]]
    view = world.node("n1").core.view(world.clock_of(world.node("n1")))

    refusal = world.do(updates.MoveResource(resource=world.resource("g03 app"), group=cluster.groups["g02"]))

    assert refusal.code == "group-moving"
    assert "waiting for its turn" in refusal.message
    assert "waiting to move" in of_group(world.config, view, group, Operation.GROUP_ONLINE).why


def test_a_drain_continues_after_the_loss_of_the_coordinator_and_of_a_target(world):
    cluster = queued(world, 8)
    cluster.add("web", on="n2", FirmLocalDependencies=("g07",))
    leader = world.nodes[world.leader].name
    assert leader != "n2"
    cluster.drain()
    world.run_for(1_000)
    assert world.leader in {group.move.to for group in world.config.groups.values() if group.move}

    world.crash(leader)

    cluster.settle()
    assert not cluster.serving_on("n2")
    assert cluster.most_down == 2


def test_a_drain_that_loses_its_only_target_stops_no_further_group(world):
    cluster = queued(world)
    cluster.do(updates.PauseNode(node=cluster.node("n3").id))
    cluster.drain()
    world.run_for(1_000)

    cluster.do(updates.PauseNode(node=cluster.node("n1").id))

    cluster.settle()
    assert set(cluster.down) == {"g00"}


def test_waiting_groups_stay_if_the_target_of_their_failback_is_lost(world):
    cluster = Cluster(world, 6)
    cluster.drain()
    cluster.settle()
    cluster.set_limit(1)
    cluster.slow_down("g00")
    cluster.resume()
    world.run_for(1_000)
    cluster.down.clear()

    world.crash("n2")

    cluster.settle()
    assert set(cluster.down) == {"g00"}
    world.behaviour.own_start_ms.clear()
    world.start("n2")
    cluster.watch(lambda: cluster.where("g05") == "n2")


def test_a_resume_ends_a_drain(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)

    cluster.resume()

    cluster.watch(lambda: cluster.is_settled() and cluster.where("g00") == "n2")
    assert set(cluster.down) == {"g00"}


def test_the_wait_is_no_outage(world):
    cluster = queued(world)
    cluster.drain()
    cluster.settle()
    world.run_for(1_000)

    (outage,) = world.config.outages.groups[cluster.groups["g03"]].outages
    assert outage.planned
    assert outage.ended_ms - outage.earliest_ms < 300
    world.outages.check()


def test_status_and_explain_name_the_wait(world):
    cluster = queued(world)
    cluster.drain()
    world.run_for(1_000)
    config, view = world.config, world.node("n1").core.view(world.clock_of(world.node("n1")))
    assessment = Assessment(config, view, 0)

    rows = {name: group_row(assessment, config.groups[group]) for name, group in cluster.groups.items()}
    assert [name for name, row in rows.items() if row.get("awaits_turn")] == ["g01", "g02", "g03"]
    assert (rows["g01"]["health"], state_of(rows["g01"])) == ("ok", "Online (waiting to move)")
    waiting = config.groups[cluster.groups["g01"]]
    assert AwaitsTurn.within(group_summary(config, waiting).because) == AwaitsTurn(limit=1)
    assert AwaitsTurn(limit=1) in explain_group(config, waiting.id, now_ms=0).owner


@pytest.mark.parametrize("work", [resume, fail_back])
def test_a_resume_is_done_when_the_groups_are_back(world, work):
    cluster = Cluster(world, 6)
    work(cluster)
    name = "n2" if work is resume else "n1"

    def stage():
        view = world.node("n3").core.view(world.clock_of(world.node("n3")))
        return of_resume(world.config, view, name, cluster.node(name), 0).stage

    assert stage() is Stage.PENDING
    world.run_until(lambda: stage() is not Stage.PENDING)

    assert stage() is Stage.DONE
    assert cluster.serving_on(name) == [*cluster.groups]


def test_nothing_waits_during_a_rolling_upgrade():
    with World(nodes=3, seed=1, upgrading=True) as world:
        cluster = Cluster(world, 6)
        cluster.drain()

        cluster.watch(lambda: not cluster.serving_on("n2"), limit_ms=50)


def add_random_dependencies(cluster, rng):
    names = [*cluster.groups]
    for position, name in enumerate(names[1:], 1):
        if rng.random() < 0.5:
            cluster.set(name, **{rng.choice(KINDS).property_name: (rng.choice(names[:position]),)})


def disturb(cluster, rng):
    """Start planned work, or cause a fault. The log may refuse the request."""
    world = cluster.world
    node = cluster.node(rng.choice(("n1", "n2", "n3")))
    name = rng.choice([*cluster.groups])
    match rng.choice(("drain", "drain", "resume", "resume", "stop", "crash", "fail", "move", "cut", "cut", "restart")):
        case "cut":
            world.partition({node.name}, {"n1", "n2", "n3"} - {node.name})
            world.run_for(rng.choice((600, 1_500)))
            world.heal()
            world.run_until(lambda: all(member.up for member in world.config.nodes.values()))
        case "restart":
            world.do(updates.RestartResources(group=cluster.groups[name]))
        case "drain":
            world.do(drain.drain(world.config, node).update)
        case "resume":
            world.do(drain.resume(world.config, node))
        case "fail":
            world.fail_resource(f"{name} app")
        case "move":
            world.do(updates.MoveGroup(group=cluster.groups[name], to=node.id, cause=MoveCause.ADMIN, because="test"))
        case fault:
            (world.stop_service if fault == "stop" else world.crash)(node.name)
            world.run_until(lambda: not world.config.nodes[node.id].up and not world.node(node.name).alive)
            world.start(node.name)
            world.settle()


@pytest.mark.parametrize("seed", range(4))
def test_random_work_and_faults_leave_no_group_waiting(seed):
    rng = random.Random(seed)
    with World(nodes=3, seed=seed) as world:
        cluster = Cluster(world, 10)
        add_random_dependencies(cluster, rng)
        if seed % 2:
            cluster.set_limit(1)
        for name in rng.sample([*cluster.groups], 5):
            cluster.set(name, FailoverDelay=3)
        for _ in range(10):
            disturb(cluster, rng)
            world.run_for(rng.choice((10, 50, 150, 400)))
        for node in world.config.nodes:
            if world.config.nodes[node].paused:
                cluster.resume(world.config.node_name(node))

        cluster.settle(limit_ms=10_000)

        world.run_for(2_000)
        world.outages.check()
        assert not world.config.kills
