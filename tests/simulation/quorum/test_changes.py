"""Quorum changes while groups are online."""

from __future__ import annotations

import pytest

from clussvc.model.ids import GroupId, NodeId
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.state.updates import CreateGroup, SetQuorum
from tests.simulation.faults.quorum_changes import (
    LEASES,
    LOCAL,
    MAJORITY,
    RESERVATIONS,
    change,
    prepare_change,
    run_events,
)
from tests.simulation.faults.steps import QUORUM_KINDS
from tests.simulation.logs.switching import SwitchingLog
from tests.simulation.run import CHANGES_FROM, draw_scenario, run_scenario
from tests.simulation.world import World


def switching(world: World) -> SwitchingLog:
    assert isinstance(world.log, SwitchingLog)
    return world.log


def create(world: World, name: str, *, on: str) -> None:
    """Create a group, as a change that is acknowledged."""
    assert world.do(CreateGroup(group=GroupId(f"g-{name}"), name=name), on=on) is None


def incarnations(world: World) -> list[int]:
    return [node.incarnation for node in world.config.nodes.values()]


def all_have_generation(world: World, generation: int) -> bool:
    """Return whether every running service has read the quorum of this generation."""
    read = [m.core.config for m in world.nodes.values() if m.core is not None]
    return all(config is not None and config.quorum.generation == generation for config in read)


def settled(world: World) -> bool:
    return not any(node.unsettled for node in world.config.nodes.values())


@pytest.mark.parametrize("nodes", [1, 3])
def test_restarting_the_log_keeps_everything_online(nodes: int) -> None:
    """The same voters start a new log, which is the remedy for a node that has lost its part of the log."""
    with World(nodes=nodes, seed=nodes, log="raft") as world:
        world.form()
        group = world.make_group("web", {"a": [], "b": ["a"]}, on=f"n{nodes}")
        world.run_until(lambda: world.online_on(group) is not None)
        before = incarnations(world)
        for generation in (1, 2):
            config = world.config
            renewed = SetQuorum(quorum=Quorum(generation=generation), voters_version=config.voters_version, anew=True)
            assert world.do(renewed, on=f"n{nodes}") is None
            world.run_until(lambda generation=generation: all_have_generation(world, generation))  # type: ignore[misc]
            create(world, f"after-{generation}", on="n1")
            world.run_for(3_000)
            assert incarnations(world) == before
            assert world.config.groups[group].epoch == 1
            assert world.online_on(group) is not None


def test_single_node_changes_between_local_and_disk_quorum() -> None:
    """The change from local to majority needs no new log. A local quorum is refused with two nodes."""
    with World(nodes=1, seed=1, log="raft") as world:
        world.form()
        group = world.make_group("web", {"a": [], "b": ["a"]}, on="n1")
        world.run_until(lambda: world.online_on(group) is not None)
        before = incarnations(world)
        assert world.do(SetQuorum(kind=QuorumKind.LOCAL), on="n1") is None
        kinds = {RESERVATIONS: QuorumKind.DISK, LEASES: QuorumKind.DISK, LOCAL: QuorumKind.LOCAL}
        for generation, kind in enumerate((RESERVATIONS, LOCAL, LEASES, RESERVATIONS, LOCAL), 1):
            assert change(world, kind, on="n1") is None
            world.run_until(lambda generation=generation: all_have_generation(world, generation))  # type: ignore[misc]
            create(world, f"after-{generation}", on="n1")
            world.run_for(3_000)
            assert world.config.quorum.kind is kinds[kind]
            assert incarnations(world) == before
            assert world.online_on(group) is not None
        assert world.do(SetQuorum(kind=QuorumKind.MAJORITY), on="n1") is None
    with World(nodes=2, seed=1, log="disk-leases") as world:
        world.form()
        refused = change(world, LOCAL, on="n1")
        assert refused is not None
        assert refused.code == "quorum-change-refused"


@pytest.mark.parametrize("nodes", [1, 2, 3])
def test_repeated_quorum_changes_keep_everything_online(nodes: int) -> None:
    """No node loses its incarnation, no group moves, and all nodes agree after each change."""
    with World(nodes=nodes, seed=nodes, log="raft") as world:
        world.form()
        group = world.make_group("web", {"a": [], "b": ["a"]}, on=f"n{nodes}")
        world.run_until(lambda: world.online_on(group) is not None)
        before = incarnations(world)
        changes = (RESERVATIONS, MAJORITY, LEASES, RESERVATIONS, LEASES, MAJORITY)
        for generation, kind in enumerate(changes, 1):
            assert change(world, kind, on=f"n{1 + generation % nodes}") is None
            world.run_until(lambda generation=generation: all_have_generation(world, generation))  # type: ignore[misc]
            create(world, f"after-{generation}", on=f"n{nodes}")
            world.run_until(lambda: settled(world))
            world.run_for(3_000)
            assert incarnations(world) == before
            assert world.config.groups[group].epoch == 1
            assert world.online_on(group) is not None
            assert world.config.timing == world.config.quorum.timing_of("lan")
        refused = change(world, MAJORITY)
        assert refused is not None and refused.code == "quorum-change-refused"
        world.run_until(lambda: all(machine.config == world.config for machine in world.nodes.values()))
        assert [disk.left for disk in switching(world).disks.values()] == [True] * 4


TRANSITIONS = {
    "majority to disk": (MAJORITY, LEASES),
    "disk to majority": (RESERVATIONS, MAJORITY),
    "disk to disk": (LEASES, RESERVATIONS),
}


def formed(seed: int, before: str, *, nodes: int = 3) -> World:
    """Return a cluster with this quorum and a group on the last node."""
    log = {MAJORITY: "raft", RESERVATIONS: "disk-reservations", LEASES: "disk-leases"}[before]
    world = World(nodes=nodes, seed=seed, log=log)
    world.form()
    group = world.make_group("web", {"a": [], "b": ["a"]}, on=f"n{nodes}")
    world.run_until(lambda: world.online_on(group) is not None)
    return world


def recover(world: World) -> None:
    """Start all machines and wait until they agree on the quorum and the configuration."""
    world.keep_running = True
    world.start()
    world.run_until(
        lambda: len({m.core.config.quorum.generation for m in world.nodes.values() if m.core and m.core.config}) == 1
    )
    world.run_until(lambda: world.members() == {machine.name for machine in world.nodes.values()})
    create(world, f"together-{world.now_ms}", on="n1")
    world.run_until(lambda: all(machine.config == world.config for machine in world.nodes.values()))
    world.run_until(lambda: settled(world))
    world.run_until(lambda: world.online_on(GroupId("g-web")) is not None)


@pytest.mark.parametrize(
    ("transition", "victim", "seed"),
    [
        (transition, victim, (row + column) % 4)
        for row, transition in enumerate(TRANSITIONS)
        for column, victim in enumerate(("requested node", "leader", "other node", "all"))
    ],
)
def test_power_failure_during_a_change_leaves_one_quorum(transition: str, victim: str, seed: int) -> None:
    """The surviving nodes continue or wait. After recovery, all nodes have the same quorum, old or new, and every
    acknowledged change.
    """
    before, after = TRANSITIONS[transition]
    with formed(seed, before) as world:
        create(world, "before", on="n2")
        leader = world.nodes[world.leader or NodeId(1)]
        others = [machine for machine in world.nodes.values() if machine is not leader]
        asked = others[0] if seed % 2 else leader
        request = world.command(prepare_change(world, after, asked.id), on=asked.name)
        run_events(world, world.random.randrange(1, 60 if seed < 2 else 400))
        hit = {
            "requested node": [asked],
            "leader": [leader],
            "other node": [others[1]],
            "all": list(world.nodes.values()),
        }
        for machine in hit[victim]:
            world.crash(machine.name)
        world.run_for(world.random.choice([100, 1_000, 6_000]))
        recover(world)
        acknowledged = request in world.replies and world.replies[request] is None
        assert not acknowledged or world.config.quorum.generation == 1
        assert world.config.group_named("before") is not None


@pytest.mark.parametrize("transition", TRANSITIONS)
def test_node_that_was_down_learns_the_new_quorum_from_its_peers(transition: str) -> None:
    before, after = TRANSITIONS[transition]
    with formed(20, before) as world:
        world.crash("n3")
        world.run_until(lambda: not world.config.nodes[NodeId(3)].up)
        assert change(world, after, on=world.nodes[world.leader or NodeId(1)].name) is None
        world.run_until(lambda: all_have_generation(world, 1))
        for number in range(30):
            create(world, f"later-{number}", on="n2")
        recover(world)
        assert world.config.quorum.generation == 1


@pytest.mark.parametrize("nodes", [2, 3])
def test_node_that_was_down_finds_the_new_disk_without_peers(nodes: int) -> None:
    """All other nodes are off, so the node reads the change from the log on the former disk."""
    with formed(21, LEASES, nodes=nodes) as world:
        last = f"n{nodes}"
        world.crash(last)
        world.run_until(lambda: not world.config.nodes[NodeId(nodes)].up)
        assert change(world, RESERVATIONS) is None
        world.run_until(lambda: world.leader is not None and all_have_generation(world, 1))
        create(world, "on the next one", on="n1")
        world.crash(*(f"n{number}" for number in range(1, nodes)))
        world.start(last)
        world.run_until(lambda: world.members() == {last})
        core = world.node(last).core
        assert core is not None and core.config is not None
        assert core.config.quorum.generation == 1
        assert core.config.group_named("on the next one") is not None
        recover(world)


def test_node_failure_during_a_two_node_change_to_a_disk_fails_over() -> None:
    """The failed node's majority needed the survivor, so the survivor can declare it down without confirmation."""
    with formed(22, MAJORITY, nodes=2) as world:
        assert change(world, LEASES, on="n1") is None
        world.run_until(lambda: all_have_generation(world, 1))
        assert not settled(world)
        world.crash("n2")
        world.run_until(lambda: world.online_on(GroupId("g-web")) == "n1", limit_ms=5_000)
        assert not world.config.nodes[NodeId(2)].up
        recover(world)


def test_node_cut_off_from_the_new_disk_owner_is_excluded_by_the_old_majority() -> None:
    """The node is cut off before its first grant and uses the other nodes' leases, until they withhold them."""
    with formed(23, MAJORITY, nodes=5) as world:
        owner = world.nodes[world.leader or NodeId(1)]
        victim = next(f"n{n}" for n in (5, 4) if f"n{n}" != owner.name)
        apart = [(world.node(victim).id, owner.id), (owner.id, world.node(victim).id)]
        request = world.command(prepare_change(world, RESERVATIONS, owner.id), on=owner.name)
        world.run_until(lambda: request in world.replies)
        world.network.cut |= set(apart)
        world.network_changed()
        world.run_for(world.timing.down_after_ms())
        assert victim in world.members()
        assert world.config.nodes[world.node(victim).id].unsettled
        assert change(world, MAJORITY, on=owner.name) is not None
        world.run_until(lambda: not world.config.nodes[world.node(victim).id].up, limit_ms=10_000)
        assert victim not in world.members()
        world.heal()
        recover(world)


def test_unreachable_new_disk_stops_nothing() -> None:
    """Groups keep running on the majority's leases. No change is possible until the disk is reachable again."""
    with formed(24, MAJORITY) as world:
        before = incarnations(world)
        update = prepare_change(world, LEASES, NodeId(1))
        disk = next(reversed(switching(world).disks.values()))
        disk.cut_off |= set(world.nodes)
        assert world.do(update, on="n1") is None
        world.run_for(20_000)
        assert world.members() == {"n1", "n2", "n3"}
        assert world.online_on(GroupId("g-web")) is not None
        disk.clear_faults()
        recover(world)
        assert incarnations(world) == before


@pytest.mark.parametrize("transition", TRANSITIONS)
def test_cluster_recovers_from_a_partition_during_a_change(transition: str) -> None:
    """The leader of three nodes is isolated right after it has proposed the change."""
    before, after = TRANSITIONS[transition]
    with formed(30, before) as world:
        leader = world.nodes[world.leader or NodeId(1)]
        rest = {machine.name for machine in world.nodes.values()} - {leader.name}
        world.command(prepare_change(world, after, leader.id), on=leader.name)
        run_events(world, world.random.randrange(1, 80))
        world.partition({leader.name}, rest)
        world.run_for(5_000)
        world.heal()
        recover(world)


def test_change_to_a_majority_is_refused_if_it_would_lose_quorum() -> None:
    """The refusal names the missing nodes."""
    with formed(40, LEASES) as world:
        owner = world.nodes[world.leader or NodeId(1)]
        rest = [machine.name for machine in world.nodes.values() if machine is not owner]
        world.crash(*rest)
        world.run_for(500)
        refused = change(world, MAJORITY, on=owner.name)
        assert refused is not None and "is unreachable" in refused.message
        world.run_until(lambda: sum(node.up for node in world.config.nodes.values()) == 1)
        refused = change(world, MAJORITY, on=owner.name)
        assert refused is not None and all(name in refused.message for name in rest)
        world.start()
        world.settle()
        world.network.cut |= {(world.node(rest[0]).id, world.node(rest[1]).id)}
        world.network_changed()
        world.run_for(1_000)
        refused = change(world, MAJORITY, on=owner.name)
        assert refused is not None and "gets no heartbeats from" in refused.message


SEEDS = range(CHANGES_FROM + 1, CHANGES_FROM + 4)


@pytest.mark.parametrize("seed", SEEDS)
def test_random_scenario_with_quorum_changes_passes(seed: int) -> None:
    result = run_scenario(draw_scenario(seed))
    assert not result.rule, "\n".join([f"{result.rule}: {result.what}", *result.trace])


def test_seeds_include_quorum_changes() -> None:
    drawn = {step.kind for seed in SEEDS for step in draw_scenario(seed).steps}
    assert drawn >= set(QUORUM_KINDS)
