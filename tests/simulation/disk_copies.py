"""Quorum disks that are replaced, restored or duplicated while the cluster runs.

Each fault is a short script, because the order matters. A disk that loses acknowledged writes is outside the safety
assumptions until the owner has noticed; the scripts let that moment pass and then do the worst.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from clussvc.global_update.update import CreateGroup
from clussvc.model.ids import GroupId
from clussvc.quorum_disk.health import CHECK_MS
from tests.simulation.faults import Step, Trouble
from tests.simulation.machine import Machine
from tests.simulation.referee import Violation
from tests.simulation.shared_disk import SharedDisk
from tests.simulation.switching_log import SwitchingLog
from tests.simulation.world import World

NOTICED_MS: Final = CHECK_MS + 400
"""Time for the owner to check and rewrite the disk, and for a standby to hear of that."""
SPLIT_MS: Final = 5_000
RESOLVED_MS: Final = 5_000
"""After the network has healed, one of two owners must have stopped within this time."""


def disk_of(world: World) -> SharedDisk:
    """The present quorum disk."""
    assert isinstance(world.log, SwitchingLog) and world.log.disk is not None
    return world.log.disk


def isolate(world: World, machine: Machine) -> None:
    """Cut a machine off from all others."""
    world.partition({machine.name}, {each.name for each in world.nodes.values()} - {machine.name})


def fork(world: World, owner: Machine) -> None:
    """Give the owner a private copy of the disk and isolate it in the same moment, so that nobody can notice."""
    disk = disk_of(world)
    disk.private[owner.id] = disk.copy()
    owner.forked = True
    world.referee.hold_ended(owner)
    isolate(world, owner)


def change_something(world: World, on: Machine) -> None:
    """Have that node propose an entry."""
    name = f"extra-{world.new_request()}"
    world.command(CreateGroup(group=GroupId(name), name=name), on=on.name)


def roles_in(trouble: Trouble, step: Step) -> tuple[Machine, Machine] | None:
    """The owner and a standby; None unless the cluster is whole."""
    world = trouble.world
    if world.leader is None or len(world.members()) < max(2, len(world.nodes)):
        return None
    others = [each for each in world.nodes.values() if each.id != world.leader]
    return world.nodes[world.leader], others[int(step.picks[0] * len(others))]


def restore_disk(trouble: Trouble, step: Step) -> None:
    """An older copy replaces the disk, by a rename or in place. Then the owner crashes or is isolated."""
    world, disk = trouble.world, disk_of(trouble.world)
    if (roles := roles_in(trouble, step)) is None:
        return
    owner, copy, later = roles[0], disk.copy(), world.scheduler.later
    change_something(world, owner)
    later(step.for_ms, lambda: disk.restore(copy, renamed=step.picks[1] < 0.5))
    if step.picks[2] < 0.6:
        later(step.for_ms + NOTICED_MS, lambda: world.crash(owner.name))
        later(step.for_ms + 3 * NOTICED_MS, lambda: world.start(owner.name))
    else:
        later(step.for_ms + NOTICED_MS, lambda: isolate(world, owner))
        later(step.for_ms + 3 * NOTICED_MS, world.heal)


def standby_sees_copy(trouble: Trouble, step: Step) -> None:
    """A standby finds a copy under the name of the disk, as below a missing mount. Then it is isolated."""
    world, disk = trouble.world, disk_of(trouble.world)
    if (roles := roles_in(trouble, step)) is None:
        return
    standby, later = roles[1], world.scheduler.later
    disk.private[standby.id] = disk.copy()
    later(NOTICED_MS, lambda: isolate(world, standby))
    later(NOTICED_MS + SPLIT_MS, world.heal)
    later(NOTICED_MS + SPLIT_MS, lambda: _reconnect(disk, standby))


def two_owners(trouble: Trouble, step: Step) -> None:
    """Storage and network split together, and both sides go on. The former owner may restart before they meet."""
    world, disk = trouble.world, disk_of(trouble.world)
    if (roles := roles_in(trouble, step)) is None:
        return
    (owner, standby), later = roles, world.scheduler.later
    fork(world, owner)
    for number in range(int(step.picks[1] * 12)):
        later(3_000 + 20 * number, lambda: change_something(world, standby))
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


KINDS: Final[dict[str, Callable[[Trouble, Step], None]]] = {
    "restored quorum disk": restore_disk,
    "standby sees a copy": standby_sees_copy,
    "two owners": two_owners,
}
