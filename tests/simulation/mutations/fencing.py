"""Mutations of patient fencing and of unfencing; see :mod:`tests.simulation.mutations.catalog`.

Each scenario is one scripted fault that stays in place until its outcome has been checked.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from clussvc.core.resources import LocalResources
from clussvc.groups.planning import coordinator
from clussvc.model.ids import GroupId
from clussvc.quorum import fence_tie_breaker
from clussvc.quorum.membership import fencing
from clussvc.state.updates import SetClusterProperties
from tests.simulation.checker import Violation
from tests.simulation.components.administrator import create_disk_group, create_fence_device
from tests.simulation.faults.steps import SCRIPTED_KINDS
from tests.simulation.faults.targeted_plans import repeated
from tests.simulation.mutations.base import Mutation, broken_by
from tests.simulation.world import FenceAgent, World


def _add_device(world: World, agent: FenceAgent) -> None:
    world.agents["pdu"] = agent
    assert world.do(next(create_fence_device("pdu", world.node("n3").id))) is None
    world.run_for(5_000)


def _cut_off(world: World, for_ms: int) -> None:
    world.partition({"n3"}, {"n1", "n2"})
    world.run_for(for_ms)
    world.heal()


def _short_gap(world: World) -> None:
    _add_device(world, FenceAgent())
    _cut_off(world, 2_000)


def _long_gap(world: World) -> None:
    _add_device(world, FenceAgent())
    _cut_off(world, 8_000)
    if not world.node("n3").power:
        raise Violation("fencing", "n3 was declared down, but never fenced")


def _failed_unfencing(world: World) -> None:
    _add_device(world, FenceAgent())
    group = world.make_group("late", {"app": []}, on="n3")
    world.run_until(lambda: world.online_on(group) == "n3")
    world.agents["pdu"] = FenceAgent(unfences=False)
    world.partition({"n1"}, {"n2"}, {"n3"})
    world.run_for(1_500)
    world.heal()
    world.run_for(4_000)
    if world.node("n3").all_running():
        raise Violation("fencing", "n3 runs resources, although it is not unfenced")
    world.agents["pdu"] = FenceAgent()


def _short_split(world: World) -> None:
    assert world.do(SetClusterProperties(common={"FencingDelay": 5})) is None
    world.run_for(500)
    world.partition({"n1"}, {"n2"})
    world.run_for(4_000)
    world.heal()


def _each_node_deaf(world: World) -> None:
    for deaf, other in (("n1", "n2"), ("n2", "n1")):
        world.run_until(lambda: len(world.members()) == 2 and world.config.witness_open, limit_ms=30_000)
        world.run_for(1_000)
        power = world.node(other).power
        world.cut_one_way(other, deaf)
        world.run_for(9_000)
        if world.node(other).power != power:
            raise Violation("fencing", f"{deaf} receives nothing, but has won the tie")
        world.heal()


def _unprotected_disk(world: World) -> None:
    for update in create_disk_group("d"):
        assert world.do(update) is None
    world.run_until(lambda: world.online_on(GroupId("g-d")) is not None)
    owner = world.online_on(GroupId("g-d"))
    world.suspend(owner)
    world.run_for(4_000)
    world.resume(owner)


def _mutation(
    name: str,
    description: str,
    script: Callable[[World], None],
    change: tuple[object, str, object],
    nodes: int = 3,
) -> Mutation:
    SCRIPTED_KINDS[name] = lambda injector, _step: script(injector.world)
    draw = repeated(name, every_ms=1_000_000, for_ms=(1, 2), log="raft", nodes=nodes)
    return Mutation(
        name=name,
        breaks="R4",
        description=description,
        caught_as=frozenset({"patience", "fencing", "unprotected disk"}),
        broken=broken_by(change),
        scenario=lambda seed: replace(draw(seed), tie_fencing=nodes == 2),
        seeds_max=5,
    )


FENCING_MUTATIONS: tuple[Mutation, ...] = (
    _mutation(
        "fenced for a short gap",
        "The coordinator fences a node as soon as its lease has expired.",
        _short_gap,
        (fencing, "patience_ms", lambda *_: 0),
    ),
    _mutation(
        "tie broken for a short gap",
        "The tie-breaker ignores FencingDelay.",
        _short_split,
        (fence_tie_breaker, "tie_patience_ms", lambda *_: 1_000),
        nodes=2,
    ),
    _mutation(
        "fence dropped when down",
        "A node that was declared down is no longer fenced.",
        _long_gap,
        (fencing, "_may_run", lambda member: member.up),
    ),
    _mutation(
        "disk does not wait",
        "A group with an unprotected disk fails over although its silent owner was not fenced.",
        _unprotected_disk,
        (coordinator, "with_doubt", lambda _config, _table, down, _now_ms: down),
    ),
    _mutation(
        "deaf node fences first",
        "The preferred node wins a tie even if it receives nothing.",
        _each_node_deaf,
        (fence_tie_breaker.FenceTieBreaker, "_peer_is_deaf", lambda *_: False),
        nodes=2,
    ),
    _mutation(
        "started while fenced",
        "A node runs resources before it has unfenced itself.",
        _failed_unfencing,
        (LocalResources, "hold_back", lambda *_: None),
    ),
)
