"""Scenarios for two nodes whose tie-breaker is fencing (``--log fencing``)."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from clussvc.model.ids import FenceDeviceId
from clussvc.state.updates import CreateFenceDevice, SetClusterProperties
from tests.simulation.components import administrator as admin
from tests.simulation.world import FenceAgent, World

if TYPE_CHECKING:
    from tests.simulation.faults.steps import FaultInjector, Step


def choose_fencing(world: World, *, delay_s: int, limit_ms: int = 20_000) -> None:
    """Give each node a fence device named pdu-NODE, and wait until fencing may break a tie."""
    for machine in world.nodes.values():
        name = f"pdu-{machine.name}"
        device = CreateFenceDevice(device=FenceDeviceId(name), name=name, node=machine.id, agent="fence_sim")
        assert world.do(device) is None
    assert world.do(SetClusterProperties(common={"FencingTieBreaker": 1, "FencingTieDelay": delay_s})) is None
    if len(world.nodes) == 2:
        world.run_until(lambda: world.config.witness_open, limit_ms=limit_ms, what="an open tie-breaker")


def change_device(injector: FaultInjector, step: Step) -> None:
    """Make a device fast, slow or broken. A slow one loses its head start, and may report long after it switched."""
    rng = random.Random(step.picks[1])
    injector.world.agents[f"pdu-{injector.machine(step.picks[0]).name}"] = FenceAgent(
        works=rng.random() < 0.75,
        takes_ms=rng.choice([50.0, 300.0, 1_000.0, 1_100.0, 3_000.0]),
        reports_after_ms=rng.choice([0.0, 200.0, 5_000.0]),
    )


def long_split(injector: FaultInjector, step: Step) -> None:
    """Cut the first two nodes apart for long enough that they fence, and that the loser may boot meanwhile."""
    world = injector.world
    world.partition({"n1"}, {"n2"})
    world.scheduler.later(2_300 + 5_000 * step.picks[0], lambda: None if injector.over else world.heal())


def toggle(injector: FaultInjector, step: Step) -> None:
    """Turn the tie-breaker off, and on again."""

    def script(value: int) -> admin.Script:
        yield SetClusterProperties(common={"FencingTieBreaker": value})

    injector.administrator.run(script(0))
    injector.later(step, lambda: injector.administrator.run(script(1)))


FENCING_KINDS = {"changed fence device": change_device, "long split": long_split, "toggled tie-breaker": toggle}
"""Additional faults for clusters whose tie-breaker is fencing."""
