"""What a machine can do in truth: which streams lead from it, and whether its disk takes writes.

The services are told of it as their watchers see it (AbilitiesSeen), a while later. The referee asks as well, for the
rule *fitness*: a node that is heard, but that no stream reaches, or that cannot write, while others are a healthy
cluster without it, soon runs nothing, and soon is not up by the log either, so that its groups can go elsewhere; nor is
it admitted.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from clussvc.events import AbilitiesSeen
from clussvc.membership.fitness import Abilities, patience_ms
from clussvc.model.ids import NodeId
from clussvc.quorum.majority import is_majority
from tests.simulation.machine import Machine
from tests.simulation.referee import Violation

if TYPE_CHECKING:
    from tests.simulation.world import World

LOOK_MS = 250
"""How often the watcher of the service looks."""
UNREACHED_MS = 1_000
"""A connection that is made anew within this time is no news."""
STUCK_MS = 5_000
"""The same for a write that does not end."""
NOTICING_MS = 3_500
"""How much later than necessary a node may let go: its watcher looks, TCP gives a connection up, messages are late."""

ADMITTED_MS = 2_000
"""Who asked while it could act may be admitted so much later."""


class Watchers:
    """Of all machines of a world."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._unreached_us: dict[tuple[NodeId, NodeId], int] = {}
        self._stalled_us: dict[NodeId, int] = {}
        self._told: dict[NodeId, tuple[int, Abilities]] = {}
        self._needless_us: dict[NodeId, int] = {}
        """Since when a machine can do nothing for the cluster, which does without it."""
        self._useless_us: dict[NodeId, int] = {}
        """The same while its service runs."""
        self._stood_us: dict[NodeId, int] = {}
        """When a machine stood still last."""
        self._incarnations: dict[NodeId, int] = {}
        """What the log said of it a moment later."""

    def start(self) -> None:
        """Look from now on."""
        self._world.scheduler.later(LOOK_MS, self._look)

    def at_start(self, machine: Machine) -> Abilities:
        """What a service finds out before its core begins."""
        abilities = Abilities(unwritable=self._unwritable(machine))
        self._told[machine.id] = machine.boots, abilities
        return abilities

    def _look(self) -> None:
        machines = self._world.nodes.values()
        for machine in machines:
            if machine.awake:
                self._watch(machine, machines)
            self._judge(machine)
        self._world.scheduler.later(LOOK_MS, self._look)

    def _watch(self, machine: Machine, others: Iterable[Machine]) -> None:
        now_us = self._world.scheduler.now_us
        unreached = {}
        for other in others:
            if other is machine or self._world.network.reaches(machine.id, other.id):
                self._unreached_us.pop((machine.id, other.id), None)
            elif now_us - self._unreached_us.setdefault((machine.id, other.id), now_us) >= UNREACHED_MS * 1000:
                unreached[other.id] = "no answer"
        if machine.disk.stalled_until_us <= now_us:
            self._stalled_us[machine.id] = now_us
        stuck = now_us - self._stalled_us.setdefault(machine.id, now_us) >= STUCK_MS * 1000
        unwritable = "its disk does not answer" if stuck else self._unwritable(machine)
        abilities = Abilities(unwritable=unwritable, stuck=stuck, unreached=unreached)
        if self._told.get(machine.id) != (machine.boots, abilities):
            self._told[machine.id] = machine.boots, abilities
            self._world.post(machine, AbilitiesSeen(abilities=abilities))

    @staticmethod
    def _unwritable(machine: Machine) -> str:
        return "no space left on device" if machine.disk.full else ""

    # --- the rule ---------------------------------------------------------------------------------------------------

    def _judge(self, machine: Machine) -> None:
        if not self._is_needless(machine):
            for known in (self._needless_us, self._useless_us, self._incarnations):
                known.pop(machine.id, None)
            return
        now_us, timing = self._world.scheduler.now_us, self._world.timing
        member = self._world.config.nodes.get(machine.id)
        passed_ms = (now_us - self._needless_us.setdefault(machine.id, now_us)) // 1000
        stands = not machine.awake or machine.excused or machine.stalled_until_us > now_us
        if stands:
            self._stood_us[machine.id] = now_us
            self._incarnations.pop(machine.id, None)
        # Who stood still cannot know yet what has become of its connections.
        looked_ms = min(passed_ms, (now_us - self._stood_us.get(machine.id, 0)) // 1000)
        if member is None or looked_ms < ADMITTED_MS:
            self._useless_us.pop(machine.id, None)
            return
        if member.incarnation != self._incarnations.setdefault(machine.id, member.incarnation):
            raise Violation("fitness", f"n{machine.id} was admitted {passed_ms} ms after it could act last")
        passed_ms = ADMITTED_MS + (now_us - self._useless_us.setdefault(machine.id, now_us)) // 1000
        limit_ms = patience_ms(timing) + timing.release_budget_ms + NOTICING_MS + 3 * timing.heartbeat_interval_ms
        if passed_ms > limit_ms and machine.running:
            running = ", ".join(sorted(machine.running))
            raise Violation("fitness", f"n{machine.id} still runs {running} {passed_ms} ms after it could act last")
        if passed_ms > limit_ms + timing.silence_ms() + NOTICING_MS and member.up:
            raise Violation("fitness", f"n{machine.id} is up by the log {passed_ms} ms after it could act last")

    def _is_needless(self, machine: Machine) -> bool:
        """Whether others are a cluster without the machine, which can do nothing for them, but may be heard."""
        world, network = self._world, self._world.network
        leader = world.leader
        if not (network.closed or machine.disk.full) or leader is None or leader == machine.id:
            return False
        if network.loss or network.late or not world.referee.strict or not world.log.entries:
            return False
        config, known = world.config, machine.config
        if known is None or (known.voters, known.timing, known.quorum) != (config.voters, config.timing, config.quorum):
            # It judges by what it has read last.
            return False
        fit = {
            other.id for other in world.nodes.values() if other is not machine and self._is_fit(other, machine, leader)
        }
        if leader not in fit or not is_majority(fit, config.voters):
            return False
        return machine.disk.full or not any(network.talk(machine.id, other) for other in fit)

    def _is_fit(self, other: Machine, machine: Machine, leader: NodeId) -> bool:
        """Whether it follows the log of that leader, can write, and hears the machine and is heard by it."""
        network, now_us = self._world.network, self._world.scheduler.now_us
        return (
            other.awake
            and not other.excused
            and not other.disk.full
            and max(other.stalled_until_us, other.disk.stalled_until_us) <= now_us
            and (other.id == leader or network.talk(other.id, leader))
            and network.passes(other.id, machine.id, 0)
            and network.passes(machine.id, other.id, 0)
        )
