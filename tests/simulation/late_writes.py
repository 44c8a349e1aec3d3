"""Writes to the quorum disk that fail and take effect seconds later, at the worst moment.

Random faults rarely produce these sequences. All of it is within the assumptions, so the product survives it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.disk_copies import change_something, disk_of, roles_in
from tests.simulation.faults import Step, Trouble
from tests.simulation.machine import Machine

TAKEOVER_MS: Final = 2_500
"""Enough for a hold to end and for the next owner to begin."""


def late_slot_write(trouble: Trouble, step: Step) -> None:
    """A renewal of the owner arrives after the same node has owned the disk again and crashed."""
    disk, later = disk_of(trouble.world), trouble.world.scheduler.later
    if (roles := roles_in(trouble, step)) is None:
        return
    owner, standby = roles
    disk.cut_off.add(standby.id)
    disk.delay_next_write(owner.id, of_log=False)
    later(TAKEOVER_MS, lambda: disk.cut_off.discard(owner.id))
    later(2 * TAKEOVER_MS, lambda: _crash_and_deliver(trouble, owner))


def late_log_write(trouble: Trouble, step: Step) -> None:
    """An entry of one owner arrives after the next owner has written a longer log and crashed."""
    world, disk, later = trouble.world, disk_of(trouble.world), trouble.world.scheduler.later
    if (roles := roles_in(trouble, step)) is None:
        return
    first, second = roles

    def hand_back() -> None:
        disk.cut_off.discard(first.id)
        disk.delay_next_write(second.id, of_log=True)
        change_something(world, second)

    disk.cut_off.add(first.id)
    later(TAKEOVER_MS, hand_back)
    for number in range(30):
        later(2 * TAKEOVER_MS + 10 * number, lambda: change_something(world, first))
    later(2 * TAKEOVER_MS + 500, lambda: _crash_and_deliver(trouble, first))


def _crash_and_deliver(trouble: Trouble, owner: Machine) -> None:
    world, disk = trouble.world, disk_of(trouble.world)
    world.crash(owner.name)
    disk.deliver_delayed_writes()
    disk.cut_off.clear()
    world.scheduler.later(TAKEOVER_MS, lambda: world.start(owner.name))


KINDS: Final[dict[str, Callable[[Trouble, Step], None]]] = {
    "late slot write": late_slot_write,
    "late log write": late_log_write,
}
