"""Status checker: compares what the status and the event history say with what really ran.

It samples the monitors of all machines, and evaluates the rule **true status**: no node shows a resource as online or a
group as healthy that does not run, or a resource as failed or offline that runs. A member may be behind by the time
that the cluster needs to notice and log a change. A node without quorum gets no such allowance for showing something
as online.

Events get the true time of their proposal, because some faults set wall clocks wrong by months.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clussvc.diagnostics.assessment import Assessment
from clussvc.model.config import Config
from clussvc.model.facts.nodes.outages import PowerLoss
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.node import OpenOutage
from clussvc.model.problems import Health
from clussvc.model.records import HistoryEntry, Record
from clussvc.model.states import NodePhase, ResourceState
from clussvc.service.workers.sign_of_life import UNCERTAINTY_MS
from clussvc.state.updates import Proposal
from tests.simulation.checker import Violation
from tests.simulation.components.machine import Machine
from tests.simulation.components.scheduler import WALL_START_MS

if TYPE_CHECKING:
    from tests.simulation.world import World

SAMPLE_MS = 250
SAMPLES_PER_STATUS = 4
"""At every fourth sample one node is asked for its status, each in turn."""
STATUS_DELAY_MS = 2_000
UNREPORTED_MS = 10_000
"""The time for the status to become true while some node cannot report to the log."""


@dataclass(frozen=True, slots=True)
class _Sample:
    at_ms: int
    serving: dict[ResourceId, tuple[NodeId, ...]]
    """The resources that are online and have not failed, on machines that are not paused."""
    config: Config
    in_touch: frozenset[NodeId]
    """The nodes that are members, run, and have applied the whole log."""
    cannot_report: frozenset[NodeId]
    """The nodes whose proposals cannot reach the log in time, because of their disk or a blocked port.

    That is the leader's port, or their own, which may keep them from learning who leads the log.
    """
    dead: frozenset[NodeId]
    """The nodes without a service."""


class StatusChecker:
    """The status checker of one world. It also keeps each machine's last sign of life, as the service does on disk."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.events: list[HistoryEntry] = []
        self._samples: list[_Sample] = []
        self._proposed_ms: dict[tuple[RequestId, int], int] = {}
        self._admitted_ms: dict[NodeId, int] = {}
        self.signs_of_life: dict[NodeId, OpenOutage | None] = {}
        self._next_ms: int | None = None
        self._longest_detection_ms = 0

    # --- what the world reports ---------------------------------------------------------------------------------------

    def proposes(self, proposal: Proposal) -> None:
        """Note the true time of a proposal."""
        self._proposed_ms.setdefault((proposal.request, proposal.at_ms), self._world.now_ms)

    def proposed_ms(self, proposal: Proposal) -> int:
        """Return the true time of a proposal that is being committed."""
        return self._proposed_ms.get((proposal.request, proposal.at_ms), self._world.now_ms)

    def committed(self, proposal: Proposal, records: tuple[Record, ...]) -> None:
        """Add the events of a log entry to the history."""
        at_ms = self.proposed_ms(proposal)
        for record in records:
            self.events.append(HistoryEntry(cursor=len(self.events) + 1, at_ms=at_ms, record=record))

    def admitted(self, machine: Machine) -> None:
        """Note that a service has written its first sign of life as a member."""
        self._admitted_ms[machine.id] = machine.clock.now_ms

    def service_ends(self, machine: Machine) -> None:
        """Keep the sign of life that the service has written last."""
        core, first_ms = machine.core, self._admitted_ms.get(machine.id)
        outage = core.outage
        if outage is None and first_ms is not None:
            last_ms = max(first_ms, core._context.now_ms)
            began_ms = last_ms - (last_ms - first_ms) % UNCERTAINTY_MS
            outage = OpenOutage(began_ms=began_ms, uncertainty_ms=UNCERTAINTY_MS, because=PowerLoss(), crashed=True)
        self.signs_of_life[machine.id] = outage

    def start(self) -> None:
        """Begin to sample and to check the status."""
        self._next_ms = self._world.now_ms

    def tick(self) -> None:
        """Take a sample if one is due."""
        world = self._world
        if self._next_ms is not None:
            world.outages.sample()
        if self._next_ms is None or world.now_ms < self._next_ms:
            return
        self._next_ms = world.now_ms + SAMPLE_MS
        serving, in_touch, newest = {}, [], len(world.entries)
        for machine in world.nodes.values():
            if machine.suspended:
                continue
            for monitor in machine.monitors.values():
                for each in () if monitor.dead else monitor.online() - monitor._broken - monitor._undoing:
                    serving[each] = (*serving.get(each, ()), machine.id)
            if _counts_as_member(machine) and not machine.frozen and machine.core.index >= newest:
                in_touch.append(machine.id)
        cannot_report = frozenset(
            each.id
            for each in world.nodes.values()
            if each.disk.sync_ms
            or each.disk.full
            or each.disk.stalled_until_us > world.scheduler.now_us
            or (each.id, world.leader) in world.network.closed
            or (world.leader, each.id) in world.network.closed
        )
        dead = frozenset(each.id for each in world.nodes.values() if not each.alive)
        self._samples.append(_Sample(world.now_ms, serving, world.config, frozenset(in_touch), cannot_report, dead))
        self._longest_detection_ms = max(self._longest_detection_ms, world.timing.down_after_ms())
        turn, rest = divmod(len(self._samples), SAMPLES_PER_STATUS)
        if not rest:
            self._check_status(list(world.nodes.values())[turn % len(world.nodes)])

    # --- true status --------------------------------------------------------------------------------------------------

    def _check_status(self, machine: Machine) -> None:
        world, core = self._world, machine.core
        if not machine.awake or core.config is None or machine.stalled_until_us > world.scheduler.now_us:
            return
        if machine.forked or not world.checker.strict:
            return
        view = core.view(machine.clock.now_ms)
        status = Assessment(core.config, view, WALL_START_MS + world.now_ms)
        world.checker.counts["statuses"] += 1
        is_member = _counts_as_member(machine)
        delay_ms = STATUS_DELAY_MS + 2 * self._longest_detection_ms if is_member else 0
        if is_member and any(each.cannot_report for each in self._samples[-1 - delay_ms // SAMPLE_MS :]):
            delay_ms = max(delay_ms, UNREPORTED_MS)
        recent = self._samples[-1 - delay_ms // SAMPLE_MS :]
        if is_member and (len(recent) == len(self._samples) or any(machine.id not in e.in_touch for e in recent)):
            return
        # The others pass on that a restarted node runs nothing only once it asks for admission.
        restarted = {node for each in recent for node in each.dead} - recent[-1].dead
        unheard = restarted - view.heard if is_member else set()
        for group in status.config.groups.values():
            if group.parallel or group.owner in unheard:
                continue
            if claim := next(_false_claims(status, group, recent), ""):
                raise Violation("true status", f"n{machine.id} shows {claim} for {delay_ms} ms")


def _counts_as_member(machine: Machine) -> bool:
    """Return whether the node is a member. One that is handing its groups over remains one while it has quorum."""
    core = machine.core
    if core is not None and core.phase is NodePhase.STOPPING:
        return core.quorum_until_ms > machine.clock.now_ms
    return machine.is_member


def _false_claims(status: Assessment, group: Group, recent: list[_Sample]) -> Iterator[str]:
    """Yield what the status says about the group although it was untrue in all these samples."""
    resources = list(status.config.resources_of(group.id))
    first, last = recent[0].config, recent[-1].config
    if recent[1:]:
        # A member's claim counts only if it has stood for the whole time.
        resources = [each for each in resources if first.resources.get(each.id) is last.resources.get(each.id)]
    for resource in resources:
        there = [group.owner in each.serving.get(resource.id, ()) for each in recent]
        if resource.state is ResourceState.ONLINE and not any(there):
            yield f"{resource.name} as online on n{group.owner}, where it has not run"
        reportable = recent[1:] and not any(group.owner in each.cannot_report for each in recent)
        if resource.state in (ResourceState.FAILED, ResourceState.OFFLINE) and reportable and all(there):
            yield f"{resource.name} as {resource.state.value}, although it has run"
    if group.instance_of is None and status.group_health(group) in (Health.OK, Health.DEGRADED):
        for resource in (each for each in resources if each.persistent_state):
            if not any(resource.id in each.serving for each in recent):
                yield f"{group.name} as healthy, although {resource.name} has not run"
