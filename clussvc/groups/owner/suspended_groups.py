"""The groups that this node holds suspended: decides when each is resumed or terminated, and in which order.

The table outlives incarnations. A group enters it when an incarnation ends, and leaves it when all its resources have
resumed or are gone. Until then its sequencer does nothing, so the group is neither started nor released.

A primary resource promotes a replica that belongs to another group. The two groups resume together or not at all:
alone, the replica would continue as a second primary.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from clussvc.groups.owner import suspension as rules
from clussvc.groups.owner.sequencer import COMMANDS_PER_STEP_MAX
from clussvc.groups.owner.suspension import HeldResource, Suspension
from clussvc.groups.resources.state_machine import DETAIL_LENGTH_MAX, TERMINATE_RETRY_MS, LocalResource
from clussvc.model.config import Config
from clussvc.model.facts.groups.resuming import PartnerTerminated, SuspendedTooLong
from clussvc.model.facts.resources.sizes import fitted
from clussvc.model.facts.resources.suspension import FailedWhileSuspended, NotSuspended
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import (
    EverythingTerminated,
    MonitorCommandRefused,
    ResourceReported,
    ResumeResource,
    TerminateResource,
)
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.model.view import SuspensionView
from clussvc.state.updates import EndedSuspension


@dataclass(slots=True)
class SuspensionStep:
    """The result of one step."""

    commands: list[tuple[str, ResumeResource | TerminateResource]] = field(default_factory=list)
    """Each command with the name of its monitor."""
    resumed: dict[GroupId, Mapping[ResourceId, LocalResource]] = field(default_factory=dict)
    """The groups that run again, with the state for their sequencers."""
    failures: list[ResourceReported] = field(default_factory=list)
    """The resources of those groups that could not resume. Their restart policy applies."""
    finished: bool = False
    """Whether any group has left the table."""
    ended: list[EndedSuspension] = field(default_factory=list)
    """The entries for the event history."""


class SuspendedGroups:
    """All suspensions of one node. Times are on its own clock."""

    def __init__(self, node: NodeId) -> None:
        self._node = node
        self._groups: dict[GroupId, Suspension] = {}
        self._by_resource: dict[ResourceId, Suspension] = {}
        self._primaries: list[Suspension] = []
        """The suspensions that have replica groups."""
        self._dirty: set[GroupId] = set()
        self._checked: tuple[object, ...] = ()
        """The parts of the configuration against which the suspensions were last checked."""
        self._held_ms = (0, 0)
        """When the previous and the latest incarnation ended."""
        self.next_ms: int | None = None
        """When a step is due even if nothing happens."""

    def __bool__(self) -> bool:
        return bool(self._groups)

    def __contains__(self, resource: ResourceId) -> bool:
        return resource in self._by_resource

    # --- queries ------------------------------------------------------------------------------------------------------

    def kept(self, monitor: str) -> tuple[ResourceId, ...]:
        """Return the resources that a monitor should suspend, or leave suspended, when it terminates everything."""
        wanted = (each for each in self._groups.values() if not each.terminated_because)
        return tuple(resource for each in wanted for resource, held in each.held.items() if held.monitor == monitor)

    def monitors(self) -> set[str]:
        """Return the names of the monitors that hold anything."""
        return {held.monitor for each in self._groups.values() for held in each.held.values()}

    def resuming(self) -> list[Suspension]:
        """Return the suspensions of which a part may be running again."""
        return [each for each in self._groups.values() if any(held.resuming for held in each.held.values())]

    def blocked(self, config: Config) -> set[GroupId]:
        """Return the groups that must not be started or released yet.

        These include a group that a held resource was moved to, and other instances of a held parallel group.
        """
        found = {config.resources[each].group for each in self._by_resource if each in config.resources}
        parents = {each.group.instance_of for each in self._groups.values() if each.group.instance_of is not None}
        return found.union(self._groups, (each.id for parent in parents for each in config.instances_of(parent)))

    def views(self, now_ms: int) -> dict[GroupId, SuspensionView]:
        """Return the groups that are suspended and may still resume, for status commands."""
        return {
            group: SuspensionView(cause=each.cause, duration_ms=now_ms - each.since_ms, resources=tuple(each.held))
            for group, each in self._groups.items()
            if not each.terminated_because
        }

    # --- the end of an incarnation ------------------------------------------------------------------------------------

    def hold(self, suspensions: Iterable[Suspension], now_ms: int, stalled_from_ms: int | None = None) -> None:
        """Add the groups of an incarnation that has ended. Resumes in progress are void and need a new proof."""
        self._held_ms = self._held_ms[1], now_ms
        for each in self._groups.values():
            each.proven = False
            for held in each.held.values():
                held.resuming = held.resumed = held.terminating = False
                held.failure = None
        for each in suspensions:
            if each.group.id in self._groups:
                # Resources that were moved into a blocked group are not kept, so they are terminated.
                continue
            self._groups[each.group.id], each.stalled_from_ms = each, stalled_from_ms
            self._by_resource.update(dict.fromkeys(each.held, each))
        self._primaries = [each for each in self._groups.values() if each.replica_groups]
        for each in self._groups.values():
            if each.terminated_because:
                self._end_partners(each)
        self.recheck()

    def end_all(self, reason: str) -> None:
        """Give up all suspensions."""
        for each in self._groups.values():
            each.terminated_because = each.terminated_because or reason
        self.recheck()

    def recheck(self) -> None:
        """Examine every suspension in the next step, because the node's phase or a monitor's readiness has changed."""
        self._checked = ()

    def _end(self, suspension: Suspension, reason: str) -> None:
        self._dirty.add(suspension.group.id)
        if not suspension.terminated_because:
            suspension.terminated_because = fitted(reason, DETAIL_LENGTH_MAX)
            self._end_partners(suspension)

    def _end_partners(self, suspension: Suspension) -> None:
        for partner in self._partners(suspension):
            self._end(partner, PartnerTerminated(group=suspension.group.name, because=suspension.terminated_because))

    def _partners(self, suspension: Suspension) -> list[Suspension]:
        replicas = [self._groups[each] for each in sorted(suspension.replica_groups) if each in self._groups]
        return replicas + [each for each in self._primaries if suspension.group.id in each.replica_groups]

    # --- reports from monitors ----------------------------------------------------------------------------------------

    def monitor_answered(self, monitor: str, answer: EverythingTerminated) -> None:
        """Record what a monitor still holds after it has terminated everything else."""
        suspended, undoing = set(answer.suspended), set(answer.undoing)
        for each in self._groups.values():
            mine = [resource for resource, held in each.held.items() if held.monitor == monitor]
            lost = [resource for resource in mine if resource not in suspended]
            if lost:
                culprit = next((resource for resource in lost if resource in answer.not_suspended), lost[0])
                reason = answer.not_suspended.get(culprit, "its monitor has terminated it")
                self._end(each, NotSuspended(resource=each.held[culprit].definition.name, obstacle=reason))
            elif mine:
                if monitor not in each.confirmed_by and answer.suspended_at_ms > self._held_ms[0]:
                    # The monitor acts by itself when the lease expires, which may be long before the service notices.
                    each.since_ms = min(each.since_ms, answer.suspended_at_ms)
                each.confirmed_by.add(monitor)
            for resource in lost:
                if resource not in undoing:
                    self.resource_gone(resource)
        self.recheck()

    def monitor_died(self, monitor: str, reason: str) -> None:
        """Give up the suspensions in a monitor that has exited. Its successor terminates the resources."""
        for each in self._groups.values():
            if any(held.monitor == monitor for held in each.held.values()):
                self._end(each, reason)

    def resource_gone(self, resource: ResourceId) -> None:
        """Record that nothing of a held resource is left."""
        suspension = self._by_resource.pop(resource)
        self._end(suspension, f"resource {suspension.held.pop(resource).definition.name} was terminated")

    def handle_report(self, report: ResourceReported | MonitorCommandRefused, now_ms: int) -> None:
        """Handle a monitor's report about a held resource."""
        suspension = self._by_resource[report.resource]
        held = suspension.held[report.resource]
        if report.epoch != held.epoch:
            return
        state = report.state if isinstance(report, ResourceReported) else ResourceState.FAILED
        if isinstance(report, ResourceReported) and state is ResourceState.ONLINE and held.resuming:
            held.resumed = True
            suspension.locals[report.resource].started_ms = min(report.at_ms or now_ms, now_ms)
            self._dirty.add(suspension.group.id)
        elif isinstance(report, ResourceReported) and self._fails_alone(suspension, report):
            held.resumed, held.failure = True, report
            self._dirty.add(suspension.group.id)
        elif state is ResourceState.OFFLINE:
            # Otherwise the monitor's answer is still to come, and only that says why the suspension failed.
            if suspension.terminated_because or held.monitor in suspension.confirmed_by:
                self.resource_gone(report.resource)
        elif state is ResourceState.FAILED:
            detail = report.detail if isinstance(report, ResourceReported) else report.why
            self._end(suspension, FailedWhileSuspended(resource=held.definition.name, failure=detail))
            if held.terminating:
                held.terminating, held.retry_ms = False, now_ms + TERMINATE_RETRY_MS

    def _fails_alone(self, suspension: Suspension, report: ResourceReported) -> bool:
        """Return whether a resume has failed, nothing of the resource is left, and no other resource needs it."""
        if report.state is not ResourceState.FAILED or not report.terminated or suspension.terminated_because:
            return False
        needed = any(report.resource in each.definition.depends_on for each in suspension.held.values())
        is_paired = bool(suspension.replica_groups or self._partners(suspension))
        return suspension.held[report.resource].resuming and len(suspension.held) > 1 and not needed and not is_paired

    # --- decisions ----------------------------------------------------------------------------------------------------

    def step(self, config: Config, now_ms: int, *, member: bool, ready: Callable[[str, bool], bool]) -> SuspensionStep:
        """Return what can be done now.

        ``ready`` reports whether a monitor accepts commands, and with True as its second argument, whether it also has
        a lease.
        """
        inputs = config.groups, config.resources, config.quorum
        unchanged = bool(self._checked) and all(old is new for old, new in zip(self._checked, inputs, strict=True))
        if not unchanged or (self.next_ms is not None and now_ms >= self.next_ms):
            self._checked, self.next_ms = inputs, None
            self._check_all(config, now_ms, member=member)
        step = SuspensionStep()
        due, self._dirty = sorted(self._dirty), set()
        for suspension in (self._groups[each] for each in due if each in self._groups):
            if len(step.commands) >= COMMANDS_PER_STEP_MAX:
                self._dirty.add(suspension.group.id)
                self.next_ms = now_ms
            elif suspension.terminated_because:
                self._terminate(suspension, step, now_ms, ready)
            elif suspension.proven and member:
                self._resume(config, suspension, step, now_ms, ready)
        if step.finished and self._dirty:
            self.next_ms = now_ms
        if not self._groups:
            self.next_ms = None
        return step

    def _wake_at(self, at_ms: int) -> None:
        self.next_ms = at_ms if self.next_ms is None else min(self.next_ms, at_ms)

    def _check_all(self, config: Config, now_ms: int, *, member: bool) -> None:
        """Give up the suspensions that can no longer resume, and mark those that the log allows to."""
        self._dirty.update(self._groups)
        for each in self._groups.values():
            if each.terminated_because:
                continue
            if obstacle := rules.resume_obstacle(config, each, self._node):
                self._end(each, obstacle)
            elif now_ms >= each.since_ms + each.limit_ms:
                self._end(each, SuspendedTooLong())
            else:
                each.proven = member and rules.is_assigned_back(config, each, self._node)
                self._wake_at(each.since_ms + each.limit_ms)

    def _resume(
        self,
        config: Config,
        suspension: Suspension,
        step: SuspensionStep,
        now_ms: int,
        ready: Callable[[str, bool], bool],
    ) -> None:
        """Resume the resources whose providers have resumed. Replicas resume before their primary resource."""
        group, held = suspension.group.id, suspension.held
        partners = self._partners(suspension)
        if any(not each.proven or each.group.id in suspension.replica_groups for each in partners):
            return
        for resource, each in held.items():
            if each.resuming or not all(held[one].resumed for one in each.definition.depends_on if one in held):
                continue
            if not ready(each.monitor, True):
                self._dirty.add(group)
                continue
            each.resuming = True
            each.epoch = suspension.epoch = config.groups[group].epoch
            step.commands.append((each.monitor, ResumeResource(resource=resource, epoch=each.epoch)))
        if all(each.resumed for each in held.values()):
            step.resumed[group] = suspension.locals
            step.failures += [each.failure for each in held.values() if each.failure is not None]
            self._finish(suspension, step, now_ms)
            self._dirty.update(each.group.id for each in partners)

    def _terminate(
        self, suspension: Suspension, step: SuspensionStep, now_ms: int, ready: Callable[[str, bool], bool]
    ) -> None:
        """Terminate the resources whose dependents are gone.

        A dependent that could not be terminated is no reason to wait: it may be blocked on its provider's frozen disk.
        """
        if not suspension.held:
            self._finish(suspension, step, now_ms)
        needed = {one for each in suspension.held.values() if not each.retry_ms for one in each.definition.depends_on}
        for resource, each in suspension.held.items():
            if each.terminating or resource in needed or not ready(each.monitor, False):
                continue
            if now_ms < each.retry_ms:
                self._wake_at(each.retry_ms)
                continue
            step.commands.append((each.monitor, _termination(resource, each, suspension.epoch)))

    def _finish(self, suspension: Suspension, step: SuspensionStep, now_ms: int) -> None:
        del self._groups[suspension.group.id]
        step.finished = True
        self._primaries = [each for each in self._primaries if each is not suspension]
        for resource in suspension.held:
            del self._by_resource[resource]
        if suspension.limit_ms:
            step.ended.append(
                EndedSuspension(
                    group=suspension.group.id,
                    cause=fitted(suspension.cause, DETAIL_LENGTH_MAX),
                    duration_ms=max(1, now_ms - suspension.since_ms) if suspension.confirmed_by else 0,
                    terminated_because=suspension.terminated_because,
                    stall_ms=suspension.stall_ms,
                )
            )


def _termination(resource: ResourceId, held: HeldResource, epoch: int) -> TerminateResource:
    held.terminating, held.epoch = True, epoch
    return TerminateResource(resource=resource, epoch=epoch, reason=StateChangeReason.RUNDOWN)
