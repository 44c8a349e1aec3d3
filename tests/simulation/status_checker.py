"""Status checker: compares what the status and the event history say with what really ran.

It samples the monitors of all machines, and evaluates two rules:

* **true status**: no node shows a resource as online or a group as healthy that does not run, or a resource as failed
  or offline that runs. A member may be behind by the time that the cluster needs to notice and log a change. A node
  without quorum gets no such allowance for showing something as online.
* **true history**: at the end of a run, the outages that the history yields match the times in which each group did not
  run, within the uncertainty that they state. A pause in which the owner keeps its lease is no outage of the group, and
  neither is the time for which it was taken offline.

Events get the true time of their proposal, because some faults set wall clocks wrong by months.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.history.event_index import EventIndex
from clussvc.diagnostics.history.losses import LOSSES
from clussvc.diagnostics.history.replay import GroupHistory
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.objects.groups import Group
from clussvc.model.outages.node import POWER_LOSS, OpenOutage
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
HISTORY_DELAY_MS = 1_000


@dataclass(frozen=True, slots=True)
class _Sample:
    at_ms: int
    serving: dict[ResourceId, tuple[NodeId, ...]]
    """The resources that are online and have not failed, on machines that are not paused."""
    config: Config
    in_touch: frozenset[NodeId]
    """The nodes that are members, run, and have applied the whole log."""
    reportable: bool
    """Whether the log can learn that something runs: it has a leader and working links, and no machine runs resources
    while its service and monitor are both stopped.
    """
    cannot_report: frozenset[NodeId]
    """The nodes whose proposals cannot reach the log in time, because of their disk or a blocked port.

    That is the leader's port, or their own, which may keep them from learning who leads the log.
    """
    paused: frozenset[NodeId]
    dead: frozenset[NodeId]
    """The nodes without a service."""


class StatusChecker:
    """The status checker of one world. It also keeps each machine's last sign of life, as the service does on disk."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.events: list[HistoryEntry] = []
        self._samples: list[_Sample] = []
        self._proposed_ms: dict[tuple[RequestId, int], int] = {}
        self._start_requests_ms: list[range] = []
        """For each request to start, the time from its arrival, by which it is dated, to its commit."""
        self._admitted_ms: dict[NodeId, int] = {}
        self.signs_of_life: dict[NodeId, OpenOutage | None] = {}
        self._next_ms: int | None = None
        self._longest_detection_ms = 0

    # --- what the world reports ---------------------------------------------------------------------------------------

    def proposes(self, proposal: Proposal) -> None:
        """Note the true time of a proposal."""
        self._proposed_ms.setdefault((proposal.request, proposal.at_ms), self._world.now_ms)

    def committed(self, proposal: Proposal, records: tuple[Record, ...]) -> None:
        """Add the events of a log entry to the history."""
        at_ms = self._proposed_ms.get((proposal.request, proposal.at_ms), self._world.now_ms)
        for record in records:
            self.events.append(HistoryEntry(cursor=len(self.events) + 1, at_ms=at_ms, record=record))
            if record.name.endswith(".wanted_online"):
                self._start_requests_ms.append(range(at_ms, self._world.now_ms + 1))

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
            outage = OpenOutage(began_ms=began_ms, uncertainty_ms=UNCERTAINTY_MS, because=POWER_LOSS, crashed=True)
        self.signs_of_life[machine.id] = outage

    def start(self) -> None:
        """Begin to sample and to check the status."""
        self._next_ms = self._world.now_ms

    def tick(self) -> None:
        """Take a sample if one is due."""
        world = self._world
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
        unwatched = any(each.unwatched and not each.suspended for each in world.nodes.values())
        reportable = world.leader is not None and not (unwatched or world.network.cut or world.network.closed)
        cannot_report = frozenset(
            each.id
            for each in world.nodes.values()
            if each.disk.sync_ms
            or each.disk.full
            or each.disk.stalled_until_us > world.scheduler.now_us
            or (each.id, world.leader) in world.network.closed
            or (world.leader, each.id) in world.network.closed
        )
        paused = frozenset(each.id for each in world.nodes.values() if each.suspended)
        dead = frozenset(each.id for each in world.nodes.values() if not each.alive)
        self._samples.append(
            _Sample(world.now_ms, serving, world.config, frozenset(in_touch), reportable, cannot_report, paused, dead)
        )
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

    # --- true history -------------------------------------------------------------------------------------------------

    def check_history(self) -> None:
        """Compare the outages of every group that has kept its resources with the samples."""
        config, index = self._world.config, EventIndex(self.events)
        changed = {each.record.object for each in self.events if each.record.name.endswith(("deleted", "removed"))}
        changed |= {
            each.record.object for each in self.events if each.record.name in ("resource.moved", "resource.renamed")
        }
        for group in config.groups.values():
            resources = list(config.resources_of(group.id))
            names = [each.name for each in resources]
            if not group.parallel and changed.isdisjoint((*index.names("group", [group.name]), *names)):
                history = index.history(group.name, names, instance=group.instance)
                self._check_group(group, {each.id for each in resources}, history)
                self._check_offline_periods(group, history)

    def _check_group(self, group: Group, final: set[ResourceId], history: GroupHistory) -> None:
        limit_ms = HISTORY_DELAY_MS + self._longest_detection_ms
        wrong, since_ms = "", 0
        excused_ms = set(self._unrecordable_ms(history))
        excused_ms.update(self._tolerated_pause_ms(group))
        excused_ms.update(self._unfinished_stop_ms(group, history))
        for sample in self._samples:
            # The group may have had further resources, which were deleted later.
            resources = final | {each.id for each in sample.config.resources.values() if each.group == group.id}
            running = len(resources & sample.serving.keys())
            claim = _claim(history, sample.at_ms) if running in (0, len(resources)) else ""
            if not running and sample.at_ms in excused_ms:
                claim = ""
            hosts = (node for each in resources for node in sample.serving.get(each, ()))
            reportable = sample.reportable and sample.cannot_report.isdisjoint(hosts)
            claim = claim if claim == ("down" if running else "online") and (reportable or not running) else ""
            if claim != wrong:
                wrong, since_ms = claim, sample.at_ms
            elif wrong and sample.at_ms - since_ms > limit_ms:
                truth = "all its resources ran" if running else "none of its resources ran"
                raise Violation(
                    "true history",
                    f"group {group.name} counts as {wrong} from {since_ms} to {sample.at_ms} ms; {truth}",
                )
        self._world.checker.counts["outages"] += len(history.outages)

    def _check_offline_periods(self, group: Group, history: GroupHistory) -> None:
        """Check that the time for which a group was taken offline is no outage."""
        since_ms = None
        for sample in self._samples:
            current = sample.config.groups.get(group.id)
            resources = [each for each in sample.config.resources.values() if each.group == group.id]
            is_wanted = current is None or current.persistent_state or any(e.persistent_state for e in resources)
            counts_as_down = not is_wanted and _claim(history, sample.at_ms) == "down"
            if not counts_as_down or any(sample.at_ms in each for each in self._start_requests_ms):
                since_ms = None
            elif since_ms is None:
                since_ms = sample.at_ms
            elif sample.at_ms - since_ms > HISTORY_DELAY_MS:
                raise Violation(
                    "true history",
                    f"group {group.name} counts as down from {since_ms} to {sample.at_ms} ms; it was taken offline",
                )

    def _unrecordable_ms(self, history: GroupHistory) -> Iterator[int]:
        """Yield the times from which an owner could not report until it was lost. Its failures are never recorded."""
        for outage in (each for each in history.outages if each.cause.name in LOSSES):
            for sample in (each for each in reversed(self._samples) if each.at_ms < outage.began_ms):
                muted = (node.name for node in sample.config.nodes.values() if node.id in sample.cannot_report)
                if outage.cause.object not in muted:
                    break
                yield sample.at_ms

    def _unfinished_stop_ms(self, group: Group, history: GroupHistory) -> Iterator[int]:
        """Yield the times of a stop that was still in progress when the group was taken offline. No event dates it."""
        for offline_ms in history.switched_ms[1::2]:
            for sample in (each for each in reversed(self._samples) if each.at_ms < offline_ms):
                resources = (each for each in sample.config.resources.values() if each.group == group.id)
                if not any(each.state is ResourceState.OFFLINE_PENDING for each in resources):
                    break
                yield sample.at_ms

    def _tolerated_pause_ms(self, group: Group) -> Iterator[int]:
        """Yield the times at which the group's owner was paused, if it then ran the group again without a new start."""
        pause: list[_Sample] = []
        for sample in (each for each in self._samples if group.id in each.config.groups):
            current = sample.config.groups[group.id]
            if current.owner in sample.paused:
                pause.append(sample)
                continue
            runs = any(each.id in sample.serving for each in sample.config.resources_of(group.id))
            if runs and current.owner in sample.in_touch:
                yield from (each.at_ms for each in pause if _tenure(each, group) == _tenure(sample, group))
            if not runs or current.owner in sample.in_touch:
                pause = []


def _tenure(sample: _Sample, group: Group) -> tuple[NodeId, int, int]:
    """Return the group's owner, its incarnation and the group's epoch."""
    current = sample.config.groups[group.id]
    return current.owner, sample.config.nodes[current.owner].incarnation, current.epoch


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


def _claim(history: GroupHistory, at_ms: int) -> str:
    """Return ``online`` or ``down`` if the history is certain of the group's state at that time."""
    for outage in history.outages:
        if at_ms < outage.began_ms:
            # Both are shown as "at least". Only its own report tells how long before its last will a node had stopped.
            if outage.onset.at_least or (outage.onset.announced and not outage.onset.reports):
                return ""
            break
        if outage.ended_ms is None or at_ms < outage.ended_ms:
            # A planned outage counts from its request, so it is an upper bound.
            return "" if outage.onset.planned or at_ms < outage.began_ms + outage.onset.uncertainty_ms else "down"
    return "online" if sum(each <= at_ms for each in history.switched_ms) % 2 else ""
