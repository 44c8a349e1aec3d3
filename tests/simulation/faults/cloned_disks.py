"""Faults that replace, restore or clone the quorum disk while the cluster runs.

Each fault is a short script, because the order matters. A disk that loses acknowledged writes is outside the safety
assumptions until the owner has detected it. The scripts wait for that, and then inject the worst case.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from clussvc.model.ids import GroupId
from clussvc.quorum.disk.health import CHECK_MS
from clussvc.state.updates import CreateGroup
from tests.simulation.checker import Violation
from tests.simulation.components.machine import Machine
from tests.simulation.components.quorum_disk import SharedDisk
from tests.simulation.faults.steps import FaultInjector, Step
from tests.simulation.logs.switching import SwitchingLog
from tests.simulation.world import World

DETECTION_MS: Final = CHECK_MS + 400
"""Time for the owner to check and rewrite the disk, and for a standby to be notified."""
SPLIT_MS: Final = 5_000
RESOLVED_MS: Final = 5_000
"""After the network has healed, one of two owners must have stopped within this time."""


def disk_of(world: World) -> SharedDisk:
    """Return the current quorum disk."""
    assert isinstance(world.log, SwitchingLog) and world.log.disk is not None
    return world.log.disk


def isolate(world: World, machine: Machine) -> None:
    """Cut a machine off from all others."""
    world.partition({machine.name}, {each.name for each in world.nodes.values()} - {machine.name})


def fork(world: World, owner: Machine) -> None:
    """Give the owner a private copy of the disk and isolate it at the same moment, so that no node can detect it."""
    disk = disk_of(world)
    disk.private[owner.id] = disk.copy()
    owner.forked = True
    world.checker.disk_lease_ended(owner)
    isolate(world, owner)


def propose_entry(world: World, on: Machine) -> None:
    """Make a node propose a log entry."""
    name = f"extra-{world.new_request()}"
    world.command(CreateGroup(group=GroupId(name), name=name), on=on.name)


def owner_and_standby(injector: FaultInjector, step: Step) -> tuple[Machine, Machine] | None:
    """Return the disk's owner and a standby, or None unless at least two nodes exist and all are members."""
    world = injector.world
    if world.leader is None or len(world.members()) < max(2, len(world.nodes)):
        return None
    others = [each for each in world.nodes.values() if each.id != world.leader]
    return world.nodes[world.leader], others[int(step.picks[0] * len(others))]


def restore_disk(injector: FaultInjector, step: Step) -> None:
    """Replace the disk with an older copy, by a rename or in place. Then crash or isolate the owner."""
    world, disk = injector.world, disk_of(injector.world)
    if (roles := owner_and_standby(injector, step)) is None:
        return
    owner, copy, later = roles[0], disk.copy(), world.scheduler.later
    propose_entry(world, owner)
    later(step.for_ms, lambda: disk.restore(copy, renamed=step.picks[1] < 0.5))
    if step.picks[2] < 0.6:
        later(step.for_ms + DETECTION_MS, lambda: world.crash(owner.name))
        later(step.for_ms + 3 * DETECTION_MS, lambda: world.start(owner.name))
    else:
        later(step.for_ms + DETECTION_MS, lambda: isolate(world, owner))
        later(step.for_ms + 3 * DETECTION_MS, world.heal)


def standby_sees_copy(injector: FaultInjector, step: Step) -> None:
    """Give a standby a copy at the disk's path, as under a missing mount. Then isolate it."""
    world, disk = injector.world, disk_of(injector.world)
    if (roles := owner_and_standby(injector, step)) is None:
        return
    standby, later = roles[1], world.scheduler.later
    disk.private[standby.id] = disk.copy()
    later(DETECTION_MS, lambda: isolate(world, standby))
    later(DETECTION_MS + SPLIT_MS, world.heal)
    later(DETECTION_MS + SPLIT_MS, lambda: _reconnect(disk, standby))


def two_owners(injector: FaultInjector, step: Step) -> None:
    """Split storage and network together, so that both sides continue. The old owner may restart before they rejoin."""
    world, disk = injector.world, disk_of(injector.world)
    if (roles := owner_and_standby(injector, step)) is None:
        return
    (owner, standby), later = roles, world.scheduler.later
    fork(world, owner)
    for number in range(int(step.picks[1] * 12)):
        later(3_000 + 20 * number, lambda: propose_entry(world, standby))
    if step.picks[2] < 0.5:
        later(SPLIT_MS - 100, lambda: world.crash_service(owner.name))
        later(SPLIT_MS + 100, lambda: world.start(owner.name))
    later(SPLIT_MS, world.heal)

    def check() -> None:
        if owner.forked:
            raise Violation("one log", f"{owner.name} still has its own history after it met the other owner")
        _reconnect(disk, owner)

    later(SPLIT_MS + RESOLVED_MS, check)


def _reconnect(disk: SharedDisk, machine: Machine) -> None:
    disk.private.pop(machine.id, None)


KINDS: Final[dict[str, Callable[[FaultInjector, Step], None]]] = {
    "restored quorum disk": restore_disk,
    "standby sees a copy": standby_sees_copy,
    "two owners": two_owners,
}
