"""Machines whose disks are put back to an earlier moment, as with a backup of the data folder or a snapshot.

What can be known is known: beside the folder stands how far the node has gone, or the hypervisor says that the machine
was put back. So nothing that was acknowledged may be lost as long as every majority has a node in it that has forgotten
nothing; no more nodes than that are put back at once. What happens when nobody can know is tried with the log alone
(tests/adapters/raft/test_forgotten.py), for there is no truth then to which a referee could hold anybody.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from clussvc.model.config import Config
from tests.simulation.disk import DiskCopy
from tests.simulation.machine import Machine
from tests.simulation.switching_log import Part, SwitchingLog

if TYPE_CHECKING:
    from tests.simulation.faults import Step, Trouble
    from tests.simulation.world import World


@dataclass(frozen=True, slots=True, kw_only=True)
class Earlier:
    """A machine's disk at some moment."""

    disk: DiskCopy
    stored: list[tuple[int, Config]]
    part: Part
    entries: int
    """So many entries were in the log when the copy was made."""


def copy_of(world: World, machine: Machine) -> Earlier:
    """A copy that is made while the machine runs: what a loss of power at this moment would leave."""
    assert isinstance(world.log, SwitchingLog)
    return Earlier(
        disk=machine.disk.copy(),
        stored=list(machine.stored),
        part=world.log.part_of(machine),
        entries=len(world.entries),
    )


def may_be_put_back(world: World, machine: Machine, earlier: Earlier) -> bool:
    """Whether every majority that there was since then keeps a node that has forgotten nothing."""
    configs = [config for _, config, _ in world.entries[max(0, earlier.entries - 1) :] if config is not None]
    fewest = min((len(config.voters) for config in configs), default=0)
    forgetful = {each.id for each in world.nodes.values() if each.has_forgotten} | {machine.id}
    return len(forgetful) <= fewest // 2


def put_back(world: World, machine: Machine, earlier: Earlier) -> None:
    """The machine loses its power, and has the disk of that moment when it starts again."""
    assert isinstance(world.log, SwitchingLog)
    world.crash(machine.name)
    world.tell(machine.id, f"its disk is put back to what it was at entry {earlier.entries}")
    machine.disk.put_back(earlier.disk)
    machine.stored = list(earlier.stored)
    world.log.put_back(machine, earlier.part)
    machine.has_forgotten = True


def put_machine_back(trouble: Trouble, step: Step) -> None:
    """A copy is made now; it takes the place of the disk later."""
    world, machine = trouble.world, trouble.machine(step.picks[0])
    if not machine.alive or machine.id not in world.config.voters:
        return
    earlier = copy_of(world, machine)

    def later() -> None:
        if machine.wiped or not may_be_put_back(world, machine, earlier):
            return
        put_back(world, machine, earlier)
        pause_ms = 20 + 2_000 * step.picks[1] ** 2
        world.scheduler.later(pause_ms, lambda: None if trouble.over else world.start(machine.name))

    trouble.later(step, later)
