"""Faults in which a write to the quorum disk fails and then takes effect seconds later, at the worst moment.

Random faults rarely produce these sequences. They are within the safety assumptions, so the product must tolerate them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.components.machine import Machine
from tests.simulation.faults.cloned_disks import disk_of, owner_and_standby, propose_entry
from tests.simulation.faults.steps import FaultInjector, Step

TAKEOVER_MS: Final = 2_500
"""Enough time for a disk lease to expire and the next owner to take over."""


def late_slot_write(injector: FaultInjector, step: Step) -> None:
    """Deliver an owner's lease renewal after the same node has owned the disk again and crashed."""
    disk, later = disk_of(injector.world), injector.world.scheduler.later
    if (roles := owner_and_standby(injector, step)) is None:
        return
    owner, standby = roles
    disk.cut_off.add(standby.id)
    disk.delay_next_write(owner.id, of_log=False)
    later(TAKEOVER_MS, lambda: disk.cut_off.discard(owner.id))
    later(2 * TAKEOVER_MS, lambda: _crash_and_deliver(injector, owner))


def late_log_write(injector: FaultInjector, step: Step) -> None:
    """Deliver an owner's log entry after the next owner has written a longer log and crashed."""
    world, disk, later = injector.world, disk_of(injector.world), injector.world.scheduler.later
    if (roles := owner_and_standby(injector, step)) is None:
        return
    first, second = roles

    def hand_back() -> None:
        disk.cut_off.discard(first.id)
        disk.delay_next_write(second.id, of_log=True)
        propose_entry(world, second)

    disk.cut_off.add(first.id)
    later(TAKEOVER_MS, hand_back)
    for number in range(30):
        later(2 * TAKEOVER_MS + 10 * number, lambda: propose_entry(world, first))
    later(2 * TAKEOVER_MS + 500, lambda: _crash_and_deliver(injector, first))


def _crash_and_deliver(injector: FaultInjector, owner: Machine) -> None:
    world, disk = injector.world, disk_of(injector.world)
    world.crash(owner.name)
    disk.deliver_delayed_writes()
    disk.cut_off.clear()
    world.scheduler.later(TAKEOVER_MS, lambda: world.start(owner.name))


KINDS: Final[dict[str, Callable[[FaultInjector, Step], None]]] = {
    "late slot write": late_slot_write,
    "late log write": late_log_write,
}
