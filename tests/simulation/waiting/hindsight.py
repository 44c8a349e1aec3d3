"""Checks the outages of a seeded trace of pauses and crashes against the best choice in hindsight.

The checker knows the true start times and the length of each fault. It reads neither the product's measurements nor its
waits.
"""

import random
from dataclasses import dataclass

from clussvc.model.settings import LAN, auto_timing
from tests.simulation.components import administrator as admin
from tests.simulation.world import World

LIMIT_MS = 8_500
"""The documented limit of the wait."""
STEP_MS = 20
FOREVER_MS = 10**9


class BoundExceeded(AssertionError):
    """An outage was longer than the rule allows."""


@dataclass(frozen=True)
class Fault:
    kind: str
    """pause, isolation or crash."""
    node: str
    duration_ms: int = FOREVER_MS


def start_group(world, name, *starts_ms, on="n1"):
    """Create a chain of resources with these start times, and wait until it is online."""
    chain = {f"r{number}": [f"r{number - 1}"] * (number > 0) for number in range(len(starts_ms))}
    world.behaviour.own_start_ms |= {f"{name}-r{number}": ms for number, ms in enumerate(starts_ms)}
    group = world.make_group(name, chain, on=on)
    world.run_until(lambda: world.online_on(group) is not None)
    return group


def add_fence_devices(world):
    for machine in world.nodes.values():
        for update in admin.create_fence_device(f"pdu-{machine.name}", machine.id, 100):
            assert world.do(update) is None


def _serves(world, group, unreachable):
    wanted = {resource.id for resource in world.config.resources_of(group)}
    machines = (machine for machine in world.nodes.values() if machine.name != unreachable)
    return any(wanted <= machine.running.keys() and not wanted & machine.busy for machine in machines)


def outages_ms(world, fault, groups):
    """Inject the fault, and return for how long a client of each group had no service. A crash is not repaired."""
    others = {machine.name for machine in world.nodes.values()} - {fault.node}
    begin, end = {
        "pause": (world.suspend, world.resume),
        "isolation": (lambda node: world.partition({node}, others), lambda _: world.heal()),
        "crash": (world.crash, None),
    }[fault.kind]
    begin(fault.node)
    unreachable = fault.node
    outages = dict.fromkeys(groups, 0)
    elapsed_ms = quiet_ms = 0
    while quiet_ms < 1_000:
        assert elapsed_ms < 120_000, world.describe()
        world.run_for(STEP_MS)
        elapsed_ms += STEP_MS
        down = [group for group in groups if not _serves(world, group, unreachable)]
        for group in down:
            outages[group] += STEP_MS
        quiet_ms = 0 if down or (unreachable and end) else quiet_ms + STEP_MS
        if unreachable and elapsed_ms >= fault.duration_ms:
            end(fault.node)
            unreachable = None
    return outages


def bound_ms(fault, start_ms, detection_ms):
    """Return twice the better of waiting and failing over at once, plus the detection time."""
    bound = 2 * min(fault.duration_ms, detection_ms + start_ms) + detection_ms
    if start_ms > LIMIT_MS and fault.duration_ms > LIMIT_MS - detection_ms:
        return LIMIT_MS + start_ms + detection_ms
    return bound


def check_trace(seed, faults=8):
    """Run one trace. Raises BoundExceeded."""
    rng = random.Random(f"hindsight {seed}")
    nodes, timing = rng.choice([2, 3, 3, 5]), rng.choice([LAN, auto_timing(500)])
    with World(nodes=nodes, seed=seed, timing=timing, log="raft") as world:
        world.form()
        if nodes == 2:
            world.choose_witness()
        if seed % 2:
            add_fence_devices(world)
        starts_ms = {}
        for number, (low, high) in enumerate([(20, 1_500), (1_500, 9_000), (9_000, 25_000)]):
            start_ms = rng.randrange(low, high)
            starts_ms[start_group(world, f"g{number}", start_ms // 2, start_ms - start_ms // 2)] = start_ms
        for _ in range(faults):
            world.run_for(rng.randrange(2_000, 4_000))
            check_fault(world, _draw_fault(world, rng, starts_ms), starts_ms)


def _draw_fault(world, rng, groups):
    node = world.online_on(rng.choice(list(groups)))
    # An isolated node of two still reaches the witness, and may win the tie.
    kind = rng.choice(["pause", "pause", "crash", "isolation" if len(world.nodes) > 2 else "pause"])
    return Fault(kind, node) if kind == "crash" else Fault(kind, node, round(300 * 45 ** rng.random()))


def check_fault(world, fault, starts_ms):
    detection_ms = world.config.timing.down_after_ms()
    owners = {group: world.online_on(group) for group in starts_ms}
    for group, outage_ms in outages_ms(world, fault, starts_ms).items():
        allowed_ms = bound_ms(fault, starts_ms[group], detection_ms) if owners[group] == fault.node else detection_ms
        if outage_ms > allowed_ms:
            start = f"{group} on {owners[group]}, which starts in {starts_ms[group]} ms,"
            raise BoundExceeded(f"after {fault}, {start} was down for {outage_ms} ms instead of {allowed_ms} ms")
    assert not world.fenced, f"after {fault}, a healthy machine would have reset itself"
    world.run_for(500)  # A fence device may still be at work.
    if not world.node(fault.node).alive:
        world.start(fault.node)
    world.run_until(lambda: len(world.members()) == len(world.nodes))
    world.run_until(lambda: all(map(world.online_on, starts_ms)))
