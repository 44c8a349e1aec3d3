"""Faults that revert a machine's disk to an earlier state, as with a backup of the data directory or a VM snapshot.

The revert is always detectable here: the node's progress is recorded outside the directory, or the hypervisor reports
the revert. No acknowledged change may be lost as long as every majority contains a node that was not reverted, so no
more nodes than that are reverted at once. Undetectable reverts are tested with the Raft log alone
(tests/adapters/consensus/raft/test_reverted_nodes.py), because the checker would have no true history to compare with.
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
    """A machine's persistent state at one moment."""

    disk: DiskCopy
    stored: list[tuple[int, Config]]
    metadata: LogMetadata
    entries: int
    """The length of the log when the snapshot was taken."""


def take_snapshot(world: World, machine: Machine) -> MachineSnapshot:
    """Take a snapshot of a running machine. It contains what a power failure would leave."""
    assert isinstance(world.log, SwitchingLog)
    return MachineSnapshot(
        disk=machine.disk.copy(),
        stored=list(machine.stored),
        metadata=world.log.metadata_of(machine),
        entries=len(world.entries),
    )


def may_revert(world: World, machine: Machine, snapshot: MachineSnapshot) -> bool:
    """Return whether every majority since the snapshot would still contain a node that was not reverted."""
    configs = [config for _, config, _ in world.entries[max(0, snapshot.entries - 1) :] if config is not None]
    fewest = min((len(config.voters) for config in configs), default=0)
    reverted_nodes = {each.id for each in world.nodes.values() if each.reverted} | {machine.id}
    return len(reverted_nodes) <= fewest // 2


def revert(world: World, machine: Machine, snapshot: MachineSnapshot) -> None:
    """Power off the machine and revert its disk to the snapshot."""
    assert isinstance(world.log, SwitchingLog)
    world.crash(machine.name)
    world.trace(machine.id, f"its disk is reverted to its state at entry {snapshot.entries}")
    machine.disk.revert(snapshot.disk)
    machine.stored = list(snapshot.stored)
    world.log.revert(machine, snapshot.metadata)
    machine.reverted = True


def revert_machine(injector: FaultInjector, step: Step) -> None:
    """Take a snapshot now and revert to it at the end of the step."""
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
