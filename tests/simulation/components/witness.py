"""Simulated file share witness: one write-once register for each voters version, with faults.

The share may be unreachable from a machine, slow, stalled or failing. A request that was reported as failed may still
take effect, even much later. The register is written only once in any case, which is the share's guarantee.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from clussvc.model.ids import NodeId
from clussvc.quorum.virtual_voter import WitnessDecision
from clussvc.quorum.witness import QueryWitness, WitnessAnswered
from tests.simulation.components.machine import Machine

if TYPE_CHECKING:
    from tests.simulation.world import World

LATE_MS_MAX = 5_000
"""The longest time after its answer at which a request may still take effect."""
TIMEOUT_MS = 2_500
"""When a node stops waiting for an answer that was lost or is slow."""


class SharedWitness:
    """The witness share of a world."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.decisions: dict[int, WitnessDecision] = {}
        """The decisions on the share, by voters version."""
        self.cut_off: set[NodeId] = set()
        self.answers_lost: set[NodeId] = set()
        """The nodes whose requests arrive, but that receive no answers."""
        self.slow_writes = False
        """Whether every claim takes effect, but is answered too late."""
        self.stalled_until_us: dict[NodeId, int] = {}
        self.failing = 0.0
        """The share of requests that fail."""
        self.slow_ms = 0.0
        self.round_trip_ms = 0.0
        """The permanent delay of a witness at another site."""
        self.asked = 0

    def clear_faults(self) -> None:
        """End all faults."""
        self.cut_off.clear()
        self.answers_lost.clear()
        self.slow_writes = False
        self.stalled_until_us.clear()
        self.failing = self.slow_ms = 0.0

    def ask(self, machine: Machine, query: QueryWitness) -> None:
        """Perform a service's QueryWitness action."""
        world = self._world
        self.asked += 1
        generation = machine.generation
        rng = world.random
        wait_ms = rng.uniform(0.4, 6.0) + self.slow_ms * rng.random() + self.round_trip_ms
        stalled_us = self.stalled_until_us.get(machine.id, -1) - world.scheduler.now_us
        wait_ms += max(0.0, stalled_us / 1000)
        fails = machine.id in self.cut_off or rng.random() < self.failing
        fate = rng.random()

        def answer() -> None:
            if machine.id in self.answers_lost or (self.slow_writes and query.drop is not None):
                self._write(query)
                reply = WitnessAnswered(version=query.version, decision=None, problem="it has not responded")
                if machine.generation == generation:
                    world.post_later(machine, TIMEOUT_MS, reply)
                return
            if fails:
                # The request may still reach the share.
                if fate < 0.5:
                    world.scheduler.later(LATE_MS_MAX * fate, lambda: self._write(query))
                reply = WitnessAnswered(version=query.version, decision=None, problem="the share does not answer")
            else:
                self._write(query)
                reply = WitnessAnswered(version=query.version, decision=self.decisions.get(query.version))
            if machine.generation == generation:
                world.post(machine, reply)

        world.scheduler.later(wait_ms, answer)

    def _write(self, query: QueryWitness) -> None:
        """Write the decision, unless this version already has one."""
        if query.drop is not None and query.version not in self.decisions:
            self.decisions[query.version] = WitnessDecision(
                version=query.version, voters=query.voters, dropped=query.drop
            )
            self._world.trace(None, f"the witness drops the vote of n{query.drop} in version {query.version}")
