"""Machines whose disks are put back to an earlier moment, as with a backup of the data folder or a snapshot.

What can be known is known: beside the folder stands how far the node has gone, or the hypervisor says that the machine
was put back. So nothing that was acknowledged may be lost as long as every majority has a node in it that has forgotten
nothing; no more nodes than that are put back at once. What happens when nobody can know is tried with the log alone
(tests/adapters/raft/test_reverted_nodes.py), for there is no truth then to which a referee could hold anybody.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from clussvc.model.config import Config
from tests.simulation.components.local_disk import DiskCopy
from tests.simulation.components.machine import Machine
from tests.simulation.logs.switching import LogMetadata, SwitchingLog

if TYPE_CHECKING:
    from tests.simulation.faults.steps import FaultInjector, Step
    from tests.simulation.world import World


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineSnapshot:
    """A machine's disk at some moment."""

    disk: DiskCopy
    stored: list[tuple[int, Config]]
    metadata: LogMetadata
    entries: int
    """So many entries were in the log when the copy was made."""


def take_snapshot(world: World, machine: Machine) -> MachineSnapshot:
    """A copy that is made while the machine runs: what a loss of power at this moment would leave."""
    assert isinstance(world.log, SwitchingLog)
    return MachineSnapshot(
        disk=machine.disk.copy(),
        stored=list(machine.stored),
        metadata=world.log.metadata_of(machine),
        entries=len(world.entries),
    )


def may_revert(world: World, machine: Machine, snapshot: MachineSnapshot) -> bool:
    """Whether every majority that there was since then keeps a node that has forgotten nothing."""
    configs = [config for _, config, _ in world.entries[max(0, snapshot.entries - 1) :] if config is not None]
    fewest = min((len(config.voters) for config in configs), default=0)
    reverted_nodes = {each.id for each in world.nodes.values() if each.reverted} | {machine.id}
    return len(reverted_nodes) <= fewest // 2


def revert(world: World, machine: Machine, snapshot: MachineSnapshot) -> None:
    """The machine loses its power, and has the disk of that moment when it starts again."""
    assert isinstance(world.log, SwitchingLog)
    world.crash(machine.name)
    world.trace(machine.id, f"its disk is put back to what it was at entry {snapshot.entries}")
    machine.disk.revert(snapshot.disk)
    machine.stored = list(snapshot.stored)
    world.log.revert(machine, snapshot.metadata)
    machine.reverted = True


def revert_machine(injector: FaultInjector, step: Step) -> None:
    """A copy is made now; it takes the place of the disk later."""
    world, machine = injector.world, injector.machine(step.picks[0])
    if not machine.alive or machine.id not in world.config.voters:
        return
    snapshot = take_snapshot(world, machine)

    def later() -> None:
        if machine.wiped or not may_revert(world, machine, snapshot):
            return
        revert(world, machine, snapshot)
        pause_ms = 20 + 2_000 * step.picks[1] ** 2
        world.scheduler.later(pause_ms, lambda: None if injector.over else world.start(machine.name))

    injector.later(step, later)
