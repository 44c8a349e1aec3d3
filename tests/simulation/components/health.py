"""Node health in the simulator: the true reachability of each machine, and whether its disk accepts writes.

The services receive this as HealthProbed events, with the delay of a real watcher. This module also checks the
invariant *node health*. It applies to a node whose heartbeats arrive but that no stream reaches or that cannot write,
while the other nodes form a healthy cluster. Such a node must soon run nothing, must soon be down in the log so that
its groups can move, and must not be admitted.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from clussvc.core.events import HealthProbed
from clussvc.groups.planning.indispensable import is_indispensable
from clussvc.model.ids import NodeId
from clussvc.quorum.membership.node_health import NodeProbeResult, withdraw_after_ms
from clussvc.state.nodes.majority import is_majority
from tests.simulation.checker import Violation
from tests.simulation.components.machine import Machine

if TYPE_CHECKING:
    from tests.simulation.world import World

PROBE_INTERVAL_MS = 250
"""The polling interval of the service's health watcher."""
UNREACHABLE_MS = 1_000
"""A connection that is re-established within this time is not reported."""
STUCK_MS = 5_000
"""A write that completes within this time is not reported as stuck."""
DETECTION_SLACK_MS = 3_500
"""Tolerance for a node to release its groups. It covers polling, the TCP timeout and delayed messages."""

ADMISSION_SLACK_MS = 2_000
"""A node that requested admission while it was healthy may still be admitted this much later."""


class HealthWatchers:
    """The health watchers of all machines in a world."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._unreachable_us: dict[tuple[NodeId, NodeId], int] = {}
        self._stalled_us: dict[NodeId, int] = {}
        self._reported: dict[NodeId, tuple[int, NodeProbeResult]] = {}
        self._faults_us: dict[NodeId, dict[str, int]] = {}
        """Since when each machine has had each of its faults, while the others form a cluster without it."""
        self._healthy_peers: dict[NodeId, set[NodeId]] = {}
        """The other nodes that were healthy when each machine was last checked."""
        self._running_unhealthy_us: dict[NodeId, int] = {}
        """Since when each such machine has also had a running service."""
        self._stalled_last_us: dict[NodeId, int] = {}
        """When each machine was last stalled."""
        self._incarnations: dict[NodeId, int] = {}
        """The incarnation that the log showed for each machine shortly after it became unhealthy."""

    def start(self) -> None:
        """Start polling."""
        self._world.scheduler.later(PROBE_INTERVAL_MS, self._poll)

    def at_start(self, machine: Machine) -> NodeProbeResult:
        """Return the probe result that a service obtains before its core starts."""
        probe = NodeProbeResult(unwritable=self._unwritable(machine))
        self._reported[machine.id] = machine.boots, probe
        return probe

    def _poll(self) -> None:
        machines = self._world.nodes.values()
        for machine in machines:
            if machine.awake:
                self._watch(machine, machines)
            self._check(machine)
        self._world.scheduler.later(PROBE_INTERVAL_MS, self._poll)

    def _watch(self, machine: Machine, others: Iterable[Machine]) -> None:
        now_us = self._world.scheduler.now_us
        unreachable = {}
        for other in others:
            if other is machine or self._world.network.reaches(machine.id, other.id):
                self._unreachable_us.pop((machine.id, other.id), None)
            elif now_us - self._unreachable_us.setdefault((machine.id, other.id), now_us) >= UNREACHABLE_MS * 1000:
                unreachable[other.id] = "no answer"
        if machine.disk.stalled_until_us <= now_us:
            self._stalled_us[machine.id] = now_us
        stuck = now_us - self._stalled_us.setdefault(machine.id, now_us) >= STUCK_MS * 1000
        unwritable = "its disk does not answer" if stuck else self._unwritable(machine)
        probe = NodeProbeResult(unwritable=unwritable, stuck=stuck, unreachable=unreachable)
        if self._reported.get(machine.id) != (machine.boots, probe):
            self._reported[machine.id] = machine.boots, probe
            self._world.post(machine, HealthProbed(probe=probe))

    @staticmethod
    def _unwritable(machine: Machine) -> str:
        return "no space left on device" if machine.disk.full else ""

    # --- the invariant ------------------------------------------------------------------------------------------------

    def _check(self, machine: Machine) -> None:
        faults = self._reasons_to_withdraw(machine)
        if not faults:
            for known in (self._faults_us, self._running_unhealthy_us, self._incarnations):
                known.pop(machine.id, None)
            return
        now_us, timing = self._world.scheduler.now_us, self._world.timing
        member = self._world.config.nodes.get(machine.id)
        # A fault that replaces another one takes its own time to be noticed.
        earlier_us = self._faults_us.get(machine.id, {})
        since_us = self._faults_us[machine.id] = {fault: earlier_us.get(fault, now_us) for fault in faults}
        passed_ms = (now_us - min(since_us.values())) // 1000
        stalled = not machine.awake or machine.excused or machine.stalled_until_us > now_us
        if stalled:
            self._stalled_last_us[machine.id] = now_us
        # A node that was stalled cannot know the state of its connections yet.
        running_ms = min(passed_ms, (now_us - self._stalled_last_us.get(machine.id, 0)) // 1000)
        if member is None or running_ms < ADMISSION_SLACK_MS:
            self._running_unhealthy_us.pop(machine.id, None)
            self._incarnations.pop(machine.id, None)
            return
        if member.incarnation != self._incarnations.setdefault(machine.id, member.incarnation):
            raise Violation("node health", f"n{machine.id} was admitted {passed_ms} ms after it became unhealthy")
        passed_ms = ADMISSION_SLACK_MS + (now_us - self._running_unhealthy_us.setdefault(machine.id, now_us)) // 1000
        limit_ms = (
            withdraw_after_ms(timing) + timing.release_budget_ms + DETECTION_SLACK_MS + 3 * timing.heartbeat_interval_ms
        )
        if passed_ms > limit_ms and machine.running:
            running = ", ".join(sorted(machine.running))
            raise Violation(
                "node health", f"n{machine.id} still runs {running} {passed_ms} ms after it became unhealthy"
            )
        if passed_ms > limit_ms + timing.silence_ms() + DETECTION_SLACK_MS and member.up:
            raise Violation("node health", f"n{machine.id} is up in the log {passed_ms} ms after it became unhealthy")

    def _reasons_to_withdraw(self, machine: Machine) -> list[str]:
        """Return the faults of a machine that may still send heartbeats, if the others form a cluster."""
        world, network = self._world, self._world.network
        if not (network.closed or machine.disk.full) or (leader := world.leader) is None or leader == machine.id:
            return []
        if network.loss or network.late or not world.checker.strict or not world.log.entries:
            return []
        config, known = world.config, machine.config
        if known is None or (known.voters, known.timing, known.quorum) != (config.voters, config.timing, config.quorum):
            # The machine decides by the configuration that it read last.
            return []
        healthy = {
            other.id
            for other in world.nodes.values()
            if other is not machine and self._is_healthy(other, machine, leader)
        }
        # If one node failed and another recovered since the last poll, there may have been no majority in between.
        lasting = healthy & self._healthy_peers.get(machine.id, healthy)
        self._healthy_peers[machine.id] = healthy
        if leader not in healthy or not is_majority(lasting, config.voters):
            return []
        if is_indispensable(known, machine.id):
            return []
        connected = any(network.connected(machine.id, other) for other in healthy)
        return [fault for fault, present in (("disk", machine.disk.full), ("connections", not connected)) if present]

    def _is_healthy(self, other: Machine, machine: Machine, leader: NodeId) -> bool:
        """Return whether ``other`` is connected to the leader, can write, and exchanges heartbeats with the machine."""
        network, now_us = self._world.network, self._world.scheduler.now_us
        return (
            other.awake
            and not other.excused
            and not other.disk.full
            and max(other.stalled_until_us, other.disk.stalled_until_us) <= now_us
            and (other.id == leader or network.connected(other.id, leader))
            and network.passes(other.id, machine.id, 0)
            and network.passes(machine.id, other.id, 0)
        )
